package redis

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// sampledSet stores a set and returns the rank of each member.
func sampledSet(b *bench, key string, size int, name func(i int) string) map[string]int {
	var members []string
	for i := range size {
		members = append(members, name(i))
	}
	slices.Sort(members)
	ranks, words := map[string]int{}, [][]byte{[]byte("sadd"), []byte(key)}
	for i, m := range slices.Compact(members) {
		ranks[m], words = i, append(words, []byte(m))
	}
	b.run(&proto.RedisRequest{HashKey: []byte(key), Commands: resp.AppendCommand(nil, words...)})
	return ranks
}

// bulks returns the strings of a reply, which must not contain line breaks.
func bulks(reply string) (all []string) {
	lines := strings.Split(reply, "\r\n")
	for i := 1; i < len(lines); i++ {
		if strings.HasPrefix(lines[i-1], "$") {
			all = append(all, lines[i])
			i++
		}
	}
	return all
}

func TestSamplesAreUniform(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for _, c := range []struct {
		key  string
		size int
		name func(i int) string
	}{
		{"small", 1000, func(i int) string { return fmt.Sprint("user:", i) }},
		{"decimal", 12_000, func(i int) string { return fmt.Sprint("user:", i+1) }},
		{"outliers", 10_000, func(i int) string {
			if i < 60 {
				return []string{"", "\x00", "\xff", "\xff\xff", string(rune('0' + i))}[min(i, 4)]
			}
			return fmt.Sprint("user:", i)
		}},
		{"skewed", 10_000, func(int) string {
			var name []byte
			for range 10 {
				name = append(name, 'a'+byte(min(r.ExpFloat64()*2, 25)))
			}
			return string(name)
		}},
	} {
		b := newBench(t)
		ranks := sampledSet(b, c.key, c.size, c.name)
		const draws, bins = 1500, 30
		var counts [bins]float64
		distinct, rows := map[string]bool{}, 0
		req := request(t, false, "srandmember "+c.key)
		for i := range draws {
			b.work.UseSeed(uint64(i + 1))
			b.work.Evaluate(req)
			name := bulks(string(b.work.Out.B))[0]
			counts[ranks[name]*bins/len(ranks)]++
			distinct[name] = true
			rows += b.work.Visited()
		}
		chiSquare := 0.0
		for _, n := range counts {
			chiSquare += (n - draws/bins) * (n - draws/bins) / (draws / bins)
		}
		expected := float64(len(ranks)) * (1 - math.Exp(-draws/float64(len(ranks))))
		t.Logf("%s: chi-square %.0f, %d distinct of %.0f expected, %d rows per draw", c.key, chiSquare, len(distinct), expected, rows/draws)
		if chiSquare > 60 || float64(len(distinct)) < 0.97*expected || rows/draws > 1000 { // 60: p = 0.0006
			t.Errorf("%s: biased or expensive; draws by rank: %v", c.key, counts)
		}
	}
}

func TestSampleCounts(t *testing.T) {
	b := newBench(t)
	ranks := sampledSet(b, "counts", 5000, func(i int) string { return fmt.Sprint(i) })
	for _, c := range []struct {
		line          string
		size, atLeast int // of the reply, and of its distinct members
	}{
		{"srandmember counts 0", 0, 0}, {"srandmember counts 5", 5, 5}, {"srandmember counts 4000", 4000, 4000},
		{"srandmember counts 9223372036854775807", 5000, 5000}, {"srandmember counts -10000", 10000, 4000},
		{"spop counts 10", 10, 10}, {"spop counts 9999", 4990, 4990}, {"srandmember counts -3", 0, 0},
	} {
		names := bulks(b.run(request(t, false, c.line)))
		known := !slices.ContainsFunc(names, func(name string) bool { _, ok := ranks[name]; return !ok })
		if distinct := len(slices.Compact(slices.Sorted(slices.Values(names)))); !known || len(names) != c.size || distinct < c.atLeast {
			t.Errorf("%s: %d members, %d distinct, all known: %v", c.line, len(names), distinct, known)
		}
	}
	b.do("hset h f v")
	b.do("zadd z 2.5 m")
	if got := b.do("hrandfield h -2 withvalues") + " " + b.do("zrandmember z 2 withscores"); got != "*4 $1 f $1 v $1 f $1 v *2 $1 m $3 2.5" {
		t.Error(got)
	}
}

// Draws that exceed the budget of the loop must not be replaced by cheaper ones.
func TestRepeatedEvaluationDrawsTheSame(t *testing.T) {
	b := newBench(t)
	sampledSet(b, "repeat", 2000, func(i int) string { return fmt.Sprint(i) })
	req, w := request(t, false, "srandmember repeat 3"), &b.work
	want := b.run(req)
	w.Repeat(w)
	w.Tier, w.Budget = engine.TierCache, 20
	w.Evaluate(req)
	if !w.Blocked {
		t.Fatal("the budget sufficed")
	}
	w.Repeat(w)
	if got := b.run(req); got != want {
		t.Errorf("%q, then %q", want, got)
	}
}
