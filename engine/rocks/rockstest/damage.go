// Package rockstest damages the files of stores, for tests of detection and repair. It knows
// neither servers nor clusters.
package rockstest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/rocks"
)

// LargestFile returns the largest table file in a directory.
func LargestFile(t testing.TB, dir string) (path string, size int64) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
	for _, p := range paths {
		if info, err := os.Stat(p); err == nil && info.Size() > size {
			path, size = p, info.Size()
		}
	}
	if path == "" {
		t.Fatalf("no table file in %s", dir)
	}
	return path, size
}

// Flip inverts a byte of a file; a second call restores it.
func Flip(t testing.TB, path string, offset int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var b [1]byte
	if _, err = f.ReadAt(b[:], offset); err == nil {
		_, err = f.WriteAt([]byte{^b[0]}, offset)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Rot damages one block, a third of the way into the records of a store.
func Rot(t testing.TB, store string) {
	t.Helper()
	path, size := LargestFile(t, store)
	Flip(t, path, size/3)
}

// Remove deletes the records whose hash keys contain a text from a store that is not open. Its
// checksums and its decree stay valid.
func Remove(t testing.TB, dir string, hashKey []byte) {
	t.Helper()
	shared, err := rocks.NewShared(rocks.SharedOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer shared.Close()
	shared.SetTime(time.Now().UnixMicro(), true) // rules need a time
	store, err := rocks.Open(dir, rocks.Options{Shared: shared, MustExist: true})
	if err != nil {
		t.Fatal(err)
	}
	store.SetTableOptions(engine.TableOptions{PartitionVersion: -1, Rules: &engine.Rules{Operations: []engine.Operation{
		{Op: engine.RuleDelete, Rules: []engine.Rule{{Kind: engine.RuleHashKey, Pattern: hashKey}}},
	}}})
	if err := errors.Join(store.Compact(engine.CompactOptions{}), store.Close()); err != nil {
		t.Fatal(err)
	}
}
