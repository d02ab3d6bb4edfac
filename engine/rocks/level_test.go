package rocks_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/testenv"
)

// An ingestion may begin at any moment of a compaction with a target level.
func TestTargetLevelBesideIngestion(t *testing.T) {
	t.Parallel()
	o, r := keyed(t, 1, false), rand.New(rand.NewPCG(1, 1))
	files := []string{loadFile(t, t.TempDir(), "new", "a", "m", "z")}
	o.LoadFiles = func(int64) ([]string, error) { return files, nil }
	var old, load engine.BatchBuilder
	old.Put(ingestKey("m"), 0, 0, []byte("old"))
	load.Ingest(1)
	for round := range testenv.Rounds(60) {
		s := mustOpen(t, filepath.Join(t.TempDir(), "store"), o)
		t.Cleanup(func() { _ = s.Close() }) // after a failure; a second Close does nothing
		if err := errors.Join(s.Apply(1, old.Bytes()), s.Compact(engine.CompactOptions{Level: 5})); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if err := s.Compact(engine.CompactOptions{Level: 6}); err != nil {
			t.Fatal(err)
		}
		delay, level := time.Duration(r.Float64()*0.7*float64(time.Since(began))), 1+r.IntN(5)
		var both sync.WaitGroup
		var compacted error
		both.Go(func() { compacted = s.Compact(engine.CompactOptions{Level: level}) })
		time.Sleep(delay)
		ingested := s.Apply(2, load.Bytes())
		both.Wait()
		// The compaction may find its level occupied by the ingested file.
		if ingested != nil || errors.Is(compacted, engine.ErrCorruption) {
			t.Fatalf("round %d: ingestion: %v; compaction: %v", round, ingested, compacted)
		}
		var g engine.GetBatch
		g.Add(ingestKey("m"))
		s.MultiGet(&g, engine.TierAll)
		scanned, got := content(t, s)[string(ingestKey("m"))], string(g.Value(0)[engine.ValueHeaderLen:])
		if scanned != "new" || got != "new" {
			t.Fatalf("round %d: a scan finds %q, a get %q", round, scanned, got)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// All files move to the target level, although only one is compacted together with the move.
// Newer versions of RocksDB would move them down again by themselves.
func TestTargetLevelTakesAllFiles(t *testing.T) {
	t.Parallel()
	s := mustOpen(t, filepath.Join(t.TempDir(), "store"), rocks.Options{Compression: "none", TargetFileBytes: 64 << 10, NoAutoCompact: true})
	defer s.Close()
	var b engine.BatchBuilder
	for i := range 1000 {
		b.Put(ingestKey(fmt.Sprint("key", i)), 0, 0, make([]byte, 500))
	}
	if err := s.Apply(1, b.Bytes()); err != nil {
		t.Fatal(err)
	}
	for _, o := range []engine.CompactOptions{{Level: 3}, {Level: 5, SkipBottommost: true}, {Level: 2}} {
		if err := s.Compact(o); err != nil {
			t.Fatalf("%+v: %v", o, err)
		}
		if levels := s.FilesByLevel(); len(levels) != 1 || levels[o.Level] < 2 {
			t.Errorf("%+v: files by level: %v", o, levels)
		}
	}
}
