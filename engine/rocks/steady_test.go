package rocks_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

var noSettings = engine.TableOptions{PartitionVersion: -1}

// slowRecords fill RocksDB's write buffer of 1 MiB several times, so a hold stops them midway.
const slowRecords = 4000

// startHeldCompaction returns a store whose compaction waits behind the first record, the
// function that lets it continue, and its result.
func startHeldCompaction(t *testing.T, o engine.TableOptions) (_ *rocks.Store, release func(), _ <-chan error) {
	t.Helper()
	dir := t.TempDir()
	s := mustOpen(t, dir, rocks.Options{NoAutoCompact: true, Compression: "none"})
	noise := rand.New(rand.NewPCG(1, 2))
	value := make([]byte, 1000)
	for i := range slowRecords {
		for k := range value {
			value[k] = byte(noise.Uint32())
		}
		putOne(t, s, proto.Decree(i+1), steadyKey(i), value)
	}
	if _, err := s.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	sh := holdableShared(t)
	sh.SetTime(time.Now().UnixMicro(), true)
	s = mustOpen(t, dir, rocks.Options{Shared: sh, NoAutoCompact: true, Compression: "none", Table: o})
	t.Cleanup(func() { s.Close() })
	if !s.Steady(false) {
		t.Error("no options were replaced")
	}
	release = sh.Hold(rocks.HoldCompactions)
	t.Cleanup(release)
	done := make(chan error, 1)
	go func() { done <- s.Compact(engine.CompactOptions{}) }()
	testenv.Eventually(t, "the compaction to write, with the settings that it has by then", sh.Held)
	return s, release, done
}

func TestRunningCompactionStopsApplyingRemovedSettings(t *testing.T) {
	rules := &engine.Rules{Operations: []engine.Operation{{Op: engine.RuleTTLFromNow, Value: 100_000, Rules: []engine.Rule{{Kind: engine.RuleTTL}}}}}
	for name, o := range map[string]engine.TableOptions{
		"default TTL": {DefaultTTL: 100_000, PartitionVersion: -1},
		"rule":        {Rules: rules, PartitionVersion: -1},
	} {
		t.Run(name, func(t *testing.T) {
			s, release, done := startHeldCompaction(t, o)
			s.SetTableOptions(noSettings)
			release()
			if err := <-done; err != nil {
				t.Fatal(err)
			}
			if first, last := expiryOf(t, s, 0), expiryOf(t, s, slowRecords-1); first == 0 || last != 0 {
				t.Errorf("the first record has expiry %d and the last %d; only the first should have one", first, last)
			}
		})
	}
}

// A compaction keeps the expiries that it gave before the default TTL was removed. The store is
// steady when they are visible.
func TestSteady(t *testing.T) {
	s, release, done := startHeldCompaction(t, engine.TableOptions{DefaultTTL: 100_000, PartitionVersion: -1})
	s.SetTableOptions(noSettings)
	if s.Steady(false) || s.Steady(true) {
		t.Fatal("steady while the compaction runs")
	}
	if expiryOf(t, s, 0) != 0 {
		t.Fatal("the output of a running compaction is visible")
	}
	release()
	testenv.Eventually(t, "the store to be steady", func() bool { return s.Steady(true) })
	if expiryOf(t, s, 0) == 0 {
		t.Fatal("steady before the compaction's output is visible")
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if !s.Steady(false) {
		t.Error("it is not steady any more")
	}
	s.SetTableOptions(noSettings)
	s.SetTableOptions(engine.TableOptions{PartitionVersion: 1})
	if !s.Steady(false) {
		t.Error("options under which compactions rewrite nothing leave nothing behind")
	}
	s.SetTableOptions(engine.TableOptions{PartitionVersion: 1, NoFillCache: true})
	if !s.Steady(false) {
		t.Error("the same options for compactions")
	}
	s.SetTableOptions(noSettings)
	if s.Steady(false) {
		t.Error("steady without a look")
	}
	// RocksDB may still look for something to compact.
	testenv.Eventually(t, "the store to be steady again", func() bool { return s.Steady(true) })
	if !s.Steady(false) {
		t.Error("steady is to be known from then on")
	}
}

func steadyKey(i int) []byte { return engine.AppendKey(nil, fmt.Appendf(nil, "h%04d", i), nil) }

func expiryOf(t *testing.T, s engine.Store, i int) uint32 {
	t.Helper()
	var b engine.GetBatch
	b.Add(steadyKey(i))
	s.MultiGet(&b, engine.TierAll)
	v, err := engine.ParseValue(engine.DataV1, b.Value(0))
	if err != nil {
		t.Fatal(err)
	}
	return v.Expire
}
