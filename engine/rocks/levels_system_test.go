//go:build system

package rocks_test

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"pegasus/engine"
	"pegasus/engine/rocks"
)

// TestCheckpointHasOptions copies a store that was opened while its disk was full.
func TestCheckpointHasOptions(t *testing.T) {
	onSmallDisk(t, "16m", func(t *testing.T, dir string) {
		path, copied := filepath.Join(dir, "rdb"), filepath.Join(dir, "copy")
		s := mustOpen(t, path, rocks.Options{})
		if err := errors.Join(putRandom(s, rand.NewChaCha8([32]byte{8}), 1, 1<<20), s.Close()); err != nil {
			t.Fatal(err)
		}
		ballast := ""
		for free := int64(0); ; free += 4 << 10 { // enough for a manifest, but not for the options
			ballast = fill(t, dir, 0)
			if err := os.Truncate(ballast, size(t, ballast)-free); err != nil {
				t.Fatal(err)
			}
			var err error
			if s, err = rocks.Open(path, rocks.Options{Shared: shared}); err == nil {
				break
			}
			if !errors.Is(err, engine.ErrNoSpace) {
				t.Fatal(err)
			}
		}
		defer s.Close()
		if err := os.Remove(ballast); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Checkpoint(copied, true); err != nil {
			t.Fatal(err)
		}
		if names, _ := filepath.Glob(filepath.Join(copied, "OPTIONS-*")); len(names) != 1 {
			t.Errorf("the copy has %s", listing(t, copied))
		}
	})
}

func size(t *testing.T, file string) int64 {
	t.Helper()
	info, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}
