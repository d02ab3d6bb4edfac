package rocks_test

import (
	"testing"

	"pegasus/engine"
	"pegasus/engine/rocks"
)

// Only the RocksDB of a release reads a dictionary that is not pinned again for each block.
func TestScanReadsTheDictionaryOnce(t *testing.T) {
	const records = 30_000
	dir := t.TempDir()
	fillLarge(t, dir, records)
	shared, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: 8 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer shared.Close()
	s := mustOpen(t, dir, rocks.Options{Shared: shared})
	defer s.Close()
	before, scanned := bytesRead(t), 0
	it, err := s.NewIterator(engine.IterOptions{Tier: engine.TierAll, NoFillCache: true})
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	var rows engine.Rows
	for more := true; more; scanned += rows.Len() {
		if more, _, err = it.Next(&rows, engine.SliceLimit{MaxRows: 1000}); err != nil {
			t.Fatal(err)
		}
	}
	if read := bytesRead(t) - before; scanned != records || read > s.DiskBytes()*3/2 {
		t.Errorf("%d records: %d bytes are read from files of %d", scanned, read, s.DiskBytes())
	}
}
