package rocks_test

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pegasus/engine"
	"pegasus/engine/rocks"
)

func numberedKey(dst []byte, i int) []byte {
	return engine.AppendKey(dst[:0], fmt.Appendf(nil, "user%010d", i), []byte("sort"))
}

// fillLarge makes a compacted store of so many records, about 70 bytes each on storage.
func fillLarge(t testing.TB, dir string, records int) (bytes uint64) {
	t.Helper()
	s := mustOpen(t, dir, rocks.Options{})
	random := rand.New(rand.NewPCG(1, 2))
	value := make([]byte, benchValue)
	var batch engine.BatchBuilder
	var key []byte
	for i := range records {
		for j := 0; j < len(value)/2; j += 8 { // half of it can be compressed
			binary.LittleEndian.PutUint64(value[j:], random.Uint64())
		}
		key = numberedKey(key, i)
		batch.Put(key, 0, 0, value)
		if batch.Count() == 1000 || i == records-1 {
			if err := engineApply(s, &batch); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := s.Compact(engine.CompactOptions{}); err != nil {
		t.Fatal(err)
	}
	bytes = s.DiskBytes()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return bytes
}

func engineApply(s *rocks.Store, batch *engine.BatchBuilder) error {
	defer batch.Reset()
	return s.Apply(s.AppliedDecree()+1, batch.Bytes())
}

// bytesRead is how much the process has read from files, wherever that came from.
func bytesRead(t testing.TB) (n uint64) {
	t.Helper()
	text, err := os.ReadFile("/proc/self/io")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := fmt.Sscanf(string(text), "rchar: %d", &n); err != nil {
		t.Fatal(err)
	}
	return n
}

// TestLargerThanCache: where the cache has room for a small part of the data, and not even for its
// indexes and filters, a get reads a few blocks and no more, and the cache keeps its limit.
func TestLargerThanCache(t *testing.T) {
	const records, gets, cache = 400_000, 2000, 256 << 10
	dir := t.TempDir()
	if size := fillLarge(t, dir, records); size < 80*cache {
		t.Fatalf("%d bytes of data", size)
	}
	sh, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: cache})
	if err != nil {
		t.Fatal(err)
	}
	defer sh.Close()
	s := mustOpen(t, dir, rocks.Options{Shared: sh})
	defer s.Close()
	random := rand.New(rand.NewPCG(3, 4))
	var g engine.GetBatch
	var key []byte
	before := bytesRead(t)
	for range gets {
		key = numberedKey(key, random.IntN(records))
		g.Reset()
		g.Add(key)
		s.MultiGet(&g, engine.TierAll)
		if g.Outcome(0) != engine.Found {
			t.Fatal(g.Outcome(0), g.Err(0))
		}
	}
	if each := (bytesRead(t) - before) / gets; each > 48<<10 {
		t.Errorf("a get reads %d bytes", each)
	}
	if n := sh.BlockCacheUsage(); n > cache*11/10 {
		t.Errorf("the cache has %d bytes, limit %d", n, cache)
	}
}

// TestCacheLimit checks that the memory of open files is deducted from the block cache.
func TestCacheLimit(t *testing.T) {
	const cache = 2 << 20
	sh, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: cache})
	if err != nil {
		t.Fatal(err)
	}
	defer sh.Close()
	s := mustOpen(t, t.TempDir(), rocks.Options{Shared: sh, TargetFileBytes: 64 << 10, Compression: "none"})
	defer s.Close()
	applyRows(t, s, 0, 60_000, func(b *engine.BatchBuilder, i int) { b.Put(queueKey(i), 0, 0, make([]byte, benchValue)) })
	if err := s.Compact(engine.CompactOptions{}); err != nil {
		t.Fatal(err)
	}
	if n := countRows(t, s, "queue", false); n != 60_000 {
		t.Fatalf("%d rows", n)
	}
	if n := sh.BlockCacheUsage(); n < cache/3 || n > cache*2/3 { // about 120 files
		t.Errorf("the cache has %d bytes", n)
	}
}

// BenchmarkLargerThanCache gets random records of a store 4, 20 and 100 times as large as the block
// cache, from files in the page cache. Lookups that would block are included, and also reported
// separately.
func BenchmarkLargerThanCache(b *testing.B) {
	const records = 4_000_000
	dir := b.TempDir()
	size := fillLarge(b, dir, records)
	for _, times := range []uint64{4, 20, 100} {
		for _, batch := range []int{1, 16} {
			b.Run(fmt.Sprintf("times=%d/keys=%d", times, batch), func(b *testing.B) {
				sh, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: size / times})
				if err != nil {
					b.Fatal(err)
				}
				defer sh.Close()
				s := mustOpen(b, dir, rocks.Options{Shared: sh})
				defer s.Close()
				random := rand.New(rand.NewPCG(3, 4))
				var g engine.GetBatch
				var key []byte
				blocked := 0
				get := func() {
					g.Reset()
					for range batch {
						key = numberedKey(key, random.IntN(records))
						g.Add(key)
					}
					s.MultiGet(&g, engine.TierCache)
					for i := range batch {
						if g.Outcome(i) == engine.WouldBlock {
							blocked++
						}
					}
					if g.Outcome(0) == engine.WouldBlock {
						s.MultiGet(&g, engine.TierAll)
					}
					if g.Outcome(0) != engine.Found {
						b.Fatal(g.Outcome(0), g.Err(0))
					}
				}
				for range 50_000 / batch {
					get()
				}
				blocked = 0
				began := cpuTime(b)
				for b.Loop() {
					get()
				}
				n := float64(b.N * batch)
				b.ReportMetric(float64(cpuTime(b)-began)/n, "cpu-ns/key")
				b.ReportMetric(float64(blocked)/n, "blocked/key")
				b.ReportMetric(float64(sh.BlockCacheUsage())/float64(size/times), "of-cache")
			})
		}
	}
}

func cpuTime(b testing.TB) time.Duration {
	b.Helper()
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(unix.TimevalToNsec(u.Utime) + unix.TimevalToNsec(u.Stime))
}
