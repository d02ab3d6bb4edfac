package core

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/metasvc/core/backup"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

// archivedTable is a table of one partition with an archive and a complete backup.
type archivedTable struct {
	*clockedLeader
	app   *state.App
	first int64 // the backup
}

func newArchivedTable(t *testing.T, version proto.ClusterVersion) *archivedTable {
	l := newClockedLeader(t)
	l.c.st.Apply(&state.Command{Body: &state.RaiseVersion{To: clusterversion.StampOf(version)}}, new(state.Delta))
	a := &archivedTable{clockedLeader: l, app: l.c.st.App(l.create("t"))}
	a.app.Info.Envs = map[string]string{backup.EnvArchive: "local"}
	l.step(Update{Link: 1, Msg: &proto.UpdateConfig{
		Config: proto.PartitionConfig{GPID: a.gpid(), Ballot: 1, Primary: nodeID(1)}, Type: proto.CTAssignPrimary, Node: nodeID(1), From: nodeID(1),
	}})
	a.first = a.backUp()
	a.report(1000, false)
	return a
}

func (a *archivedTable) gpid() proto.GPID { return proto.GPID{App: a.app.Info.AppID} }

// backUp makes a backup as an operator.
func (a *archivedTable) backUp() int64 {
	a.ask(&backup.Request{Provider: "local", Tables: []string{"t"}})
	return a.endBackup(state.JobDone)
}

// endBackup ends the newest backup, which must be running.
func (a *archivedTable) endBackup(status state.JobStatus) int64 {
	a.t.Helper()
	all, jobs := a.c.st.Backups(), a.c.st.Jobs()
	b, j := all[len(all)-1], jobs[len(jobs)-1]
	if b.Status != state.BackupRunning {
		a.t.Fatalf("no backup is running: %+v", b)
	}
	move := state.MoveJob{ID: j.ID, FromStatus: j.Status, FromStep: j.Step, Status: status, Now: a.now.Unix, Millis: a.now.UnixMilli()}
	a.step(Committed{Data: state.AppendCommand(nil, &state.Command{Body: &move})})
	a.pass(time.Second)
	return b.ID
}

// report has the primary report a chain that reaches the present. begun is in microseconds.
func (a *archivedTable) report(begun int64, afterGap bool) {
	s := proto.ArchiveState{GPID: a.gpid(), Begun: begun, Until: a.now.Unix * 1e6, AfterGap: afterGap}
	a.step(BackupNews{Link: 1, Msg: &proto.BackupState{Step: proto.BackupDone, Archives: []proto.ArchiveState{s}}})
	a.pass(time.Second)
}

func (a *archivedTable) interrupt() { a.report(a.now.Unix*1e6, true) }

func (a *archivedTable) listed() bool {
	return slices.ContainsFunc(a.c.Problems(a.now), func(p proto.Problem) bool {
		return p.Name == problem.ArchiveGap.Name && p.AppID == a.app.Info.AppID && strings.Contains(p.Detail, "table t")
	})
}

func (a *archivedTable) age() time.Duration {
	var archived backup.Archived
	a.c.backups.AddArchived(&archived, a.app, 0, len(a.app.Partitions))
	r, _ := a.c.backups.Restorable(a.now, a.app, archived)
	return time.Duration(a.now.UnixMilli()-r.At) * time.Millisecond
}

func (a *archivedTable) running() bool {
	return slices.ContainsFunc(a.c.backups.List(), func(b proto.BackupView) bool { return b.AfterGap && b.Status == "running" })
}

func TestGapIsListedUntilAnAutomaticBackupClosesIt(t *testing.T) {
	a := newArchivedTable(t, clusterversion.ContinuousArchives)
	a.pass(time.Minute)
	a.report(1000, false)
	if a.listed() || a.running() || a.age() != time.Second {
		t.Fatalf("without a gap: listed %v, backup %v, age %v", a.listed(), a.running(), a.age())
	}
	a.pass(time.Minute)
	begun := a.now.Unix * 1e6
	a.interrupt()
	if !a.listed() || a.age() != 62*time.Second {
		t.Fatalf("in the gap: listed %v, age %v", a.listed(), a.age())
	}
	a.pass(time.Minute)
	if !a.listed() || len(a.c.st.Backups()) != 2 {
		t.Fatalf("listed %v, backups %+v", a.listed(), a.c.backups.List())
	}
	a.endBackup(state.JobDone)
	a.pass(time.Hour)
	a.report(begun, true)
	if a.listed() || len(a.c.st.Backups()) != 2 || a.age() != time.Second {
		t.Errorf("afterwards: listed %v, age %v, backups %+v", a.listed(), a.age(), a.c.backups.List())
	}
}

func TestGapStartsNoBackupBeforeTheGate(t *testing.T) {
	a := newArchivedTable(t, clusterversion.ContinuousArchives-1)
	a.interrupt()
	a.pass(time.Minute)
	if !a.listed() || a.running() {
		t.Errorf("listed %v, backup %v", a.listed(), a.running())
	}
}

func TestFailingAutomaticBackupsBackOff(t *testing.T) {
	a, attempts := newArchivedTable(t, clusterversion.ContinuousArchives), 0
	a.interrupt()
	for range 1000 {
		a.pass(time.Second)
		if a.running() {
			a.endBackup(state.JobFailed)
			attempts++
		}
	}
	if attempts != 7 { // 15 s, doubled six times
		t.Errorf("%d attempts", attempts)
	}
}

func TestAutomaticBackupIsKeptWhileAnOlderBackupIs(t *testing.T) {
	a := newArchivedTable(t, clusterversion.ContinuousArchives)
	a.interrupt()
	a.pass(time.Minute)
	automatic := a.endBackup(state.JobDone)
	newer := a.backUp()
	a.pass(day)
	if a.c.st.Backup(automatic) == nil {
		t.Fatal("the moments between the gap and the next backup are lost")
	}
	a.ask(&backup.RemoveRequest{ID: a.first})
	a.pass(time.Minute)
	if a.c.st.Backup(automatic) != nil || a.c.st.Backup(newer) == nil {
		t.Errorf("backups: %+v", a.c.backups.List())
	}
}

func TestOperatorMayBackUpDuringAnAutomaticBackup(t *testing.T) {
	a := newArchivedTable(t, clusterversion.ContinuousArchives)
	a.interrupt()
	a.pass(time.Minute)
	if r := a.ask(&backup.Request{Provider: "local", Tables: []string{"t"}}).(*AdminResponse); !a.running() || r.Err != proto.ErrOK {
		t.Errorf("automatic backup %v, answer %+v", a.running(), r)
	}
}

func TestBackupOfAPredecessorCoversACopyThatIsArchivedFromItsCreation(t *testing.T) {
	a := newArchivedTable(t, clusterversion.ContinuousArchives)
	a.c.st.Backup(a.first).Tables = []state.BackedUpTable{{ID: 77, Name: "old"}}
	a.app.Info.Envs[proto.EnvPredecessors], a.app.Info.Envs[proto.EnvCopiedUntil] = "77", "1900000000000000"
	a.pass(time.Minute)
	a.report(1, false)
	if a.listed() || a.age() != time.Second {
		t.Errorf("with the whole archive: listed %v, age %v", a.listed(), a.age())
	}
	a.report(5000, false)
	if !a.listed() {
		t.Error("the archive lacks the first writes of the copy, and no gap is listed")
	}
}
