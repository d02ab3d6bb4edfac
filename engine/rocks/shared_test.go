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
