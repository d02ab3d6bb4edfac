package redis

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
)

// advance moves the clock.
func (b *bench) advance(ms int64) {
	ms += int64(b.env.NowMillis)
	b.env.NowEpoch, b.env.NowMillis = b.env.NowEpoch+uint32(ms/1000), uint16(ms%1000)
	b.env.TimestampUS = max(b.env.TimestampUS, 1000*b.now())
}

func (b *bench) now() int64 { return unixMillis(b.env.NowEpoch) + int64(b.env.NowMillis) }

// newClockedBench returns a bench whose timestamps follow its clock.
func newClockedBench(t testing.TB) *bench {
	b := newBench(t)
	b.advance(0)
	return b
}

// reap runs at most a number of the steps that are due, as a new primary would, and returns how
// many it ran.
func (b *bench) reap(steps int) (n int) {
	b.t.Helper()
	due, err := keystore.FirstDue(b.store, &b.env, 0)
	if err != nil {
		b.t.Fatal(err)
	}
	for ; n < steps && due != 0 && due <= b.now(); n++ {
		var req proto.RedisRequest
		if err := req.DecodeArgs(ReapArgs(due)); err != nil {
			b.t.Fatal(err)
		}
		b.run(&req)
		due = b.work.NextDue()
	}
	return n
}

func (b *bench) reapAll() {
	b.t.Helper()
	if b.reap(100_000) == 100_000 {
		b.t.Fatal("the background work does not end")
	}
}

func element(i int) string { return "e" + strconv.Itoa(1e7+i) }

// command runs a command and returns the lines of its reply without the lengths.
func (b *bench) command(words ...any) (lines []string) {
	b.t.Helper()
	var all [][]byte
	for _, w := range words {
		all = append(all, fmt.Append(nil, w))
	}
	key := all[1]
	if cmd := Find(all[0]); cmd != nil {
		cmd.EachKey(all, func(i int) bool {
			key = all[i]
			return false
		})
	}
	reply := b.run(&proto.RedisRequest{HashKey: keystore.HashKey(key), Commands: resp.AppendCommand(nil, all...)})
	for line := range strings.SplitSeq(strings.TrimSuffix(reply, "\r\n"), "\r\n") {
		if !strings.HasPrefix(line, "$") && !strings.HasPrefix(line, "*") {
			lines = append(lines, line)
		}
	}
	return lines
}

// add adds the elements from one number up to another. Their values and scores are their numbers
// plus an offset.
func (b *bench) add(name string, as keystore.Kind, from, to, offset int) []string {
	b.t.Helper()
	words := []any{map[keystore.Kind]string{keystore.KindHash: "hset", keystore.KindSet: "sadd", keystore.KindSorted: "zadd", keystore.KindList: "rpush"}[as], name}
	for i := from; i < to; i++ {
		switch as {
		case keystore.KindHash:
			words = append(words, element(i), i+offset)
		case keystore.KindSorted:
			words = append(words, i+offset, element(i))
		default:
			words = append(words, element(i))
		}
	}
	return b.command(words...)
}

var collections = []keystore.Kind{keystore.KindHash, keystore.KindSet, keystore.KindSorted, keystore.KindList}

// modelKey is what a key should be.
type modelKey struct {
	kind      keystore.Kind
	deadline  int64
	values    map[string]int
	deadlines map[string]int64
	list      []string
}

func (m *modelKey) size() int { return len(m.values) + len(m.list) }

func (m *modelKey) add(from, to, offset int) {
	for i := from; i < to; i++ {
		if m.kind == keystore.KindList {
			m.list = append(m.list, element(i))
		} else {
			m.values[element(i)] = i + offset
			delete(m.deadlines, element(i))
		}
	}
}

// ordered returns the names in the order in which the key reports them.
func (m *modelKey) ordered() []string {
	names := slices.Sorted(maps.Keys(m.values))
	if m.kind == keystore.KindSorted {
		slices.SortStableFunc(names, func(a, b string) int { return m.values[a] - m.values[b] })
	}
	return append(names, m.list...)
}

// model applies random changes to a bench and to the keys that it should then have.
type model struct {
	*bench
	r    *rand.Rand
	keys map[string]*modelKey
	log  []string
	// stalled means that no background work runs until the end.
	stalled bool
}

var modelNames = []string{"t", "{t}a", "{t}b"}

func (m *model) note(format string, args ...any) { m.log = append(m.log, fmt.Sprintf(format, args...)) }

func (m *model) expect(what string, got []string, want ...string) {
	m.t.Helper()
	if !slices.Equal(got, want) {
		m.t.Fatalf("%s: got %d: %.200v\nwant %d: %.200v\nafter\n%s", what, len(got), fmt.Sprint(got), len(want), fmt.Sprint(want),
			strings.Join(m.log[max(0, len(m.log)-15):], "\n"))
	}
}

func (m *model) create(name string, as keystore.Kind) *modelKey {
	m.keys[name] = &modelKey{kind: as, values: map[string]int{}, deadlines: map[string]int64{}}
	return m.keys[name]
}

func (m *model) hasHead(name string) bool {
	_, exist := m.nativeGet(name, "\x00h")
	return exist
}

func (m *model) step(name string) {
	k, r := m.keys[name], m.r
	ttl := []int64{1, 40, 700, 1000, 2500, 20_001}[r.IntN(6)]
	switch op := r.IntN(24); {
	case m.stalled && (op < 3 || op == 7 && m.hasHead(name)):
	case op < 3:
		steps := []int{1, 2, 1000}[r.IntN(3)]
		m.note("reap %d", steps)
		m.reap(steps)
	case op < 6:
		m.note("wait %d", ttl)
		m.advance(ttl)
	case op == 6:
		m.note("set %s", name)
		m.command("set", name, "v", "px", ttl)
		m.create(name, keystore.KindString).deadline = m.now() + ttl
	case op == 7:
		as, expire := collections[r.IntN(4)], []uint32{0, m.env.NowEpoch + 30}[r.IntN(2)]
		m.note("plant %s %s %d", name, as.String(), expire)
		m.command("set", name, "v") // DEL leaves the record of a string that has expired in this second
		m.command("del", name)
		if !m.stalled {
			m.reapAll()
		}
		k = m.create(name, as)
		k.add(0, 4500, 0)
		if expire != 0 {
			k.deadline = unixMillis(expire)
		}
		m.plant(name, as, 4500, expire)
	case k == nil || op < 12 && k.kind != keystore.KindString:
		if k == nil {
			k = m.create(name, collections[r.IntN(4)])
		}
		from, n, offset := r.IntN(5000), []int{1, 3, 300, 1100}[r.IntN(4)], r.IntN(3000)
		m.note("add %s %s %d +%d", name, k.kind.String(), from, n)
		m.add(name, k.kind, from, from+n, offset)
		k.add(from, from+n, offset)
	case op < 14:
		m.note("del %s", name)
		m.expect("del", m.command("del", name), ":1")
		delete(m.keys, name)
	case op < 16:
		m.note("pexpire %s %d", name, ttl)
		m.expect("pexpire", m.command("pexpire", name, ttl), ":1")
		k.deadline = m.now() + ttl
	case op == 16:
		m.note("persist %s", name)
		m.command("persist", name)
		k.deadline = 0
	case op == 17:
		to := modelNames[r.IntN(3)]
		m.note("rename %s %s", name, to)
		m.expect("rename", m.command("rename", name, to), "+OK")
		delete(m.keys, name)
		m.keys[to] = k
	case k.kind != keystore.KindString:
		m.changeElements(name, k, op, ttl)
	}
}

func (m *model) changeElements(name string, k *modelKey, op int, ttl int64) {
	all := k.ordered()
	n := min([]int{1, 5, 400, 1500}[m.r.IntN(4)], len(all))
	at := []int{0, len(all) - n, m.r.IntN(len(all) - n + 1)}[m.r.IntN(3)]
	var some []any
	for _, e := range all[at : at+n] {
		some = append(some, e)
	}
	m.note("change %d of %s: %d +%d, ttl %d", op, name, at, n, ttl)
	switch {
	case k.kind == keystore.KindList && op < 21:
		i := slices.Index(k.list, all[at])
		m.command("linsert", name, "after", all[at], "inserted")
		m.command("lrem", name, 1, all[at])
		k.list = slices.Clone(k.list)
		k.list[i] = "inserted"
	case k.kind == keystore.KindList:
		m.command("ltrim", name, at, at+n-1)
		k.list = slices.Clone(k.list[at : at+n])
	case k.kind == keystore.KindHash && op < 21:
		m.command(append([]any{"hpexpire", name, ttl, "fields", n}, some...)...)
		for _, e := range all[at : at+n] {
			k.deadlines[e] = m.now() + ttl
		}
	case k.kind == keystore.KindHash && op == 21:
		m.command(append([]any{"hpersist", name, "fields", n}, some...)...)
		for _, e := range all[at : at+n] {
			delete(k.deadlines, e)
		}
	default:
		remove := map[keystore.Kind]string{keystore.KindHash: "hdel", keystore.KindSet: "srem", keystore.KindSorted: "zrem"}[k.kind]
		m.expect(remove, m.command(append([]any{remove, name}, some...)...), fmt.Sprint(":", n))
		for _, e := range all[at : at+n] {
			delete(k.values, e)
			delete(k.deadlines, e)
		}
	}
}

func (m *model) check(name string) {
	m.expect("problems of "+name, m.problems(name))
	k := m.keys[name]
	if k != nil {
		for e, at := range k.deadlines {
			if at <= m.now() {
				delete(k.values, e)
				delete(k.deadlines, e)
			}
		}
	}
	if k == nil || k.deadline != 0 && k.deadline <= m.now() || k.kind != keystore.KindString && k.size() == 0 {
		delete(m.keys, name)
		m.expect("type "+name, m.command("type", name), "+none")
		m.expect("hgetall "+name, m.command("hgetall", name))
		m.expect("llen "+name, m.command("llen", name), ":0")
		return
	}
	m.expect("type "+name, m.command("type", name), "+"+k.kind.String())
	deadline := k.deadline
	if deadline == 0 {
		deadline = -1
	}
	m.expect("pexpiretime "+name, m.command("pexpiretime", name), fmt.Sprint(":", deadline))
	all, size := k.ordered(), fmt.Sprint(":", k.size())
	switch k.kind {
	case keystore.KindHash:
		m.expect("hlen "+name, m.command("hlen", name), size)
		m.expect("hkeys "+name, m.command("hkeys", name), all...)
		e := all[m.r.IntN(len(all))]
		value, _ := m.nativeGet(name, e)
		m.expect("native get", []string{value}, strconv.Itoa(k.values[e]))
		m.expect("hget", m.command("hget", name, e), value)
		if deadline = k.deadlines[e]; deadline == 0 {
			deadline = -1
		}
		m.expect("hpexpiretime", m.command("hpexpiretime", name, "fields", 1, e), fmt.Sprint(":", deadline))
	case keystore.KindSet:
		m.expect("scard "+name, m.command("scard", name), size)
		m.expect("smembers "+name, m.command("smembers", name), all...)
	case keystore.KindSorted:
		m.expect("zcard "+name, m.command("zcard", name), size)
		m.expect("zrange "+name, m.command("zrange", name, 0, -1), all...)
		i := m.r.IntN(len(all))
		m.expect("zrank", m.command("zrank", name, all[i]), fmt.Sprint(":", i))
		m.expect("zrevrank", m.command("zrevrank", name, all[i]), fmt.Sprint(":", len(all)-1-i))
		m.expect("zrange by rank", m.command("zrange", name, i, i), all[i])
		m.expect("zrevrange by rank", m.command("zrevrange", name, i, i), all[len(all)-1-i])
	case keystore.KindList:
		m.expect("lrange "+name, m.command("lrange", name, 0, -1), all...)
	}
}

// Keys of all sizes and both formats behave like a model, however far the background work lags. In
// the end it leaves no record behind.
func TestLayoutModel(t *testing.T) {
	for seed := range testenv.Rounds(*modelSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := &model{bench: newClockedBench(t), r: rand.New(rand.NewPCG(seed, 49)), keys: map[string]*modelKey{}}
			m.env.Tombstones, m.stalled = seed%3 == 1, seed%2 == 1
			for range 150 {
				name := modelNames[m.r.IntN(2+m.r.IntN(2))]
				m.check(name) // also applies the expiries to the model
				m.step(name)
				m.check(name)
			}
			for _, name := range modelNames {
				m.check(name)
				m.command("del", name)
			}
			m.advance(1000 * (wantQueueMemory + 1))
			m.reapAll()
			if left := m.liveRecords(); len(left) > 0 {
				t.Errorf("%d records are left, such as %q", len(left), left[0].raw)
			}
		})
	}
}

var modelSeeds = flag.Uint64("layout.seeds", 2, "runs of TestLayoutModel")

// Every command answers the same for extended keys in a later generation as for plain ones.
func TestFormatsAgree(t *testing.T) {
	r := rand.New(rand.NewPCG(4, 9))
	plain, extended := newClockedBench(t), newClockedBench(t)
	names := []string{"t", "{t}a", "{t}b", "{t}c", "{t}g", "{t}h", "{t}names"}
	for i := range 4000 {
		name := names[i/100%len(names)]
		if i%100 == 0 {
			plain.command("del", name)
			extended.command("del", name)
			extended.add(name, collections[r.IntN(4)], 0, wantLargeCount+1, 0)
			extended.command("del", name)
		} else if r.IntN(40) == 0 {
			extended.reap(1)
		}
		line := fill(templates[r.IntN(len(templates))], r)
		if r.IntN(5) == 0 || strings.HasPrefix(line, "spop") {
			line = "del " + fill("K", r)
		}
		req := request(t, false, line)
		if got, want := extended.run(req), plain.run(req); got != want {
			t.Fatalf("%d, %s: got %q, want %q", i, line, got, want)
		}
	}
	if !slices.ContainsFunc(extended.liveRecords(), func(r nativeRecord) bool { return bytes.Contains(r.raw, []byte("\x00g")) }) {
		t.Error("no key was in a later generation")
	}
}
