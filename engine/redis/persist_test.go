package redis

import (
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
)

// Only the secondary has compacted before the default TTL is removed.
func TestPersistAfterRemovalOfDefaultTTL(t *testing.T) {
	for _, persist := range []string{"persist k => :0", "getex k persist => $1 v"} {
		primary, secondary := newClockedBench(t), newClockedBench(t)
		secondary.store.Close()
		secondary.store = mem.New(mem.Options{
			Table: engine.TableOptions{DefaultTTL: 100, PartitionVersion: -1}, Now: func() uint32 { return secondary.env.NowEpoch },
		})
		written := 0
		primary.logged = func(batch *engine.BatchBuilder) {
			written += int(batch.Count())
			secondary.apply(batch)
		}
		expectWrites := func(when string, want int) {
			t.Helper()
			written = 0
			primary.script(persist)
			if written != want {
				t.Errorf("%s, %s: %d records written, want %d", persist, when, written, want)
			}
		}
		primary.script("set k v => +OK")
		expectWrites("without an earlier default TTL", 0)
		if err := secondary.store.Compact(engine.CompactOptions{}); err != nil {
			t.Fatal(err)
		}
		if ttl := secondary.do("ttl k"); ttl == ":-1" {
			t.Fatal("the compaction gave no expiry")
		}
		primary.env.FilteredUntilUS = primary.env.TimestampUS - 1
		expectWrites("after the removal", 1)
		expectWrites("repeated", 0)
		secondary.script("wait 200000\nttl k => :-1\nget k => $1 v")
	}
}
