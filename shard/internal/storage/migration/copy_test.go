package migration

import (
	"os"
	"path/filepath"
	"testing"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/recovery"
)

var copiedPart = proto.GPID{App: 1}

func openCopiedStore(t *testing.T, dir string, o rocks.Options) *rocks.Store {
	t.Helper()
	store, err := rocks.Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	return store
}

func writeDecree(t *testing.T, store engine.Store, d proto.Decree) {
	t.Helper()
	var b engine.BatchBuilder
	b.Put(engine.AppendKey(nil, []byte("k"), nil), 0, 0, []byte{byte(d)})
	if err := recovery.Apply(store, copiedPart, []consensus.Mutation{{Decree: d, Batch: b.Bytes()}}); err != nil {
		t.Fatal(err)
	}
}

// The copy arrives whole under its name, or nothing is left of it, whatever was there before.
func TestDiskCopyIsPlaced(t *testing.T) {
	shared, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(shared.Close)
	o := rocks.Options{Shared: shared, WriteBufferBytes: 1 << 20}
	store := openCopiedStore(t, filepath.Join(t.TempDir(), "rdb"), o)
	writeDecree(t, store, 1)

	to := datadir.NewSet([]datadir.Spec{{Path: t.TempDir()}}).All()[0]
	begin := func() *diskCopy {
		c := newDiskCopy(copiedPart, to, o)
		if err := c.Begin(store); err != nil {
			t.Fatal(err)
		}
		return c
	}
	c := begin()
	if c.Applied() != 1 {
		t.Errorf("the copy is of decree %d", c.Applied())
	}
	writeDecree(t, store, 2)
	writeDecree(t, c.store, 2)
	record := datadir.NewRecord(copiedPart, &proto.AppInfo{AppID: 1, PartitionCount: 4})
	dir, moved, err := c.Place(record)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = moved.Close() })
	if r, err := dir.ReadRecord(); err != nil || r.PartitionCount != 4 || moved.AppliedDecree() != 2 {
		t.Errorf("record %+v, %v; decree %d", r, err, moved.AppliedDecree())
	}

	c = begin()
	if _, _, err := c.Place(record); err == nil {
		t.Error("one copy has taken the place of another")
	}
	entries, err := os.ReadDir(filepath.Dir(dir.Path))
	if err != nil || len(entries) != 1 || entries[0].Name() != filepath.Base(dir.Path) {
		t.Errorf("there is %v, %v", entries, err)
	}
	if _, err := dir.ReadRecord(); err != nil {
		t.Error("what was there has suffered:", err)
	}
}
