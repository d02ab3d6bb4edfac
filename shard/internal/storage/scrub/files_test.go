package scrub_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/engine/rocks/rockstest"
	"pegasus/netcore/testenv"
)

func newShared(t testing.TB, o rocks.SharedOptions) *rocks.Shared {
	t.Helper()
	shared, err := rocks.NewShared(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(shared.Close)
	return shared
}

// openStore returns a store in which one file holds count records.
func openStore(t testing.TB, o rocks.Options, count int) (store *rocks.Store, dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "rdb")
	store, err := rocks.Open(dir, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	write(t, store, count)
	return store, dir
}

func write(t testing.TB, store *rocks.Store, count int) {
	t.Helper()
	var b engine.BatchBuilder
	for i := range count {
		b.Put(engine.AppendKey(nil, key(i), nil), 0, 0, value(i))
		if b.Count() == 1000 || i == count-1 {
			if err := store.Apply(store.AppliedDecree()+1, b.Bytes()); err != nil {
				t.Fatal(err)
			}
			b.Reset()
		}
	}
	if _, err := store.Flush(); err != nil {
		t.Fatal(err)
	}
}

func dataFile(t *testing.T, store *rocks.Store) engine.TableFile {
	t.Helper()
	files, err := store.TableFiles()
	for _, f := range files {
		if f.Keys != nil {
			return f
		}
	}
	t.Fatalf("no file with records in %v: %v", files, err)
	return engine.TableFile{}
}

// Data, index, filter and property blocks are all covered, and the block cache stays as it is.
func TestEveryBlockIsVerified(t *testing.T) {
	t.Parallel()
	for _, o := range []rocks.SharedOptions{{}, {Key: bytes.Repeat([]byte{7}, 32), Encrypt: true}} {
		shared := newShared(t, o)
		store, dir := openStore(t, rocks.Options{Shared: shared}, 200)
		f, cached := dataFile(t, store), shared.BlockCacheUsage()
		path, size := rockstest.LargestFile(t, dir)
		if err := store.VerifyFile(t.Context(), f, engine.ScrubOptions{Direct: true}); err != nil {
			t.Fatalf("intact file: %v", err)
		}
		const header, footer = 4096, 53 // both have padding
		for at := int64(header); at < size-footer; at += min(2000, 50+(size-at)/50) {
			rockstest.Flip(t, path, at)
			if err := store.VerifyFile(t.Context(), f, engine.ScrubOptions{}); !errors.Is(err, engine.ErrCorruption) {
				t.Errorf("encrypted %v, byte %d of %d: %v", o.Encrypt, at, size, err)
			}
			rockstest.Flip(t, path, at)
		}
		if now := shared.BlockCacheUsage(); now != cached {
			t.Errorf("the block cache went from %d to %d bytes", cached, now)
		}
		for _, damage := range []func() error{func() error { return os.Truncate(path, size/2) }, func() error { return os.Remove(path) }} {
			if err := errors.Join(damage(), store.VerifyFile(t.Context(), f, engine.ScrubOptions{Direct: true})); !errors.Is(err, engine.ErrCorruption) {
				t.Errorf("truncated or missing file: %v", err)
			}
		}
	}
}

func TestCorruptManifest(t *testing.T) {
	t.Parallel()
	store, dir := openStore(t, rocks.Options{Shared: newShared(t, rocks.SharedOptions{})}, 10)
	if err := store.VerifyManifest(); err != nil {
		t.Fatal(err)
	}
	manifests, _ := filepath.Glob(filepath.Join(dir, "MANIFEST-*"))
	for _, m := range manifests {
		rockstest.Flip(t, m, 20)
	}
	if err := store.VerifyManifest(); !errors.Is(err, engine.ErrCorruption) {
		t.Errorf("got %v", err)
	}
}

func TestVerificationIsPacedAndStops(t *testing.T) {
	t.Parallel()
	store, dir := openStore(t, rocks.Options{Shared: newShared(t, rocks.SharedOptions{})}, records)
	_, size := rockstest.LargestFile(t, dir)
	began := time.Now()
	if err := store.VerifyFile(t.Context(), dataFile(t, store), engine.ScrubOptions{BytesPerSecond: 10 * size}); err != nil || time.Since(began) < 90*time.Millisecond {
		t.Errorf("a tenth of a second's worth took %v: %v", time.Since(began), err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := store.VerifyFile(ctx, dataFile(t, store), engine.ScrubOptions{BytesPerSecond: 1}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
}

func TestStoreStaysWritableAfterFailedCompaction(t *testing.T) {
	t.Parallel()
	store, dir := openStore(t, rocks.Options{Shared: newShared(t, rocks.SharedOptions{})}, records)
	rockstest.Rot(t, dir)
	for range 5 {
		write(t, store, 10)
	}
	testenv.Eventually(t, "a compaction to fail", store.CompactionFoundCorruption)
	if err := store.SuspendCompactions(true); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		write(t, store, 10)
	}
}
