package redis

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

func (b *bench) problems(name string) (problems []string) {
	b.t.Helper()
	b.transact(name, func(tx *keystore.Tx) { problems = tx.Check([]byte(name)) })
	return problems
}

// repair repairs a key as the check job does, and returns the number of steps that changed it.
func (b *bench) repair(name string) (steps int) {
	b.t.Helper()
	for ; steps < 100; steps++ {
		switch got := b.command(keystore.KeyRepair, name)[0]; got {
		case ":0":
			return steps
		case ":1":
			return steps + 1
		}
	}
	b.t.Fatal("the repair does not end")
	return 0
}

// contradiction returns answers about a key that no Redis could give together. It uses only
// commands, so that it does not share the assumptions of Tx.Check.
func (b *bench) contradiction(name string) string {
	b.t.Helper()
	counts := func(command string, n int) bool { return b.command(command, name)[0] == fmt.Sprint(":", n) }
	switch kind := b.command("type", name)[0]; kind {
	case "+hash":
		if n := len(b.command("hkeys", name)); n == 0 || !counts("hlen", n) {
			return fmt.Sprint(n, " fields, HLEN ", b.command("hlen", name))
		}
	case "+set":
		if n := len(b.command("smembers", name)); n == 0 || !counts("scard", n) {
			return fmt.Sprint(n, " members, SCARD ", b.command("scard", name))
		}
	case "+list":
		all := b.command("lrange", name, 0, -1)
		if len(all) == 0 || !counts("llen", len(all)) || !slices.Equal(b.command("lindex", name, -1), all[len(all)-1:]) {
			return fmt.Sprint(len(all), " elements, LLEN ", b.command("llen", name))
		}
	case "+zset":
		all := b.command("zrange", name, "-inf", "+inf", "byscore", "withscores")
		n := len(all) / 2
		if n == 0 || !counts("zcard", n) || len(b.command("zrange", name, "-", "+", "bylex")) != n {
			return fmt.Sprint(n, " members, ZCARD ", b.command("zcard", name))
		}
		for i := 0; i < n; i += 1 + n/20 {
			if got := b.command("zrank", name, all[2*i], "withscore"); !slices.Equal(got, []string{fmt.Sprint(":", i), all[2*i+1]}) {
				return fmt.Sprint("ZRANK of member ", i, ": ", got)
			}
		}
	case "+stream":
		return b.streamContradiction(name)
	}
	return ""
}

var streamIDs = regexp.MustCompile(`^\d+-\d+$`)

func (b *bench) streamContradiction(name string) string {
	ids := func(lines []string) int {
		return len(slices.DeleteFunc(lines, func(l string) bool { return !streamIDs.MatchString(l) }))
	}
	n := ids(b.command("xrange", name, "-", "+"))
	if got := b.command("xlen", name)[0]; got != fmt.Sprint(":", n) {
		return fmt.Sprint(n, " entries, XLEN ", got)
	}
	for _, group := range []string{"earlier", "later"} {
		summary := b.command("xpending", name, group)
		if strings.HasPrefix(summary[0], "-NOGROUP") {
			continue
		}
		all, ofConsumers := ids(b.command("xpending", name, group, "-", "+", 1000000)), 0
		for _, consumer := range []string{"ann", "bob"} {
			ofConsumers += ids(b.command("xpending", name, group, "-", "+", 1000000, consumer))
		}
		if summary[0] != fmt.Sprint(":", all) || ofConsumers != all {
			return fmt.Sprint(all, " pending entries, ", ofConsumers, " of consumers, XPENDING ", summary)
		}
	}
	return ""
}

// requireWellFormed fails unless a key passes the check and commands agree on it.
func (b *bench) requireWellFormed(name, context string) {
	b.t.Helper()
	if problems, text := b.problems(name), b.contradiction(name); len(problems) > 0 || text != "" {
		b.t.Fatalf("%s: %s %v: problems %q, contradiction %q", context, name, b.command("type", name), problems, text)
	}
}

// requireNothingLeft deletes keys, and fails if a record outlasts the background work.
func (b *bench) requireNothingLeft(context string, names ...string) {
	b.t.Helper()
	for _, name := range names {
		if b.command("type", name)[0] == "+stream" { // by its nodes, which must count right
			b.command("xtrim", name, "maxlen", "~", 0, "limit", 0)
			if got := b.command("xlen", name)[0]; got != ":0" {
				b.t.Fatalf("%s: XLEN %s after trimming", context, got)
			}
		}
		b.command("del", name)
		b.command("del", name) // fields under a string
	}
	for range 4 {
		b.reapAll()
		b.advance(engine.TombstoneLife.Milliseconds() + 1000*wantQueueMemory)
	}
	if left := b.liveRecords(); len(left) > 0 {
		b.t.Fatalf("%s: %d records are left, such as %q", context, len(left), left[0].raw)
	}
}

var repairSeeds = flag.Uint64("repair-seeds", 120, "seeds of TestRepairOfMixedKeys")

// A copy record by record mixes two states of a key. The check finds every mixture that commands
// notice, and the repair leaves a key that works.
func TestRepairOfMixedKeys(t *testing.T) {
	damaged, seeds := 0, testenv.Rounds(*repairSeeds)
	for seed := range seeds {
		r := rand.New(rand.NewPCG(seed, 64))
		name := []string{"k", "{t}k"}[seed%2]
		source, b := newClockedBench(t), newClockedBench(t)
		kind := keystore.KindHash + keystore.Kind(seed%5)
		size := func() int { return []int{3, 20, 20, 300, 300, 1100, 4200}[r.IntN(7)] }
		source.fillKey(name, kind, size())
		if r.IntN(4) == 0 {
			kind = keystore.KindString + keystore.Kind(r.IntN(6))
		}
		b.fillKey(name, kind, size())
		for _, side := range []*bench{source, b} {
			for range r.IntN(4) {
				side.changeRandomly(r, name)
			}
			side.reapAll()
			side.requireWellFormed(name, fmt.Sprint("seed ", seed, " before"))
		}
		var batch engine.BatchBuilder
		every := 1 + r.IntN(3)
		for _, rec := range source.liveRecords() {
			if r.IntN(every) == 0 {
				b.env.Put(&batch, rec.raw, rec.User, rec.Expire)
			}
		}
		b.apply(&batch)

		problems, context := b.problems(name), fmt.Sprint("seed ", seed)
		if text := b.contradiction(name); text != "" && len(problems) == 0 {
			t.Fatalf("%s: the check misses: %s", context, text)
		}
		if steps := b.repair(name); (steps > 0) != (len(problems) > 0) {
			t.Fatalf("%s: %d steps for %q", context, steps, problems)
		}
		damaged += min(len(problems), 1)
		b.requireWellFormed(name, context)
		b.advance(3_700_000) // copied due entries
		b.reapAll()
		b.repair(name) // the background has ended, so all records are examined
		b.changeRandomly(r, name)
		b.requireWellFormed(name, context+" after a change")
		b.requireNothingLeft(context, name)
	}
	if damaged < 2*int(seeds)/3 {
		t.Errorf("only %d keys were damaged", damaged)
	}
}

// changeRandomly runs a command that suits the key's type, and returns its start.
func (b *bench) changeRandomly(r *rand.Rand, name string) string {
	b.t.Helper()
	e, n := element(r.IntN(30)), r.IntN(50)
	commands := map[string][][]any{
		"+none":   {{"set", name, n}, {"hset", name, e, n}, {"sadd", name, e}, {"zadd", name, n, e}, {"rpush", name, e}, {"xadd", name, "*", "f", n}},
		"+string": {{"append", name, n}},
		"+hash":   {{"hset", name, e, n}, {"hdel", name, e}, {"hpexpire", name, 1 + 100*n, "fields", 1, e}, {"hpersist", name, "fields", 1, e}},
		"+set":    {{"sadd", name, e, element(9000 + n)}, {"srem", name, e}, {"srem", name, e, element(0), element(1), element(2)}},
		"+zset":   {{"zadd", name, n, e}, {"zpopmin", name, 1 + n%3}, {"zincrby", name, 100 * n, e}, {"zremrangebyrank", name, 1, 10 * n}},
		"+list": {
			{"rpush", name, e, e}, {"lpush", name, e}, {"lpop", name}, {"rpop", name, 2}, {"ltrim", name, 1, n},
			{"linsert", name, "before", element(1), e},
		},
		"+stream": {
			{"xadd", name, "*", "f", n}, {"xadd", name, "maxlen", n, "*", "f", n}, {"xdel", name, n}, {"xack", name, "later", n, n + 1},
			{"xreadgroup", "group", "later", "ann", "count", 2, "streams", name, ">"}, {"xautoclaim", name, "earlier", "bob", 0, n, "count", 3},
			{"xgroup", "create", name, []string{"earlier", "later"}[n%2], 0}, {"xgroup", "destroy", name, "earlier"},
		},
	}[b.command("type", name)[0]]
	words := commands[r.IntN(len(commands))]
	if r.IntN(5) == 0 {
		words = [][]any{{"del", name}, {"pexpire", name, 1 + 100*n}, {"expire", name, 1000}, {"persist", name}}[r.IntN(4)]
	}
	b.command(words...)
	return fmt.Sprint(words)
}

func TestRepairKeepsTheElements(t *testing.T) {
	b := newClockedBench(t)
	b.script(`
zadd z 10 ann 20 bob => :2
rpush l a b c d e => :5
sadd s a b => :2`)
	b.nativePut("z", 0, "ann", "30")
	b.nativePut("s", 0, "c", "")
	var batch engine.BatchBuilder
	b.env.Remove(&batch, native("z", "\x00h"))
	b.env.Remove(&batch, native("l", "\x00l"+signed(1)))
	b.apply(&batch)

	report := shown(b.run(&proto.RedisRequest{Commands: resp.AppendCommand(nil, []byte(keystore.KeyCheck), nil, []byte("10"))}))
	for _, want := range []string{"*8 $0  :3 ", "a sorted set has no head", "counts 2 elements, and there are 3", "there are 4 elements from 0 to 4"} {
		if !strings.Contains(report, want) {
			t.Errorf("%q lacks %q", report, want)
		}
	}
	b.script(`
keyrepair z => :1
keyrepair l => :1
keyrepair s => :1
keyrepair s => :0
zrange z 0 -1 withscores => *4 $3 bob $2 20 $3 ann $2 30
lrange l 0 -1 => *4 $1 a $1 c $1 d $1 e
scard s => :3`)
}

func TestRepairOfALongListTakesSteps(t *testing.T) {
	const n = 50_000
	b := newClockedBench(t)
	b.env.Version = clusterversion.ListGaps - 1 // later the list keeps its gaps
	b.plant("k", keystore.KindList, n, 0)
	var batch engine.BatchBuilder
	var want []string
	for i := range n {
		if i%10_000 == 5000 {
			b.env.Remove(&batch, native("k", "\x00l"+signed(uint64(i))))
		} else {
			want = append(want, element(i))
		}
	}
	b.apply(&batch)
	if steps := b.repair("k"); steps < 2 || !slices.Equal(b.command("lrange", "k", 0, -1), want) {
		t.Errorf("%d steps, or the elements differ", steps)
	}
	b.requireWellFormed("k", "")
}

func TestCheckIgnoresNativeRecords(t *testing.T) {
	b := newClockedBench(t)
	pairs := []string{"", "value", "field", "value"}
	for n := range 256 {
		prefix := string([]byte{0, byte(n)})
		if n != 'h' && n != '{' {
			pairs = append(pairs, prefix, "a number", prefix+strings.Repeat("e", n), "")
		}
	}
	b.nativePut("k", 0, pairs...)
	before := len(b.liveRecords())
	if problems, steps := b.problems("k"), b.repair("k"); len(problems) > 0 || steps > 0 || len(b.liveRecords()) != before {
		t.Errorf("problems %q, %d steps", problems, steps)
	}
}
