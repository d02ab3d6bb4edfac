package rocks_test

import (
	"bytes"
	"crypto/rand"
	"testing"

	"pegasus/engine"
	"pegasus/engine/rocks"
)

func documentKey(sortKey string) []byte { return engine.AppendKey(nil, []byte("doc"), []byte(sortKey)) }

func putDocument(t *testing.T, s *rocks.Store, sortKey string, value []byte) {
	t.Helper()
	var b engine.BatchBuilder
	b.Put(documentKey(sortKey), 0, 0, value)
	if err := engineApply(s, &b); err != nil {
		t.Fatal(err)
	}
}

func lookUpDocument(s *rocks.Store, sortKey string, tier engine.Tier) *engine.GetBatch {
	var g engine.GetBatch
	g.Add(documentKey(sortKey))
	s.MultiGet(&g, tier)
	return &g
}

// checkLeftToLane checks that only a read that may wait returns the large value, and that the
// others get no memory for it.
func checkLeftToLane(t *testing.T, s *rocks.Store, where string, want []byte) {
	t.Helper()
	before := bytesRead(t)
	g := lookUpDocument(s, "large", engine.TierCache)
	if g.Outcome(0) != engine.WouldBlock || cap(g.Arenas().Vals) > 0 {
		t.Errorf("%s: a get from memory ends with %v and %d bytes", where, g.Outcome(0), cap(g.Arenas().Vals))
	}
	g.Gather([]engine.Store{s})
	if g.Outcome(0) != engine.WouldBlock {
		t.Errorf("%s: Gather ends with %v", where, g.Outcome(0))
	}
	for _, reverse := range []bool{false, true} {
		it, err := s.NewIterator(engine.IterOptions{Tier: engine.TierCache, Reverse: reverse})
		if err != nil {
			t.Fatal(err)
		}
		var rows engine.Rows
		more, outcome := true, engine.Found
		for more {
			more, outcome, _ = it.Next(&rows, engine.SliceLimit{MaxRows: 10})
		}
		it.Close()
		if outcome != engine.WouldBlock || cap(rows.Arena()) > len(want)/8 {
			t.Errorf("%s: a scan of memory ends with %v and %d bytes", where, outcome, cap(rows.Arena()))
		}
	}
	if n := bytesRead(t) - before; n > uint64(len(want)/2) {
		t.Errorf("%s: reads from memory have taken %d bytes from files", where, n)
	}
	g.Fetch([]engine.Store{s})
	if !bytes.HasSuffix(g.Value(0), want) {
		t.Errorf("%s: Fetch ends with %v and %d bytes", where, g.Outcome(0), len(g.Value(0)))
	}
}

func TestLargeValueIsNeverReadFromMemoryTier(t *testing.T) {
	random := make([]byte, 4<<20)
	rand.Read(random)
	for name, value := range map[string][]byte{"random": random, "uniform": make([]byte, 4<<20)} {
		for _, compression := range []string{"none", "snappy", "lz4", "zstd"} {
			t.Run(name+"/"+compression, func(t *testing.T) {
				s := mustOpen(t, t.TempDir(), rocks.Options{Compression: compression})
				defer s.Close()
				putDocument(t, s, "about", []byte("small"))
				putDocument(t, s, "large", []byte("an older version"))
				putDocument(t, s, "zone", []byte("small"))
				if _, err := s.Flush(); err != nil {
					t.Fatal(err)
				}
				lookUpDocument(s, "large", engine.TierAll)
				putDocument(t, s, "large", value)
				checkLeftToLane(t, s, "memtable", value)
				if err := s.Compact(engine.CompactOptions{}); err != nil {
					t.Fatal(err)
				}
				for _, neighbour := range []string{"about", "zone"} {
					lookUpDocument(s, neighbour, engine.TierAll)
					if g := lookUpDocument(s, neighbour, engine.TierCache); g.Outcome(0) != engine.Found {
						t.Errorf("%s: %v", neighbour, g.Outcome(0))
					}
				}
				checkLeftToLane(t, s, "file", value)
				checkLeftToLane(t, s, "block cache", value)
			})
		}
	}
}

// The block cache shows which blocks were decompressed.
func TestLargeBlockIsDecompressedOnlyForItsValueInLane(t *testing.T) {
	const size = 4 << 20
	for _, compression := range []string{"snappy", "lz4", "zstd"} {
		sh, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: 1 << 30})
		if err != nil {
			t.Fatal(err)
		}
		defer sh.Close()
		s := mustOpen(t, t.TempDir(), rocks.Options{Shared: sh, Compression: compression})
		defer s.Close()
		putDocument(t, s, "about", []byte("small"))
		putDocument(t, s, "large", make([]byte, size))
		putDocument(t, s, "zone", []byte("small"))
		if err := s.Compact(engine.CompactOptions{}); err != nil {
			t.Fatal(err)
		}
		lookUpDocument(s, "about", engine.TierAll)
		lookUpDocument(s, "zone", engine.TierAll)
		lookUpDocument(s, "large", engine.TierCache)
		if n := sh.BlockCacheUsage(); n >= size {
			t.Errorf("%s: the cache has %d bytes", compression, n)
		}
		lookUpDocument(s, "large", engine.TierAll)
		if sh.BlockCacheUsage() < size {
			t.Errorf("%s: the cache lacks the block that was read", compression)
		}
	}
}

func TestLookupFromMemoryCopiesBoundedBytes(t *testing.T) {
	s := mustOpen(t, t.TempDir(), rocks.Options{})
	defer s.Close()
	putDocument(t, s, "medium", make([]byte, 100<<10))
	putDocument(t, s, "small", make([]byte, 100))
	var g engine.GetBatch
	g.SetValues(make([]byte, 0, 32<<20))
	for range 200 {
		g.Add(documentKey("medium"))
	}
	small := g.Add(documentKey("small"))
	s.MultiGet(&g, engine.TierCache)
	if n := len(g.Arenas().Vals); n > 3<<20 || g.Outcome(0) != engine.Found || g.Outcome(small-1) != engine.WouldBlock || g.Outcome(small) != engine.Found {
		t.Errorf("%d bytes; the first, the last and a small value end with %v, %v, %v", n, g.Outcome(0), g.Outcome(small-1), g.Outcome(small))
	}
}
