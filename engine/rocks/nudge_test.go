package rocks_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/testenv"
)

// The store switches to the bulk_load scenario during a compaction. When that ends, RocksDB
// restores the options that it began with, and has far more level 0 files than they allow.
func TestTuneDuringCompaction(t *testing.T) {
	sh := holdableShared(t)
	s := mustOpen(t, t.TempDir(), rocks.Options{Shared: sh, L0Compact: 3, L0Slowdown: 4, L0Stop: 5, WriteBufferBytes: 128 << 20})
	defer s.Close()
	random := rand.NewChaCha8([32]byte{4})
	for range 200 {
		if err := putRandom(s, random, 1<<40, 100<<10); err != nil {
			t.Fatal(err)
		}
	}
	flushesAll(t, s)
	release := sh.Hold(rocks.HoldCompactions)
	defer release()
	compacted := make(chan error)
	go func() { compacted <- s.Compact(engine.CompactOptions{}) }()
	testenv.Eventually(t, "compaction", sh.Held)
	if err := s.SetUsageScenario(rocks.ScenarioBulkLoad); err != nil {
		t.Fatal(err)
	}
	for range 8 {
		if err := putRandom(s, random, 1<<40, 1<<10); err != nil {
			t.Fatal(err)
		}
		flushesAll(t, s)
	}
	release()
	if err := <-compacted; err != nil {
		t.Fatal(err)
	}
	written := make(chan error)
	go func() { written <- putRandom(s, random, 1<<40, 1<<10) }()
	select {
	case err := <-written:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(time.Minute):
		t.Error("writes are stopped, and nothing is done about it")
	}
}
