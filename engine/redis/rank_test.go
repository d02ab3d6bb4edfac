package redis

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"pegasus/engine/redis/keystore"
)

// checkRanks compares the commands that use the index with the model, and returns the most records
// that one of them has visited.
func (m *model) checkRanks(k *modelKey) (cost int) {
	all := k.ordered()
	expect := func(want string, words ...any) {
		m.expect(fmt.Sprint(words...), m.command(words...), want)
		cost = max(cost, m.cost())
	}
	for range min(len(all), 12) {
		i := m.r.IntN(len(all))
		j := i + m.r.IntN(len(all)-i)
		expect(fmt.Sprint(":", i), "zrank", "z", all[i])
		expect(fmt.Sprint(":", len(all)-1-i), "zrevrank", "z", all[i])
		expect(all[i], "zrange", "z", i, i)
		expect(all[len(all)-1-i], "zrevrange", "z", i, i)
		low, high := k.values[all[i]], k.values[all[j]]
		for ; i > 0 && k.values[all[i-1]] == low; i-- {
		}
		for ; j < len(all)-1 && k.values[all[j+1]] == high; j++ {
		}
		expect(fmt.Sprint(":", j-i+1), "zcount", "z", low, high)
		expect(all[j], "zrangebyscore", "z", low, high, "limit", j-i, 1)
		expect(all[i], "zrevrangebyscore", "z", high, low, "limit", j-i, 1)
		m.expect("beyond the range", m.command("zrangebyscore", "z", low, high, "limit", j-i+1, 1))
	}
	return cost
}

func TestRankIndex(t *testing.T) {
	for seed := range (*modelSeeds + 1) / 2 {
		m := &model{bench: newClockedBench(t), r: rand.New(rand.NewPCG(seed, 52)), keys: map[string]*modelKey{}}
		k := m.create("z", keystore.KindSorted)
		m.plant("z", keystore.KindSorted, 14_000, 0)
		k.add(0, 14_000, 0)
		for round := range 24 {
			all := k.ordered()
			from, n := m.r.IntN(20_000), []int{1, 100, 3000}[m.r.IntN(3)]
			if round < 12 || len(all) == 0 {
				offset := m.r.IntN(5000) - []int{0, from}[round%2]
				m.add("z", keystore.KindSorted, from, from+n, offset)
				k.add(from, from+n, offset)
			} else {
				from, n = m.r.IntN(len(all)-len(all)/4), len(all)/4
				m.command("zremrangebyrank", "z", from, from+n-1)
				for _, name := range all[from : from+n] {
					delete(k.values, name)
				}
			}
			m.reap(2)
			if round%4 == 3 {
				m.reapAll()
			}
			if cost := m.checkRanks(k); round%4 == 3 && len(k.values) > wantLargeCount && cost > 8*wantMinFanout {
				t.Fatalf("round %d: a command visits %d of %d members", round, cost, len(k.values))
			}
		}
		m.command("zpopmin", "z", 20_000)
		m.advance(1000 * (wantQueueMemory + 1))
		if left := m.liveRecords(); len(left) > 0 {
			t.Errorf("%d records are left, such as %q", len(left), left[0].raw)
		}
	}
}

func TestRankIndexWithLongEqualMembers(t *testing.T) {
	b := newClockedBench(t)
	member := func(i int) string { return strings.Repeat("x", wantMaxRankBound) + element(i) }
	words := []any{"zadd", "z"}
	for i := range wantRankedCount + 1 {
		words = append(words, 0, member(i))
	}
	b.command(words...)
	b.reapAll()
	b.script("zrank z " + member(1000) + " => :1000")
}

func TestInconsistentRankIndexIsRebuilt(t *testing.T) {
	b := newClockedBench(t)
	b.add("z", keystore.KindSorted, 0, 5000, 0)
	b.nativePut("z", 0, "\x00rc\x01", "\x01")
	b.script("zrank z " + element(100) + " => :100\nzadd z -1 first => :1\nreap\nzrank z " + element(4000) + " => :4001")
	if b.cost() > 2*wantMinFanout {
		t.Errorf("zrank visits %d members", b.cost())
	}
}

func TestLexicographicCountOfALargeSet(t *testing.T) {
	b := newClockedBench(t)
	names, words := []string{"", "\x00", "\x00\x00", "\x00~", "\xff"}, []any{"zadd", "z"}
	for i := range 2 * wantRankedCount {
		names = append(names, element(i))
	}
	for _, name := range names {
		words = append(words, -7, name)
	}
	b.command(words...)
	b.reapAll()
	bounds := []string{"-", "+"}
	for _, name := range append(names[:6:6], element(700), element(700)+"x", element(1900)) {
		bounds = append(bounds, "["+name, "("+name)
	}
	for _, oneScore := range []bool{true, false} {
		for _, from := range bounds {
			for _, to := range bounds {
				want := fmt.Sprint(":", len(b.command("zrangebylex", "z", from, to)))
				if got := b.command("zlexcount", "z", from, to)[0]; got != want || oneScore && b.cost() > 8*wantMinFanout {
					t.Errorf("%q to %q: %s from %d records, want %s", from, to, got, b.cost(), want)
				}
			}
		}
		b.command("zadd", "z", 1, element(800))
	}
}
