package rocks_test

import (
	"path/filepath"
	"strconv"
	"testing"

	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
)

// Where the least that the memtables of all stores take is more than their sum may be, a write does not flush its store for that.
func TestManyStoresDoNotFlushEachWrite(t *testing.T) {
	const stores = 24
	small, err := rocks.NewShared(rocks.SharedOptions{MemtableBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer small.Close()
	root := t.TempDir()
	var all []*rocks.Store
	for i := range stores {
		s := mustOpen(t, filepath.Join(root, strconv.Itoa(i)), rocks.Options{Shared: small})
		defer s.Close()
		all = append(all, s)
	}
	for d := range 3 {
		for i, s := range all {
			if err := s.Apply(proto.Decree(d+1), slotBatch(int64(i+d*stores))); err != nil {
				t.Fatal(err)
			}
		}
	}
	if used := small.MemtableUsage(); used <= 1<<20 {
		t.Fatalf("memtables take %d bytes, too few for this test", used)
	}
	if _, err := all[0].Flush(); err != nil { // flushes that were due before are over then
		t.Fatal(err)
	}
	for i, s := range all[1:] {
		if d := s.FlushedDecree(); d != 0 {
			t.Errorf("store %d was flushed at decree %d", i+1, d)
		}
	}
}

// TestLimitOfEachDisk opens stores on two disks: each has the limit for itself, and those on one
// share it.
func TestLimitOfEachDisk(t *testing.T) {
	limited, err := rocks.NewShared(rocks.SharedOptions{IOBytesPerSecond: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer limited.Close()
	open := func(dir string) {
		t.Helper()
		for _, name := range []string{"1", "2"} {
			s := mustOpen(t, filepath.Join(dir, name), rocks.Options{Shared: limited})
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		}
	}
	open(t.TempDir())
	if n := limited.LimitedDisks(); n != 1 {
		t.Errorf("%d limits for one disk", n)
	}
	onSmallDisk(t, "8m", func(t *testing.T, dir string) {
		open(dir)
		open(t.TempDir())
		if n := limited.LimitedDisks(); n != 2 {
			t.Errorf("%d limits for two disks", n)
		}
	})
}
