package redis

import (
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/redis/keystore"
)

// Package engine recognizes the records of keys without package keystore, so this test ties the
// two.
func TestCompactionsLeaveCollectionsAlone(t *testing.T) {
	deleteAll := &engine.Rules{Operations: []engine.Operation{{Op: engine.RuleDelete, Rules: []engine.Rule{{Kind: engine.RuleTTL}}}}}
	for _, o := range []engine.TableOptions{{DefaultTTL: 1, PartitionVersion: -1}, {Rules: deleteAll, PartitionVersion: -1}} {
		b := newClockedBench(t)
		b.store.Close()
		b.store = mem.New(mem.Options{Table: o, Now: func() uint32 { return b.env.NowEpoch }})
		for _, as := range append([]keystore.Kind{keystore.KindStream}, collections...) {
			b.fillKey(as.String(), as, 3)
			b.fillKey("{large}"+as.String(), as, wantLargeCount+1)
		}
		b.do("del {large}set")
		b.keywrite(keystore.Piece{Key: []byte("staged"), Kind: keystore.KindSet, First: true, Items: []keystore.Item{{Value: []byte("a")}}})
		b.command(ScriptStore, ScriptsKey, ScriptLoad, "return 1")
		before := len(b.liveRecords())
		b.script("set string v => +OK")
		if err := b.store.Compact(engine.CompactOptions{}); err != nil {
			t.Fatal(err)
		}
		b.script("wait 2000\nexists string => :0")
		if len(b.liveRecords()) != before {
			t.Errorf("%+v: %d of %d records are left", o, len(b.liveRecords()), before)
		}
	}
}

// A compaction of an earlier release gives the default TTL to all records without an expiry.
// The elements of an extended key must not get it, or they vanish before the head that counts them.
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
