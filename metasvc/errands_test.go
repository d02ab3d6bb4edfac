package metasvc

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/engine/format/archive"
	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	backupctl "pegasus/metasvc/core/backup"
	"pegasus/metasvc/internal/backupio"
	"pegasus/metasvc/internal/server"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv/heldport"
)

// Archived logs are deleted with the last backup that could use them.
func TestRemovalPrunesArchive(t *testing.T) {
	t.Parallel()
	b, now := localBackups(t), time.Now()
	store := storeOf(t, b)
	part := archive.Partition{Root: b.Root, GPID: proto.GPID{App: 1}}
	chain := archive.Chain{Begun: now.Add(-20 * time.Hour).UnixMicro(), First: 1}
	for i, ago := range []time.Duration{15 * time.Hour, time.Minute} {
		var s archive.Builder
		s.Begin(proto.Decree(i+1), 0)
		s.Add(&archive.Mutation{Decree: proto.Decree(i + 1), Timestamp: now.Add(-ago).UnixMicro()})
		if _, err := s.Write(t.Context(), store, part, chain, 0); err != nil {
			t.Fatal(err)
		}
	}
	replayable := func(from time.Duration) bool {
		base := archive.Base{Time: now.Add(-from)}
		return archive.Check(t.Context(), store, part, base, time.Time{}) == nil
	}
	var made []state.Backup
	for _, ago := range []time.Duration{19 * time.Hour, 18 * time.Hour, -1000 * time.Hour} {
		one := state.Backup{ID: now.Add(-ago).UnixMilli(), Provider: "local_service", Root: b.Root, Tables: []state.BackedUpTable{{ID: 1, Name: "t"}}}
		table := backup.Table{Place: backupio.PlaceOf(&one), Name: "t", ID: 1}
		if err := backup.WriteTable(t.Context(), store, table, &proto.AppInfo{AppID: 1, AppName: "t", PartitionCount: 1}); err != nil {
			t.Fatal(err)
		}
		made = append(made, one)
	}
	e := backupio.Worker{Ctx: t.Context(), Backups: &b, Now: func() time.Time { return now }}
	var left []bool
	for _, r := range []backupctl.RemoveBackup{
		{Backup: made[0]},
		{Backup: made[1]}, // the age of the remaining backup is unknown
		{Backup: made[2], KeepArchives: true},
		{Backup: made[2]},
	} {
		if err := e.Remove(&r); err != nil {
			t.Fatal(err)
		}
		left = append(left, replayable(19*time.Hour))
	}
	if want := []bool{true, true, true, false}; !slices.Equal(left, want) {
		t.Errorf("the archive is whole after each removal: %v, want %v", left, want)
	}
	if _, last, err := part.Newest(t.Context(), store); err != nil || last.Last != 2 {
		t.Errorf("its end is %+v, %v", last, err)
	}
}

// Requests for an unreachable provider get an error before the client times out.
func TestProviderOutOfReach(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "A")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "B")
	all, err := objstore.OpenAll(objstore.Rates{}, map[string]objstore.Settings{"far": {Type: objstore.TypeS3, S3: objstore.S3{
		Endpoint: "http://" + heldport.Address(t), Region: "r", Bucket: "b-1", Login: objstore.Login{From: objstore.LoginEnvironment},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	g := startGroup(t, 1, func(o *server.Options) { o.Backup = objstore.Backups{Providers: all, Root: "onebox"} })
	var resp proto.CreateAppResponse
	r := &proto.RestoreRequest{ClusterName: "onebox", AppName: "t", AppID: 1, BackupProviderName: "far", More: &proto.RestoreMore{}}
	if err := ask(t, g.peers[0].Address, proto.CodeCMStartRestore, r, &resp); err != proto.ErrOK {
		t.Fatal(err)
	}
	if resp.Hint == nil || !strings.Contains(*resp.Hint, "provider far cannot be reached") || !strings.Contains(*resp.Hint, "connection refused") {
		t.Errorf("%v: %+v", resp.Err, resp.Hint)
	}
}
