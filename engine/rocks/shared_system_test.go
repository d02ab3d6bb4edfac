//go:build system

package rocks_test

import (
	"path/filepath"
	"testing"

	"pegasus/engine/rocks"
)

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
