package shard

import (
	"os"
	"path/filepath"
	"testing"

	format "pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest/fixture"
)

// cutBackup plays the meta leader in a consistent backup of table 1, which has one partition.
type cutBackup struct {
	*cluster
	root string
}

const cutBackupID = 1000

var cutPartition = proto.GPID{App: 1}

func newCutBackup(t *testing.T, changes ...func(*Options)) cutBackup {
	root, folder := WithFolder(t)
	c := newCluster(t, 1, append(changes, folder)...)
	c.Table(1, 1, nil)
	return cutBackup{c, root}
}

// order repeats an order until its answer meets a condition.
func (b cutBackup) order(cut int64, description string, until func(proto.BackupState) bool) (s proto.BackupState) {
	b.T.Helper()
	b.Meta.With(func() { delete(b.Meta.Backups, cutPartition) })
	testenv.Eventually(b.T, description, func() bool {
		b.Meta.Push(proto.PeerBackupOrder, &proto.BackupOrder{
			GPID: cutPartition, AppName: "t", BackupID: cutBackupID, Provider: "folder", Root: "r", Consistent: true, Cut: cut,
		})
		s = fixture.Get(b.Meta, func() proto.BackupState { return b.Meta.Backups[cutPartition] })
		return s.Cut == cut && until(s)
	})
	return s
}

func (b cutBackup) prepare() {
	b.T.Helper()
	b.order(0, "a prepared checkpoint", func(s proto.BackupState) bool { return s.Prepared })
}

// barrier reports whether the partition passes a step.
func (b cutBackup) barrier(cut int64, release bool) bool {
	b.T.Helper()
	step := proto.Barrier{BackupID: cutBackupID, App: 1, Cut: cut, Release: release}
	b.Meta.Push(proto.PeerBarrierOrder, &proto.BarrierOrder{Barrier: step, Parts: []int32{0}})
	var answer proto.BarrierState
	testenv.Eventually(b.T, "an answer to the barrier", func() bool {
		answer = fixture.Get(b.Meta, func() proto.BarrierState { return b.Meta.Barrier })
		return answer.Barrier == step
	})
	return answer.Passed == 1
}

// cut passes a barrier with an ID above after. A gate refuses the first ones while it rests.
func (b cutBackup) cut(after int64) int64 {
	b.T.Helper()
	testenv.Eventually(b.T, "a cut", func() bool {
		after++
		return b.barrier(after, false) && b.barrier(after, true)
	})
	return after
}

func (b cutBackup) upload(cut int64) (folder string) {
	b.T.Helper()
	return b.order(cut, "the upload", func(s proto.BackupState) bool { return s.Step == proto.BackupDone }).Folder
}

// The backup has the writes between the checkpoint and the cut, and none after it. A second cut
// replaces the first in the same folder.
func TestBackupEndsAtItsCut(t *testing.T) {
	t.Parallel()
	for name, encrypt := range map[string]bool{"plain": false, "encrypted": true} {
		t.Run(name, func(t *testing.T) { backUpTwoCuts(t, newCutBackup(t, func(o *Options) { o.Encrypt = encrypt })) })
	}
}

func backUpTwoCuts(t *testing.T, b cutBackup) {
	client := b.Dial()
	put := func(key, value string) { client.Put(1, 1, key, "s", value) }
	put("checkpointed", "1")
	b.prepare()
	put("abandoned", "1")
	first := b.cut(0)
	b.upload(first)

	b.prepare()
	put("logged", "1")
	put("checkpointed", "2")
	second := b.cut(first)
	put("checkpointed", "3")
	put("late", "1")
	folder := b.upload(second)

	all, err := objstore.OpenAll(objstore.Rates{}, map[string]objstore.Settings{"folder": {Type: objstore.TypeLocal, Root: b.root}})
	if err != nil {
		t.Fatal(err)
	}
	store, _ := all.Get("folder")
	table := format.Table{Place: format.Place{Root: "r", ID: cutBackupID}, Name: "t", ID: 1}
	if _, err := format.Open(t.Context(), store, table, 0); err == nil {
		t.Error("the server has published the partition by itself")
	}
	if err := format.Publish(t.Context(), store, table, 0, folder, first); err == nil {
		t.Error("the abandoned cut can be published")
	}
	if err := format.Publish(t.Context(), store, table, 0, folder, second); err != nil {
		t.Fatal(err)
	}
	part, err := format.Open(t.Context(), store, table, 0)
	if err != nil {
		t.Fatal(err)
	}
	if stored, err := store.List(t.Context(), filepath.Dir(part.Path(part.Files[0]))); err != nil || len(stored) != len(part.Files)+1 {
		t.Errorf("the folder has %v for the files %v: %v", stored, part.Files, err)
	}
	b.Table(2, 1, restoreEnvs(1, 1, cutBackupID, nil))
	for key, want := range map[string]string{"checkpointed": "2", "abandoned": "1", "logged": "1", "late": ""} {
		if got, _ := client.Get(2, 1, key, "s"); got != want {
			t.Errorf("%s is %q, want %q", key, got, want)
		}
	}
	folders := onPartition(b.Node, cutPartition, func(p *partition) string { return p.dir.Checkpoints() })
	testenv.Eventually(t, "the checkpoints to be removed", func() bool { left, _ := os.ReadDir(folders); return len(left) == 0 })
}

// A write does not wait for a release that never comes, and the cut that it has passed is refused.
func TestWaitingWriteBreaksTheBarrier(t *testing.T) {
	t.Parallel()
	b := newCutBackup(t)
	client := b.Dial()
	client.Put(1, 1, "key", "s", "before")
	b.prepare()
	if !b.barrier(1, false) {
		t.Fatal("the hold is refused")
	}
	client.Put(1, 1, "key", "s", "during")
	if b.barrier(1, true) {
		t.Error("a write has passed the hold, and the cut is valid")
	}
	b.order(1, "the cut to be reported lost", func(s proto.BackupState) bool { return s.CutLost })
}

func TestRestartLosesTheCut(t *testing.T) {
	t.Parallel()
	b := newCutBackup(t)
	b.prepare()
	cut := b.cut(0)
	b.Restart(1)
	b.order(cut, "the cut to be reported lost", func(s proto.BackupState) bool { return s.CutLost })
}
