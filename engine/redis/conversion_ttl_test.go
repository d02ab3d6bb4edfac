package redis

import (
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
)

// A compaction gives the table's default TTL to records without an expiry. The elements of an
// extended key must not get it, or they vanish before the head that counts them.
func TestExtendedKeyOutlastsTheDefaultTTL(t *testing.T) {
	const size = wantLargeCount + 1
	for _, as := range collections {
		b := newClockedBench(t)
		b.store.Close()
		b.store = mem.New(mem.Options{Now: func() uint32 { return b.env.NowEpoch }})
		b.plant("k", as, size, 0)
		b.env.DefaultTTL = 100
		b.store.SetTableOptions(engine.TableOptions{DefaultTTL: b.env.DefaultTTL, PartitionVersion: -1})
		b.script("expire k 1000 => :1\nreap")
		before := len(b.liveRecords())
		if err := b.store.Compact(engine.CompactOptions{}); err != nil {
			t.Fatal(err)
		}
		b.script("wait 200000\nttl k => :800")
		if left := len(b.liveRecords()); left != before || left < size {
			t.Errorf("%s: %d of %d records are left", as.String(), left, before)
		}
	}
}
