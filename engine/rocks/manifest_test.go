//go:build system

package rocks_test

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"pegasus/engine"
	"pegasus/engine/rocks"
)

// A store on a full disk is tuned and copied, which fails, and is still whole afterwards.
func TestTuneWithoutSpace(t *testing.T) {
	onSmallDisk(t, "16m", func(t *testing.T, dir string) {
		path := filepath.Join(dir, "rdb")
		s := mustOpen(t, path, rocks.Options{})
		if err := putRandom(s, rand.NewChaCha8([32]byte{3}), 1, 1<<20); err != nil {
			t.Fatal(err)
		}
		flushesAll(t, s)
		ballast, refused := "", 0
		giveBack(t, path)
		for i := 0; i < 1000 && refused < 3; i++ {
			ballast = fill(t, dir, 0)
			err := s.Tune(engine.Tuning{WriteBufferBytes: uint64(i%50+1) << 20})
			if errors.Is(err, engine.ErrNoSpace) {
				refused++
				_, err = s.Checkpoint(filepath.Join(dir, "copy"), false)
				if !errors.Is(err, engine.ErrNoSpace) {
					t.Fatal("copied: ", err)
				}
			} else if err != nil {
				t.Fatal(err)
			}
		}
		if refused == 0 {
			t.Fatal("the disk was not full")
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if err := os.Remove(ballast); err != nil {
			t.Fatal(err)
		}
		s = mustOpen(t, path, rocks.Options{})
		defer s.Close()
		if s.AppliedDecree() != 1 || len(content(t, s)) != 1 {
			t.Fatalf("came back with decree %d and %d records", s.AppliedDecree(), len(content(t, s)))
		}
	})
}

// giveBack frees the disk space that is preallocated for a store's manifest.
func giveBack(t *testing.T, dir string) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "MANIFEST-*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		f, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		const page = 4 << 10
		end := (size(t, name) + page - 1) / page * page
		if err := errors.Join(unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, end, 1<<20), f.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
