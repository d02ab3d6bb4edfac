package filterpass

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/request/readlane"
)

// group is a partition of three replicas on a virtual clock. Writes are committed at once.
type group struct {
	t         *testing.T
	env       rrdb.Env
	now       time.Duration // since 1970
	members   []*member
	primary   *member
	decree    proto.Decree
	requested int64
	timers    []timer
	pace      Pace

	deliver     func() int // how often a step is executed; nil: once
	steps, jobs int
	largest     int // bytes of the largest mutation with several records of a step
}

type timer struct {
	at time.Duration
	fn func()
}

type member struct {
	*group
	store *mem.Store
	pass  Pass
	reign int
}

func newGroup(t *testing.T) *group {
	g := &group{t: t, now: 1_800_000_000 * time.Second}
	g.env = rrdb.Env{PartitionVersion: -1, DataVersion: engine.DataV1, Version: clusterversion.Latest}
	for range 3 {
		m := &member{group: g, store: mem.New(mem.Options{Now: func() uint32 { return g.FreshEnv().NowEpoch }})}
		m.pass = Pass{Loop: g, Replica: m, Pace: &g.pace, Ended: func() {}}
		g.members = append(g.members, m)
	}
	g.primary = g.members[0]
	return g
}

func (g *group) Recent() int64                    { return int64(g.now) }
func (g *group) After(d time.Duration, fn func()) { g.timers = append(g.timers, timer{g.now + d, fn}) }

// Read lets time pass between the reading and its result.
func (g *group) Read(j readlane.Job) {
	g.jobs++
	j.Run(0)
	g.After(time.Millisecond, func() { j.Finish() })
}

func (g *group) FreshEnv() *rrdb.Env {
	g.env.NowEpoch, g.env.NowMillis = engine.EpochSeconds(g.now.Microseconds()), uint16(g.now.Milliseconds()%1000)
	g.env.TimestampUS = max(g.env.TimestampUS+1, g.now.Microseconds())
	return &g.env
}

func (m *member) TakesFilterSteps() bool { return m == m.primary }
func (m *member) Reign() int             { return m.reign }
func (m *member) Current() engine.Store  { return m.store }
func (m *member) Hold()                  {}
func (m *member) Release()               {}

func (m *member) Filter(args []byte, _ [][]byte) {
	var req proto.RedisRequest
	if err := req.DecodeArgs(args); err != nil {
		m.t.Fatal(err)
	}
	times := 1
	m.steps++
	if m.deliver != nil {
		times = m.deliver()
	}
	for range times {
		if _, batch := m.evaluate(&req); batch.Count() > 3 {
			m.largest = max(m.largest, batch.Len())
		}
	}
}

func (g *group) evaluate(req *proto.RedisRequest) (reply string, batch engine.BatchBuilder) {
	var w redis.Work
	w.Env, w.Store, w.Tier = g.FreshEnv(), g.primary.store, engine.TierAll
	w.Evaluate(req)
	if w.Err != nil {
		g.t.Fatal(w.Err)
	}
	w.Flush(&batch)
	g.commit(&batch)
	return strings.Join(strings.Fields(string(w.Out.B)), " "), batch
}

func (g *group) commit(b *engine.BatchBuilder) {
	g.decree++
	for _, m := range g.members {
		if err := m.store.Apply(g.decree, b.Bytes()); err != nil {
			g.t.Fatal(err)
		}
	}
}

// script runs lines of the form "COMMAND => REPLY".
func (g *group) script(text string) {
	g.t.Helper()
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		command, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		words, _ := resp.Split(nil, []byte(command))
		req := &proto.RedisRequest{HashKey: keystore.HashKey(words[1]), Commands: resp.AppendCommand(nil, words...)}
		if got, _ := g.evaluate(req); got != want {
			g.t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}

func rawKey(hash, sort string) string {
	return string(engine.AppendKey(nil, []byte(hash), []byte(sort)))
}

// put writes a native record.
func (g *group) put(key string, size int, expire uint32) {
	var b engine.BatchBuilder
	g.FreshEnv().Put(&b, []byte(key), make([]byte, size), expire)
	g.commit(&b)
}

// run advances the time, with a Tick now and then every second.
func (g *group) run(d time.Duration) {
	for end, tick := g.now+d, g.now; g.now < end; g.now += time.Millisecond {
		if g.now == tick {
			for _, m := range g.members {
				m.pass.Tick(&g.env, g.now.Milliseconds(), g.requested)
			}
			tick += time.Second
		}
		for i := 0; i < len(g.timers); i++ {
			if t := g.timers[i]; t.at <= g.now {
				g.timers = append(g.timers[:i], g.timers[i+1:]...)
				t.fn()
				i--
			}
		}
	}
}

// compactManually requests a compaction, and waits for its pass.
func (g *group) compactManually() {
	g.t.Helper()
	g.requested = g.now.Milliseconds()
	g.run(time.Second)
	if g.primary.pass.Unserved(g.requested) {
		g.t.Fatal("the pass does not end")
	}
}

func (g *group) failOver(to int) {
	g.primary.reign++
	g.primary = g.members[to]
}

// records returns the headers of the live records, on which all replicas must agree.
func (g *group) records() map[string][2]uint64 {
	g.t.Helper()
	var agreed map[string][2]uint64
	for _, m := range g.members {
		all := map[string][2]uint64{}
		it, _ := m.store.NewIterator(engine.IterOptions{Lower: []byte{0, 0}, Tier: engine.TierAll})
		var rows engine.Rows
		_, _, _ = it.Next(&rows, engine.SliceLimit{MaxRows: 1 << 20, KeysOnly: true})
		for row := rows.Cursor(); row.Next(); {
			if v, _ := engine.ParseValue(engine.DataV1, row.Value); !engine.Expired(v.Expire, g.FreshEnv().NowEpoch) {
				all[string(row.Key)] = [2]uint64{uint64(v.Expire), v.Timetag}
			}
		}
		it.Close()
		if agreed != nil && !maps.Equal(all, agreed) {
			g.t.Fatal("the replicas differ")
		}
		agreed = all
	}
	return agreed
}

func prefixRule(op engine.RuleOp, value uint32, prefix string) engine.Operation {
	return engine.Operation{Op: op, Value: value, Rules: []engine.Rule{
		{Kind: engine.RuleHashKey, Match: engine.MatchPrefix, Pattern: []byte(prefix)},
	}}
}

func TestManualCompactionGivesOlderRecordsTheDefaultTTL(t *testing.T) {
	g := newGroup(t)
	g.put(rawKey("native", "f"), 1, 0)
	g.script(`
		set old v => +OK
		set dated v ex 5000 => +OK
		sadd set a b => :2`)
	g.compactManually() // this request precedes the setting
	g.env.DefaultTTL = 100
	g.run(3 * time.Second)
	g.script("ttl old => :-1")
	if g.steps != 0 {
		t.Errorf("%d steps without a request", g.steps)
	}

	before := g.records()
	g.compactManually()
	g.script(`
		ttl old => :99
		ttl dated => :4995
		httl native fields 1 f => *1 :99
		ttl set => :-1`)
	for key, header := range g.records() {
		if header[1] != before[key][1] {
			t.Errorf("the timetag of %q has changed", key)
		}
	}

	g.run(100 * time.Second)
	steps := g.steps
	for i := range g.members {
		g.failOver(i)
		g.run(2 * time.Second)
		g.script("exists old => :0\nexists native => :0\nsmembers set => *2 $1 a $1 b")
	}
	if g.steps != steps {
		t.Error("a new primary has repeated the pass")
	}
}

func TestPersistOutlastsPasses(t *testing.T) {
	for name, configure := range map[string]func(*rrdb.Env){
		"default TTL": func(env *rrdb.Env) { env.DefaultTTL = 10 },
		"rules": func(env *rrdb.Env) {
			withoutTTL := []engine.Rule{{Kind: engine.RuleTTL}}
			env.Rules = &engine.Rules{Operations: []engine.Operation{
				{Op: engine.RuleTTLFromNow, Value: 10, Rules: withoutTTL}, prefixRule(engine.RuleTTLFromExpiry, 1, "s"),
			}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := newGroup(t)
			for _, hash := range []string{"n1", "n2", "n3", "n4"} {
				g.put(rawKey(hash, "f"), 1, 0)
			}
			g.script("set s1 1 => +OK\nset s2 1 => +OK\nset control 1 => +OK")
			configure(&g.env)
			g.put(rawKey("n4", "f"), 1, g.FreshEnv().NowEpoch+10)
			g.script(`
				persist s1 => :0
				getex s2 persist => $1 1
				set s3 1 ex 10 => +OK
				persist s3 => :1
				incr s3 => :2
				set s3 3 keepttl => +OK
				rename s3 {s3}renamed => +OK
				set s4 1 px 1500 => +OK
				getex s4 persist => $1 1
				copy s4 {s4}copy => :1
				setbit s5 100000 1 => :0
				expire s5 10 => :1
				persist s5 => :1
				set s5 short keepttl => +OK
				persist n1 => :0
				hpersist n2 fields 1 f => *1 :-1
				hgetex n3 persist fields 1 f => *1 $1 ` + "\x00" + `
				hpersist n4 fields 1 f => *1 :1`)
			for _, create := range []string{"hset h f v => :1", "sadd e m => :1", "zadd z 1 m => :1", "rpush l e => :1", "xadd x 1 f v => $3 1-0"} {
				g.script(fmt.Sprintf("%s\nexpire %s 10 => :1\npersist %[2]s => :1", create, strings.Fields(create)[1]))
			}
			before := g.records()
			g.compactManually()
			g.run(20 * time.Second)
			g.script("exists control => :0")
			for name := range strings.FieldsSeq("s1 s2 {s3}renamed s4 {s4}copy s5 n1 n2 n3 n4 h e z l x") {
				g.script("ttl " + name + " => :-1")
			}
			delete(before, rawKey("control", ""))
			if !maps.Equal(g.records(), before) {
				t.Error("other records have changed")
			}
		})
	}
}

func TestRuleDeletesPersistentStringsButNoCollections(t *testing.T) {
	g := newGroup(t)
	g.env.Rules = &engine.Rules{Operations: []engine.Operation{prefixRule(engine.RuleDelete, 0, "old")}}
	g.script(`
		set old1 v px 100500 => +OK
		set old2 v => +OK
		persist old2 => :0
		rpush old3 a b => :2
		set new v => +OK`)
	g.compactManually()
	g.script("exists old1 => :0\nexists old2 => :0\nlrange old3 0 -1 => *2 $1 a $1 b\nexists new => :1")
}

// A rule that adds to the TTL shows whether each record is filtered exactly once.
func TestPassFiltersEachRecordOnceDespiteFaults(t *testing.T) {
	r := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	g := newGroup(t)
	expire := g.FreshEnv().NowEpoch + 100_000
	for i := range 3 * sliceRows {
		g.put(rawKey([]string{"a", "b", "c"}[i/sliceRows], fmt.Sprint(i)), 10, expire)
	}
	for i, size := range []int{stepBytes / 2, stepBytes / 2, 3 * stepBytes, 1} {
		g.put(rawKey("a", fmt.Sprint("large", i)), size, expire)
	}
	g.env.Rules = &engine.Rules{Operations: []engine.Operation{
		prefixRule(engine.RuleTTLFromExpiry, 7, "a"), prefixRule(engine.RuleTTLFromExpiry, 7, "c"),
	}}
	g.deliver = func() int { return r.IntN(3) }
	g.requested = g.now.Milliseconds()
	for end := g.now + time.Hour; g.primary.pass.Unserved(g.requested); {
		g.run(time.Duration(1+r.IntN(40)) * time.Millisecond)
		if r.IntN(8) == 0 {
			g.failOver(r.IntN(3))
		}
		if g.now > end {
			t.Fatal("the pass does not end")
		}
	}
	if err := g.members[1].store.Compact(engine.CompactOptions{}); err != nil {
		t.Fatal(err)
	}
	all := g.records()
	for key, header := range all {
		if added := uint32(header[0]) - expire; added != map[byte]uint32{'a': 7, 'b': 0, 'c': 7}[key[2]] {
			t.Fatalf("%q has gained %d seconds", key, added)
		}
	}
	if len(all) != 3*sliceRows+4 || g.largest > stepBytes+stepKeys*8 {
		t.Errorf("%d records, and a step of %d bytes", len(all), g.largest)
	}
}

func TestLostStepIsSubmittedAgain(t *testing.T) {
	g := newGroup(t)
	g.script("set k v => +OK")
	g.env.DefaultTTL, g.requested = 100, g.now.Milliseconds()
	g.deliver = func() int { return min(g.steps-1, 1) }
	g.run(resubmitAfter - time.Second)
	if g.steps != 1 || g.jobs > 30 || !g.primary.pass.Unserved(g.requested) {
		t.Errorf("%d steps and %d jobs while the first step is missing", g.steps, g.jobs)
	}
	g.run(3 * time.Second)
	if g.steps != 2 || g.primary.pass.Unserved(g.requested) {
		t.Errorf("the pass has not ended after %d steps", g.steps)
	}
}

func TestStepRespectsAWriteAfterItsSliceWasRead(t *testing.T) {
	g := newGroup(t)
	g.put(rawKey("native", "f"), 1, 0)
	g.script("set kept v => +OK\nset deleted v => +OK\nset replaced v => +OK")
	g.env.DefaultTTL = 100
	g.deliver = func() int {
		g.script("persist kept => :0\ndel deleted => :1\nset replaced new ex 500 => +OK\npersist native => :0")
		return 1
	}
	g.compactManually()
	g.script("ttl kept => :-1\nexists deleted => :0\nget replaced => $3 new\nttl replaced => :500\nhttl native fields 1 f => *1 :-1")
}

func TestPassRunsEveryPeriodWithoutARequest(t *testing.T) {
	g := newGroup(t)
	g.script("set k v => +OK")
	g.env.DefaultTTL = 100
	g.run(time.Second)
	g.now = time.Duration(periodStart(g.now.Milliseconds(), g.env.GPID))*time.Millisecond + period - time.Second
	g.run(time.Second)
	g.script("ttl k => :-1")
	g.run(2 * time.Second)
	g.script("ttl k => :98")
}

func TestPassNeedsVersionAndConfirmedTime(t *testing.T) {
	g := newGroup(t)
	g.script("set k v => +OK")
	g.env.DefaultTTL, g.env.Version, g.requested = 100, clusterversion.FilterPasses-1, g.now.Milliseconds()
	g.run(2 * time.Second)
	g.env.Version, g.env.Unconfirmed = clusterversion.FilterPasses, true
	g.run(2 * time.Second)
	if g.jobs != 0 {
		t.Errorf("%d jobs", g.jobs)
	}
	g.env.Unconfirmed = false
	g.run(time.Second)
	g.script("ttl k => :99")
}

func TestRequestIsServedAfterTheTimeWentBack(t *testing.T) {
	g := newGroup(t)
	g.env.DefaultTTL = 100
	g.compactManually()
	g.now -= 24 * time.Hour
	g.pace.free = 0 // the real one has a monotonic clock
	g.put(rawKey("k", ""), 1, 0)
	g.compactManually()
	g.script("ttl k => :99")
}
