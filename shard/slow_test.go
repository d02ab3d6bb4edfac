package shard

import (
	"math"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/internal/observability/slowlog"
	"pegasus/shard/nodetest/fixture"
)

// slowest returns the stage that took most and checks that the stages are all of the time.
func slowest(t *testing.T, r *slowlog.Entry) string {
	t.Helper()
	var sum int64
	var worst slowlog.Stage
	for _, s := range r.Stages.Named() {
		sum += s.Nanos
		if s.Nanos > worst.Nanos {
			worst = s
		}
	}
	if sum != r.Total {
		t.Errorf("%v: the stages make %v of %v", r, slowlog.RoundDuration(sum), slowlog.RoundDuration(r.Total))
	}
	return worst.Name
}

// pass lets d pass on the node's clock at once: something is slow on purpose. No lane may be about to read the clock.
func (s *solo) pass(d time.Duration) {
	s.do(func() {
		s.node.leases.base -= int64(d)
		s.sh.alignClock()
	})
}

// slowEnough is more than a test takes in any stage, on however busy a machine.
const slowEnough = time.Hour

func slowSolo(t *testing.T) *solo {
	return newSolo(t, disk.OS(), t.TempDir(), func(o *Options) { o.SlowAfter = slowEnough / 2 })
}

func (s *solo) onlySlow() *slowlog.Entry {
	s.t.Helper()
	entries, total := s.node.slow.Newest(10)
	if total != 1 || len(entries) != 1 {
		s.t.Fatalf("%d slow requests, want one: %v", total, entries)
	}
	return &entries[0]
}

func TestSlowGetIsTheStores(t *testing.T) {
	t.Parallel()
	s := slowSolo(t)
	store := newColdStore(always, true)
	g := proto.GPID{App: 1}
	s.open(g, store)
	s.turn(func() { s.request(proto.CodeGet, g, fixture.KeyArgs("hash", "sort")) })
	store.begun(t)
	s.pass(slowEnough)
	store.reads <- struct{}{}
	s.finish()
	if n := s.sh.stats.ColdReads; n != 1 {
		t.Errorf("%d reads touched storage, want 1", n)
	}
	r := s.onlySlow()
	if worst := slowest(t, r); worst != "store" || r.Kind != meter.Get || string(r.HashKey) != "hash" || string(r.SortKey) != "sort" {
		t.Errorf("%v is blamed on %s", r, worst)
	}
	if !strings.Contains(r.String(), `get "hash" : "sort" took `) || !strings.Contains(r.String(), "not found") {
		t.Errorf("explained as %s", r)
	}
}

func TestSlowGetIsTheLanes(t *testing.T) {
	t.Parallel()
	s := slowSolo(t)
	g := proto.GPID{App: 1}
	s.open(g, newColdStore(always, false))
	// The read waits in the lane itself. In its table's queue it would be shed after so long.
	short, _ := s.sh.reads.Lanes()
	release := occupy(t, short, short.Stats().Workers)
	s.turn(func() { s.request(proto.CodeGet, g, fixture.KeyArgs("waits", "")) })
	s.pass(slowEnough)
	release()
	m := next[*laneRead](s)
	s.turn(func() { m.deliver(s.sh) })
	s.finish()
	entries, _ := s.node.slow.Newest(10)
	for i := range entries {
		if string(entries[i].HashKey) == "waits" {
			if worst := slowest(t, &entries[i]); worst != "lane" {
				t.Errorf("%v is blamed on %s", &entries[i], worst)
			}
			return
		}
	}
	t.Errorf("no explanation of the read that waited among %v", entries)
}

func TestSlowPutIsTheLogs(t *testing.T) {
	t.Parallel()
	s := slowSolo(t)
	g := proto.GPID{App: 1}
	s.open(g, newQuietStore())
	s.turn(func() { s.request(proto.CodePut, g, fixture.PutArgs("warm", "", "")) })
	s.finish()
	s.turn(func() {
		s.request(proto.CodePut, g, fixture.PutArgs("first", "", "value"))
		s.request(proto.CodePut, g, fixture.PutArgs("hash", "sort", "value"))
	})
	s.pass(slowEnough)
	s.finish()
	entries, total := s.node.slow.Newest(10)
	if total != 2 {
		t.Fatalf("%d slow requests, want two: %v", total, entries)
	}
	if worst := slowest(t, &entries[0]); worst != "log" || string(entries[0].HashKey) != "hash" || string(entries[1].HashKey) != "first" {
		t.Errorf("%v is blamed on %s", &entries[0], worst)
	}
}

// What was committed before, and waits to be applied, takes no part in the explanation of a put.
func TestSlowPutAmongGathered(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log", func(o *Options) { o.SlowAfter = time.Nanosecond })
	p := s.open(solo1, mem.New(mem.Options{}))
	const puts = 3
	for i := range puts {
		if !s.answered(p, "key", "value") {
			t.Fatalf("put %d was applied", i)
		}
	}
	entries, _ := s.node.slow.Newest(10)
	if len(entries) != puts {
		t.Errorf("%d of %d puts are explained", len(entries), puts)
	}
	for i := range entries {
		slowest(t, &entries[i])
	}
}

func TestSlowThresholdOfATable(t *testing.T) {
	t.Parallel()
	s := slowSolo(t)
	p := s.open(proto.GPID{App: 1}, newQuietStore())
	for _, tc := range []struct {
		env  string
		want int64
	}{{"", int64(slowEnough / 2)}, {"500", int64(500 * time.Millisecond)}, {"-1", int64(slowEnough / 2)}, {"9223372036854775807", math.MaxInt64}} {
		envs := map[string]string{}
		if tc.env != "" {
			envs["replica.slow_query_threshold"] = tc.env
		}
		s.do(func() { p.configureTable(&proto.AppInfo{AppID: 1, PartitionCount: 1, Envs: envs}) })
		if p.slowAfter/1e7 != tc.want/1e7 {
			t.Errorf("threshold %q: %v, want %v", tc.env, p.slowAfter, tc.want)
		}
	}
}

func TestSlowLogIsBounded(t *testing.T) {
	t.Parallel()
	core, lines := observer.New(zap.WarnLevel)
	l := slowlog.Log{Logger: zap.New(core)}
	at := time.Unix(1000, 0)
	for i := range 3 * slowlog.Kept {
		l.Add(&slowlog.Entry{At: at, Total: int64(i)})
	}
	l.Add(&slowlog.Entry{At: at.Add(time.Second)})
	if n := lines.Len(); n != slowlog.LinesPerSecond+1 {
		t.Errorf("%d lines, want %d", n, slowlog.LinesPerSecond+1)
	}
	if left := lines.All()[slowlog.LinesPerSecond].ContextMap()["not_logged_before"]; left != int64(3*slowlog.Kept-slowlog.LinesPerSecond) {
		t.Errorf("%v lines said to be left out", left)
	}
	entries, total := l.Newest(10 * slowlog.Kept)
	if len(entries) != slowlog.Kept || total != 3*slowlog.Kept+1 || entries[0].Seq != total-1 || entries[1].Total != 3*slowlog.Kept-1 {
		t.Errorf("%d of %d entries, the newest is %v", len(entries), total, entries[0].Seq)
	}
}

// A trace is a real request: what it sets is there, and its way is told. It goes through whatever shard is asked.
func TestTraceByRemoteCommand(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	c.Table(1, 4, nil)
	cl := c.Dial()
	g, _ := fixture.PartOf(1, 4, "hash")
	other := proto.GPID{App: 1, Part: (g.Part + 1) % 4}
	for range 4 { // connections are spread over the shards
		cl := c.Dial()
		for _, tc := range []struct {
			args []string
			want string
		}{
			{[]string{"set", g.String(), "hash", "sort", "a value"}, `put "hash" : "sort" took `},
			{[]string{"get", g.String(), "hash", "sort"}, "found"},
			{[]string{"ttl", g.String(), "hash", "sort"}, `ttl "hash"`},
			{[]string{"incr", g.String(), "hash", "n", "3"}, "incr"},
			{[]string{"remove", g.String(), "hash", "n"}, "1 writes in the mutation"},
			{[]string{"get", g.String(), "hash", "n"}, "not found"},
			{[]string{"get", other.String(), "hash", "sort"}, "ERR: the key does not belong to partition"},
			{[]string{"get", "77.0", "hash", "sort"}, "ERR: no replica 77.0"},
			{[]string{"set", g.String(), "hash", "sort"}, "ERR: usage"},
			{[]string{"get", "x", "hash", "sort"}, "ERR: usage"},
			{nil, "ERR: usage"},
		} {
			if text := command(cl, "trace", tc.args...); !strings.Contains(text, tc.want) {
				t.Errorf("trace %q: %q, want %q in it", tc.args, text, tc.want)
			}
		}
	}
	if v, ok := cl.Get(1, 4, "hash", "sort"); !ok || v != "a value" {
		t.Errorf("the traced set left %q, %v", v, ok)
	}
	if text := command(cl, "slow-log", "3"); !strings.Contains(text, "3 of 24 requests") || !strings.Contains(text, "(traced)") {
		t.Errorf("slow-log: %s", text)
	}
	if text := command(cl, "slow-log", "x"); !strings.HasPrefix(text, "ERR") {
		t.Errorf("slow-log x: %s", text)
	}
	c.Quiet()
}

func TestTraceOfARefusedRequest(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 1, map[string]string{"replica.deny_client_request": "reconfig*write"})
	if text := command(c.Dial(), "trace", "set", "1.0", "h", "s", "v"); !strings.Contains(text, "put refused with ERR_INVALID_STATE") {
		t.Errorf("trace: %s", text)
	}
	onShard(c.Node, 0, func(sh *Shard) {
		if sh.replies.Traces() != 0 {
			t.Error("the trace of a refused request is not over")
		}
	})
}

func command(c *fixture.Client, cmd string, args ...string) string {
	c.T.Helper()
	r := c.Call(proto.CodeCLICall, proto.GPID{}, 0, func(b []byte) []byte {
		return proto.AppendArgs(b, &proto.Command{Cmd: cmd, Arguments: args}, 1)
	})
	var text string
	if err := proto.UnmarshalArgs(r.Body, &text); err != nil {
		c.T.Fatal(err)
	}
	return text
}

// A write that waits for a member that stands still is blamed on the peers.
func TestSlowPutIsThePeers(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1, 1}, patientTiming, func(o *Options) { o.SlowAfter = slowEnough })
	g.meta.GroupTable(1, 1, 3)
	g.full(1, 1, 3)
	c := g.client()
	if err := c.put(1, 1, "warm", "v"); err != nil {
		t.Fatal(err)
	}
	primary, member := g.primary(part0), g.secondary(part0)
	thaw := member.freeze()
	defer thaw()
	done := make(chan error, 1)
	go func() { done <- c.put(1, 1, "waits", "v") }()
	testenv.Eventually(t, "the write waits for the member only", func() bool {
		return onPartition(primary.node, part0, func(p *partition) bool {
			m := p.writes.Newest()
			if m == nil || m.Logged == 0 || p.replica.Laggard() != member.id {
				return false
			}
			// It has waited for long: leases would not outlive a clock that jumps.
			m.Proposed, m.Logged = m.Proposed-int64(slowEnough), m.Logged-int64(slowEnough)
			for i := range m.Ops {
				m.Ops[i].Call.At -= int64(slowEnough)
			}
			return true
		})
	})
	thaw()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	entries, _ := primary.node.slow.Newest(10)
	for i := range entries {
		if e := &entries[i]; string(e.HashKey) == "waits" {
			if worst := slowest(t, e); worst != "peers" || e.Members != 3 || e.WaitedFor != member.node.advertised.String() {
				t.Errorf("%v is blamed on %s", e, worst)
			}
			return
		}
	}
	t.Errorf("the write is not in the slow log: %v", entries)
}
