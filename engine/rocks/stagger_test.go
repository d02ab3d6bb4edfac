package rocks_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"pegasus/engine"
	"pegasus/engine/rocks"
)

// memtableSize returns the size that RocksDB has recorded for the first column family.
func memtableSize(t *testing.T, dir string) uint64 {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(dir, "OPTIONS-*"))
	if len(files) == 0 {
		t.Fatal("no OPTIONS file")
	}
	text, err := os.ReadFile(files[len(files)-1])
	match := regexp.MustCompile(`\swrite_buffer_size=(\d+)`).FindSubmatch(text)
	if match == nil {
		t.Fatalf("no write_buffer_size: %v", err)
	}
	size, _ := strconv.ParseUint(string(match[1]), 10, 64)
	return size
}

func TestMemtableSizesAreStaggered(t *testing.T) {
	const opened, tuned = 64 << 20, 32 << 20
	sizes := map[uint64]map[uint64]bool{opened: {}, tuned: {}}
	for range 3 {
		dir := t.TempDir()
		s := mustOpen(t, dir, rocks.Options{WriteBufferBytes: opened})
		sizes[opened][memtableSize(t, dir)] = true
		if err := s.Tune(engine.Tuning{WriteBufferBytes: tuned}); err != nil {
			t.Error(err)
		}
		sizes[tuned][memtableSize(t, dir)] = true
		s.Close()
	}
	for limit, seen := range sizes {
		for size := range seen {
			if len(seen) == 1 || size > limit || size < limit*3/4 {
				t.Errorf("sizes for a limit of %d: %v", limit, seen)
			}
		}
	}
}
