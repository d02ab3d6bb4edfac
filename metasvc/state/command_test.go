package state

import (
	"bytes"
	"slices"
	"testing"

	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

// laterCommands follow on sampleCommands: backups, duplications and splits.
func laterCommands() []Command {
	table := BackedUpTable{ID: 3, Name: "x"}
	backup := Backup{ID: 5000, Provider: "local", Root: "pegasus", Path: "p", Policy: "nightly", Incremental: true, Tables: []BackedUpTable{table}}
	policy := Policy{Name: "nightly", Provider: "local", Apps: []int32{3}, Interval: 86400, Keep: 3, Hour: 2, Minute: 30, Added: 1100}
	disabled := policy
	disabled.Disabled = true
	dup := Duplication{ID: 1101, Status: proto.DupPrepare, Remote: "west", Created: 1101000, Table: "x", Replicas: 3, Copy: true}
	child := proto.UpdateConfig{Type: proto.CTRegisterChild, Node: nodeID(1), From: nodeID(1), Decree: 77,
		Config: proto.PartitionConfig{GPID: proto.GPID{App: 3, Part: 1}, Ballot: 2, Primary: nodeID(1)}}
	create := CreateApp{Now: 1100, Request: proto.CreateAppRequest{AppName: "x", Options: proto.CreateAppOptions{PartitionCount: 1, ReplicaCount: 3}}}
	again := create
	again.Request.AppName = "y"
	again.Request.Options.Envs = map[string]string{EnvRestoreBackup: "5000", EnvRestoreAppName: "x"}
	list := []Body{
		&create,
		&Reconfigure{Update: proto.UpdateConfig{Type: proto.CTAssignPrimary, Node: nodeID(1), From: nodeID(1),
			Config: proto.PartitionConfig{GPID: proto.GPID{App: 3}, Ballot: 1, Primary: nodeID(1)}}},
		&SetPolicy{Policy: policy, New: true},
		&StartBackup{Backup: backup, Now: 1102},
		&MoveJob{ID: 4, FromStatus: JobRunning, Status: JobDone, Now: 1103, Millis: 1103001, Bytes: 9},
		&ForgetBackups{Removing: []int64{5000}},
		&ForgetBackups{Gone: []int64{5000}},
		&SetPolicy{Policy: disabled},
		&SetPolicy{Policy: Policy{Name: "nightly"}, Remove: true},
		&RestoreApp{Create: again, InitPartitions: 1, Now: 1104},
		&SetDuplication{AppID: 3, Duplication: dup},
		&NoteDuplications{Shared: []int32{3}, Newest: []int64{8},
			Parts: []DuplicatedPart{{GPID: proto.GPID{App: 3}, ID: 1101, Confirmed: 5, There: 6}}},
		&StartSplit{AppID: 3, Count: 2},
		&ControlSplit{AppID: 3, Control: proto.SplitControlPause, Parent: -1},
		&ControlSplit{AppID: 3, Control: proto.SplitControlRestart},
		&RegisterChild{Update: child, Now: 1105},
		&RegisterNode{Node: Node{ID: nodeID(1), Address: proto.NewHostPort("n1", 34801), Incarnation: 9}},
		&DropApp{Now: 1106, ExpireAt: 1107, Request: proto.DropAppRequest{AppName: "y"}},
		&ExpireApps{Now: 1107},
		&SetUser{Name: "ann", Key: &access.Key{Salt: []byte{1}, Iterations: 4096, Stored: []byte{2}, Server: []byte{3}}, SetGroups: true, Groups: []string{"web"}},
		&SetUser{Name: "bob"},
		&RemoveUser{Name: "bob"},
		&ChangeGrant{To: "@web", On: "shop.*", Give: proto.RightRead, Take: proto.RightWrite},
		&SetTokens{Key: []byte{1, 2, 3}},
		&SetRanger{Policies: &access.Ranger{Version: 7, Legacy: "old", Source: "http://ranger", Policies: []access.Policy{{
			Level: access.LevelTable, Databases: access.Names{Values: []string{"*"}}, Tables: access.Names{Values: []string{"t"}, Not: true},
			Allow: []access.Item{{Rights: proto.RightRead, Users: []string{"ann"}, Groups: []string{"web"}}}, DenyRest: true,
		}}}},
		&StartLoad{AppID: 3, Load: Load{ID: 1108000, Provider: "local_service", Folder: "loads/onebox/x"}, Now: 1108},
		&MoveJob{ID: 6, FromStatus: JobRunning, Status: JobRunning, Step: 1, Now: 1109, LoadSince: 1108500000},
		&MoveJob{ID: 6, FromStatus: JobRunning, FromStep: 1, Step: 1, Status: JobFailed, Reason: "damaged", Now: 1110, LoadErr: proto.ErrCorruption},
		&LeaveLoad{AppID: 3, Load: 1108000},
		&LeaveLoad{AppID: 3, Load: 1108000, Clear: true},
		&StartLoad{AppID: 3, Load: Load{ID: 1112000, Provider: "s3", Folder: "x", Behind: true}, Others: true, Now: 1112},
		&ReserveTables{Through: 40, Discard: true},
	}
	out := make([]Command, len(list))
	for i, b := range list {
		out[i] = Command{Origin: 1, Seq: uint64(i + 1), Body: b}
	}
	return out
}

// TestLaterFormats pins the encoding of every command and its effect on a snapshot, including its
// event. A new command gets a sample at the end of the list; `go test -update` adds it to the
// golden file, in which nothing else may change.
func TestLaterFormats(t *testing.T) {
	s, d := New(), new(Delta)
	for _, c := range sampleCommands() {
		s.ApplyAt(1, &c, d)
	}
	sampled := map[byte]bool{numberOf(&Recover{}): true, numberOf(&RaiseVersion{}): true} // see TestRecoverFormat, TestVersionFormat
	sampled[numberOf(&AddAccess{})] = true                                                // see TestAddAccessFormat
	sampled[numberOf(&ReplaceApp{})] = true                                               // see TestExchangeHandsOverNameSettingsAndPolicy
	sampled[numberOf(&RecordResult{})] = true                                             // see TestReceiptFormat
	for _, c := range slices.Concat(sampleCommands(), laterCommands(), factCommands()) {
		sampled[numberOf(c.Body)] = true
	}
	for i, row := range bodies {
		if row != nil && !sampled[byte(i)] {
			t.Errorf("%T has no sample here: nothing guards its format", row)
		}
	}
	var names []string
	var values [][]byte
	for i, c := range laterCommands() {
		b := AppendCommand(nil, &c)
		back, err := ParseCommand(b)
		if err != nil {
			t.Fatal(err)
		}
		if again := AppendCommand(nil, &back); !bytes.Equal(again, b) {
			t.Errorf("%T: written %x, after a round trip %x", c.Body, b, again)
		}
		revision := s.revision
		if res := s.ApplyAt(int64(i), &back, d); res.Err != proto.ErrOK || s.revision == revision {
			t.Errorf("%T: %v %s, revision %d", c.Body, res.Err, res.Hint, s.revision)
		}
		names, values = append(names, nameOf(c.Body)), append(values, b)
	}
	checkGolden(t, "later_v1.txt", append(names, "snapshot"), append(values, s.AppendSnapshot(nil)))
}
