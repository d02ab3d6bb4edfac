package redis

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// wipe runs a series of Wipe, and calls between after each step but the last.
func (b *bench) wipe(between func()) (steps int) {
	b.t.Helper()
	b.env.RedisHeads = true
	for cursor := ""; ; between() {
		reply := b.run(&proto.RedisRequest{Commands: resp.AppendCommand(nil, []byte(Wipe), []byte(cursor))})
		_, cursor, _ = strings.Cut(strings.TrimSuffix(reply, "\r\n"), "\r\n")
		if steps++; reply[0] != '$' || steps > 20 {
			b.t.Fatalf("step %d: %q", steps, reply)
		}
		if cursor == "" {
			return steps
		}
	}
}

func TestWipeDeletesWholeKeys(t *testing.T) {
	for _, tombstones := range []bool{false, true} {
		b := newClockedBench(t)
		b.env.Tombstones = tombstones
		var names []string
		for i := range 24 {
			name := fmt.Sprintf([]string{"k%d", "{tag}%d", "{k0}%d"}[i%3], i)
			b.add(name, collections[i%4], 0, 900+i%5/4*2000, 0)
			names = append(names, name)
		}
		b.script("xadd stream 1 f v => $3 1-0\nset string v px 5500 => +OK")
		b.nativePut("native", 0, "", "v", "f", "v", "\x00h", "104")
		b.nativePut("k9", 0, "\x00\x00", "under a large key")
		b.command(ScriptStore, ScriptsKey, ScriptLoad, "return 1")
		whole := map[string]string{}
		for _, name := range names {
			whole[name] = b.describe(name)
		}
		absent := b.describe("absent")
		if steps := b.wipe(func() {
			for _, name := range names {
				if got := b.describe(name); got != whole[name] && got != absent {
					t.Fatalf("%s is torn:\n%.300s", name, got)
				}
			}
		}); steps < 2 {
			t.Errorf("%d steps", steps)
		}
		for _, name := range names {
			b.script("exists " + name + " => :0")
		}
		b.script("reap")
		if left := b.liveRecords(); len(left) != 1 || string(left[0].User) != "return 1" {
			t.Errorf("tombstones %v: %d records are left instead of the script", tombstones, len(left))
		}
	}
}

func TestWipeEndsDespiteFasterWriters(t *testing.T) {
	b := newClockedBench(t)
	b.script("xadd stream 1 f v => $3 1-0\nexpire stream 100 => :1") // the due index is behind all keys
	n := 0
	write := func() {
		var batch engine.BatchBuilder
		for end := n + 12_000; n < end; n++ {
			b.env.Put(&batch, native(element(n), ""), nil, 0)
		}
		b.apply(&batch)
	}
	write()
	b.wipe(write)
	b.script("exists " + element(11_999) + " => :0")
}

func TestWipeChangesTheDigestOfAKeyThatCameAndWent(t *testing.T) {
	b := newClockedBench(t)
	before := b.do("watched k")
	b.do("set k v")
	b.wipe(func() {})
	if b.do("watched k") == before {
		t.Error("the digest is the same")
	}
}

func TestWipeLeavesAStagedKeyToItsWriter(t *testing.T) {
	b := newClockedBench(t)
	b.do("sadd k old")
	piece := keystore.Piece{Key: []byte("k"), Kind: keystore.KindSet, ID: 1, First: true, Items: []keystore.Item{{Value: []byte("a")}}}
	replies := []string{b.keywrite(piece)}
	b.wipe(func() {})
	b.script("exists k => :0")
	piece.First, piece.Last, piece.Number, piece.Items[0].Value = false, true, 1, []byte("b")
	if replies = append(replies, b.keywrite(piece)); !slices.Equal(replies, []string{":1", ":1"}) {
		t.Errorf("replies %q", replies)
	}
	b.script("smembers k => *2 $1 a $1 b")
}

// The FLUSHDB of earlier releases repeats Wipe until it replies with 0. In a duplicated table a
// deletion leaves a record.
func TestWipeEndsDespiteTombstones(t *testing.T) {
	b := newClockedBench(t)
	b.env.Tombstones = true
	b.script(`
		set k v => +OK
		wipe => :1
		wipe => :0
		exists k => :0`)
}

func TestWipeLeavesTheSlotsOfTransactionsAlone(t *testing.T) {
	b := newClockedBench(t)
	var batch engine.BatchBuilder
	batch.PutTransaction(1, []byte("an intent"), nil)
	b.apply(&batch)
	b.script("set k v => +OK")
	b.wipe(func() {})
	var slot engine.GetBatch
	slot.Add(engine.TransactionKey(1))
	b.store.MultiGet(&slot, engine.TierAll)
	if slot.Outcome(0) != engine.Found || string(engine.TransactionContent(slot.Value(0))) != "an intent" {
		t.Error("the slot is lost")
	}
}
