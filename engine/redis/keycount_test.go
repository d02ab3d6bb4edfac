package redis

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"pegasus/engine/keycache"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/resp"
)

// readOnly runs a command as a REDIS_READ does.
func (b *bench) readOnly(words ...string) resp.Reply {
	b.work.ReadOnly = true
	defer func() { b.work.ReadOnly = false }()
	return b.onKey(words...)
}

// dbsize counts as the Redis port does, and returns the rows that it has read too.
func (b *bench) dbsize() (keys, rows int) {
	for from, more := "", true; more; more = from != "" {
		reply := b.readOnly(keystore.KeyCount, from)
		from, keys, rows = string(reply.At(0).Text), keys+int(reply.At(1).Int()), rows+b.work.Visited()
	}
	return keys, rows
}

func (b *bench) estimate() (keys, rows int) { return b.estimateOf(1) }

func (b *bench) estimateOf(partitions int) (keys, rows int) {
	return int(b.readOnly(keystore.KeyEstimate, fmt.Sprint(partitions)).At(1).Int()), b.work.Visited()
}

func TestKeyCountIsExactAndFreeWhileUnchanged(t *testing.T) {
	for name, l := range layouts {
		b := newLayoutBench(t, l)
		want := len(b.mixedKeys(rand.New(rand.NewPCG(2, 2)), 200)) + 21_000
		b.fillKeys(21_000, func(i int) string { return "{a}" + userKey(i) })
		for _, step := range []struct {
			change func()
			keys   int
			free   bool
		}{
			{func() {}, want, false},
			{func() { b.advance(3_600_000); b.onKey("get", "x") }, want, true},
			{func() { b.onKey("set", "x", "v") }, want + 1, false},
			{func() { b.env.KeyCache.Changed(nil, false) }, want + 1, false}, // a write off the loop
			{func() { b.onKey("del", "x") }, want, false},
			{func() {}, want, true},
		} {
			step.change()
			if keys, rows := b.dbsize(); keys != step.keys || (rows == 0) != step.free {
				t.Errorf("layout %s: %d keys for %d rows; want %d, free: %v", name, keys, rows, step.keys, step.free)
			}
		}
	}
}

func TestCachedKeyCountEndsWithAnExpiry(t *testing.T) {
	var pairs, fields string
	for i := range 300 { // so many that the count in the head is trusted
		pairs, fields = pairs+" "+element(i)+" v", fields+" "+element(i)
	}
	for _, lines := range []string{
		"set k v px 5500",
		"sadd k a;pexpire k 5500",
		"xadd k * f v;pexpire k 5500",
		"hset k f v;hpexpire k 5500 fields 1 f",
		"hset k" + pairs + ";hpexpire k 5500 fields 300" + fields,
	} {
		b := newClockedBench(t)
		for line := range strings.SplitSeq(lines, ";") {
			b.do(line)
		}
		for _, step := range []struct {
			wait int64
			keys int
		}{{0, 1}, {4000, 1}, {1499, 1}, {1, 0}, {5000, 0}} {
			b.advance(step.wait)
			keys, _ := b.dbsize()
			if estimated, _ := b.estimate(); keys != step.keys || estimated != step.keys {
				t.Errorf("%.30s: %d and %d keys after another %d ms", lines, keys, estimated, step.wait)
			}
		}
	}
}

func TestCachedKeyCountEndsWithASplit(t *testing.T) {
	b := newClockedBench(t)
	b.fillKeys(1000, userKey)
	b.dbsize()
	b.estimate()
	b.env.PartitionVersion = 1
	names, _ := b.scanKeys(100, "*")
	keys, _ := b.dbsize()
	if estimated, _ := b.estimate(); keys != len(names) || estimated != keys || keys == 1000 {
		t.Errorf("%d and %d keys, of %d", keys, estimated, len(names))
	}
}

// The table has so many partitions that one request counts only a part of these keys.
func TestKeyEstimateIsCloseAndBecomesExact(t *testing.T) {
	const keys = 60_000
	r := rand.New(rand.NewPCG(3, 3))
	for _, c := range []struct {
		layout  string
		regular bool
		name    func(i int) string
	}{
		{"none", true, userKey},
		{"single", true, func(int) string { return fmt.Sprintf("session:%016x", r.Uint64()) }},
		{"none", false, func(i int) string { return fmt.Sprintf("{shop%d}:item:%d", int(r.ExpFloat64()*30), i) }},
	} {
		b := newLayoutBench(t, layouts[c.layout])
		b.fillKeys(keys, c.name)
		b.work.UseSeed(1)
		got, rows := b.estimateOf(1000)
		if c.regular && (got < keys*4/5 || got > keys*6/5) || rows > keys/2 {
			t.Errorf("%s: %d keys for %d rows", c.name(0), got, rows)
		}
		for calls := 0; rows > 0 && calls < 10; calls++ {
			b.advance(3_600_000)
			got, rows = b.estimateOf(1000)
		}
		if got != keys || rows > 0 {
			t.Errorf("%s: in the end %d keys for %d rows", c.name(0), got, rows)
		}
	}
}

func TestKeyEstimateIsRenewedAfterManyWrites(t *testing.T) {
	b := newClockedBench(t)
	stored := 0
	for _, step := range []struct {
		added, wait, keys int
		free              bool
	}{
		{100, 0, 100, false}, {0, 0, 100, true}, {1, 0, 101, false}, // exact
		{2899, 0, 3000, false}, {500, 60_000, 3000, true}, {1, 0, 3501, false},
	} {
		b.fillKeys(step.added, func(i int) string { return userKey(stored + i) })
		stored += step.added
		b.advance(int64(step.wait))
		if keys, rows := b.estimate(); keys != step.keys || (rows == 0) != step.free {
			t.Errorf("%+v: %d keys for %d rows", step, keys, rows)
		}
	}
	b.fillKeys(1000, userKey)
	b.advance(1000)
	b.env.KeyCache.BeginRenewal(keycache.Reading{Now: b.now()})
	if keys, rows := b.estimate(); keys != stored || rows > 0 {
		t.Errorf("during a renewal: %d keys for %d rows", keys, rows)
	}
}
