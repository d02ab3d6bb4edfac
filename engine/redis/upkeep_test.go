package redis

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"pegasus/engine/redis/keystore"
)

// upkeepKeys creates keys of n elements. Two consumers take turns in the pending entries.
func upkeepKeys(n int) []string {
	lines := []string{"hset @h [e# v]", "rpush @l [e#]", "sadd @s [e#]", "sadd @s2 [e1#]", "zadd @z [# e#]", "zadd @lex [0 e#]", "[xadd @x # f v;]", "xgroup create @x g 0"}
	for i := range n / 500 {
		lines = append(lines, fmt.Sprintf("xreadgroup group g c%d count 500 streams @x >", i%2))
	}
	return lines
}

func TestUpkeepScansAndWritesLittle(t *testing.T) {
	t.Parallel()
	const n, few = 10_000, 20
	b := newClockedBench(t)
	for _, template := range upkeepKeys(n) {
		b.run(widen(template, n))
	}
	b.reapAll()
	for line, mostWrites := range map[string]int{
		"lpos @l absent": 0, "lrem @l 1 e5000": 2, "linsert @l after e5000 new": 2, "ltrim @l 4000 4001": few, "rpop @l 9000": few,
		"zremrangebyscore @z 0 9900": 200 + few, "zremrangebyrank @z 50 -51": 200 + few, "zremrangebylex @lex - (e99": 222 + few,
		"zremrangebyscore @z 0 4500": 9000 + few, "zpopmax @z 9900": 200 + few, "zmpop 1 @z min count N": few,
		"spop @s N": few, "spop @s 5000": 5000 + few, "sinterstore @to @s @s2": n, "sdiffstore @to @s @s2": n, "sunionstore @to @s @s2": 2 * n,
		"zinterstore @to 2 @z @s2": n, "zdiffstore @to 2 @z @s2": 2 * n,
		"rename @h @to": n + few, "rename @l @to": n + few, "rename @z @to": 2*n + few, "copy @s @to": n + few, "rename @x @to": 2*n + n/100 + few,
		"xpending @x g idle 99999 - + 10": 0, "xpending @x g idle 99999 - + 10 c1": 0, "xinfo stream @x full count 0": 0,
		"xgroup delconsumer @x g c0": n/2 + 2*few, "xgroup destroy @x g": n + few,
		"xtrim @x maxlen 10": 200 + few, "xtrim @x maxlen 10 delref": n + 200 + few, "xtrim @x maxlen 10 acked": 0,
	} {
		store := &countingStore{Reader: b.store}
		b.work.Store = store
		b.evaluateOnly(widen(line, n))
		mostLookups := 100
		if line[0] == 'x' { // a walk of pending entries follows links at first
			mostLookups = 3500
		}
		if b.work.Writes() > mostWrites || store.lookups > mostLookups || b.work.Visited() > 4*n {
			t.Errorf("%s: %d writes, %d lookups, %d rows", line, b.work.Writes(), store.lookups, b.work.Visited())
		}
	}
}

func TestClaimOfDescendingIDsIsLinear(t *testing.T) {
	const n = 1500
	b := newBench(t)
	fillStream(b, "s", 1, 2*n)
	b.do("xgroup create s g 0")
	b.do(fmt.Sprint("xreadgroup group g ann count ", n, " streams s >"))
	b.do("xreadgroup group g bob streams s >")
	words := []any{"xclaim", "s", "g", "ann", 0}
	for i := 2 * n; i > n; i-- {
		words = append(words, fmt.Sprint(i, "-1"))
	}
	if got := b.command(append(words, "justid")...); len(got) != n || b.work.Spent > 30*n {
		t.Errorf("%d entries claimed with %d units of work", len(got), b.work.Spent)
	}
	b.requireWellFormed("s", "")
}

func TestListSearchRetainsNothing(t *testing.T) {
	const n, size = 20_000, 800
	b := newBench(t)
	b.run(widen("rpush @l ["+strings.Repeat("j", size)+"#]", n))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	b.evaluateOnly(widen("lrem @l 0 "+strings.Repeat("j", size)+"10000", 1))
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > n*size*3/4 || b.work.Footprint() > 1000 {
		t.Errorf("%d bytes allocated, %d retained", allocated, b.work.Footprint())
	}
}

func TestRemovalOfMostMembersKeepsThoseOfAnotherCluster(t *testing.T) {
	all := newSites(t)
	all[0].add("k", keystore.KindSorted, 0, 4200, 0)
	all.settle()
	all[1].command("zadd", "k", 9999, "other")
	all.advance(1)
	all[0].command("zremrangebyscore", "k", 0, 4198)
	all.settle()
	all.requireEqual("", "k")
	if got := all[0].command("zrange", "k", 0, -1); !slices.Equal(got, []string{element(4199), "other"}) {
		t.Errorf("the members are %q", got)
	}
}

func TestBufferedWritesNeedMemory(t *testing.T) {
	b := newBench(t)
	b.run(widen("sadd @s [e#]", 5000))
	b.evaluateOnly(widen("copy @s @to", 1))
	if b.work.Footprint() < 5000*64 {
		t.Errorf("5,000 writes count as %d bytes", b.work.Footprint())
	}
}
