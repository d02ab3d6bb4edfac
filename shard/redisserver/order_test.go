package redisserver

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/redis"
	"pegasus/engine/rrdb"
	watchset "pegasus/engine/watch"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/netcore/testenv"
	"pegasus/netcore/timelimit"
	"pegasus/shard/internal/network/routes"
	"pegasus/shard/internal/redis/inspect"
	"pegasus/shard/internal/redis/order"
)

// partition models a partition as clients see it: writes are evaluated in order of arrival, and
// become visible and are answered some time later.
type partition struct {
	store, committed *mem.Store
	env              rrdb.Env
	decree           proto.Decree
	work             redis.Work
}

func newPartition(t testing.TB) *partition {
	p := &partition{store: mem.New(mem.Options{}), committed: mem.New(mem.Options{}), decree: 1}
	p.env = rrdb.Env{NowEpoch: 300_000_000, TimestampUS: 1e15, PartitionVersion: -1, DataVersion: p.store.DataVersion(), RedisHeads: true}
	p.env.Watches = new(watchset.Table).NewSet(1, func(watchset.Key) bool { return false })
	p.env.ScriptTime, p.env.Version = time.Minute, clusterversion.Latest
	t.Cleanup(func() { p.store.Close(); p.committed.Close() })
	return p
}

func (p *partition) evaluate(t testing.TB, store *mem.Store, req *proto.RedisRequest) (reply, batch []byte) {
	t.Helper()
	p.work.Env, p.work.Store, p.work.Tier = &p.env, store, engine.TierAll
	p.work.Evaluate(req)
	if p.work.Err != nil {
		t.Fatal(p.work.Err)
	}
	var b engine.BatchBuilder
	p.work.Flush(&b)
	return append([]byte{}, p.work.Out.B...), b.Bytes()
}

// atomic evaluates an operation of the kind that maintains the index of a table of points.
func (p *partition) atomic(t testing.TB, code proto.Code, args []byte) (result, batch []byte) {
	t.Helper()
	key, err := rrdb.AtomicKey(nil, code, args)
	if err != nil {
		t.Fatal(err)
	}
	var gets engine.GetBatch
	gets.Add(key)
	p.store.MultiGet(&gets, engine.TierAll)
	var b engine.BatchBuilder
	reply, err := rrdb.Eval(&b, &p.env, code, args, gets.Outcome(0), gets.Value(0))
	if err != nil {
		t.Fatal(err)
	}
	return reply.Append(nil, &p.env, p.decree), b.Bytes()
}

func (p *partition) apply(t testing.TB, store *mem.Store, batch []byte) {
	t.Helper()
	p.decree++
	p.env.TimestampUS++
	if err := store.Apply(p.decree, batch); err != nil {
		t.Fatal(err)
	}
}

// fakeHost is a connection's event loop that the test steps by hand.
type fakeHost struct {
	t              testing.TB
	r              *rand.Rand
	conn           *Conn
	out            []byte
	reset          bool // the client has reset the connection
	now            int64
	timers         []timer
	parts          []*partition
	queues         [][]*event // to each partition, in order
	soon           bool
	held           bool
	closed         error
	lookups        atomic.Int32 // of routes at the metas
	refusalPercent int          // percentage of requests refused
	ids            *WriteIDs    // nil: the cluster version has none
	loop           *inspect.Loop
}

type timer struct {
	at int64
	fn func()
}

// event is a request, or its result waiting for the commit.
type event struct {
	call  Call
	args  []byte
	reply []byte // the encoded result
	batch []byte
	ready bool
}

const fakeParts = 4

// newFakeHost serves the table "t" and the tables in more. "single" and "spread" have those
// layouts.
func newFakeHost(t testing.TB, seed uint64, more ...string) *fakeHost {
	tables := append([]string{"t"}, more...)
	h := &fakeHost{t: t, r: rand.New(rand.NewPCG(seed, 2)), queues: make([][]*event, fakeParts*len(tables))}
	for i := range h.queues {
		h.parts = append(h.parts, newPartition(t))
		h.parts[i].env.RedisSingle = tables[i/fakeParts] == proto.LayoutSingle
	}
	life, end := context.WithCancel(context.Background())
	ask := func(_ context.Context, table string) (*proto.QueryCfgResponse, error) {
		h.lookups.Add(1)
		app := int32(1 + slices.Index(tables, table))
		resp := &proto.QueryCfgResponse{AppID: app, PartitionCount: fakeParts, RedisSingle: table == proto.LayoutSingle}
		resp.RedisSpread = table == proto.LayoutSpread
		for i := range int32(fakeParts) {
			resp.Partitions = append(resp.Partitions, proto.PartitionConfiguration{
				PID: proto.GPID{App: app, Part: i}, Ballot: 1, HPPrimary: proto.NewHostPort("server", 1),
			})
		}
		return resp, nil
	}
	server := &Server{Limits: timelimit.Default(), Routes: routes.New(life, ask), Tables: tables, MaxPendingCommands: 1000, MaxBytes: 1 << 20}
	t.Cleanup(func() {
		end()
		server.Routes.Wait()
	})
	testenv.Eventually(t, "the routes of all tables are known", func() bool {
		known := true
		for _, table := range tables {
			known = server.Routes.Table(table).View().Map != nil && known
		}
		return known
	})
	announce(server)
	h.conn = New(server, h, 1, seed)
	return h
}

func (h *fakeHost) Out() []byte         { return h.out }
func (h *fakeHost) SetOut(b []byte)     { h.out = b }
func (h *fakeHost) WriteIDs() *WriteIDs { return h.ids }
func (h *fakeHost) Soon()               { h.soon = true }
func (h *fakeHost) After(d time.Duration, fn func()) {
	h.timers = append(h.timers, timer{h.now + int64(d), fn})
}
func (h *fakeHost) Now() int64                             { return h.now }
func (h *fakeHost) Time() time.Time                        { return time.Now() }
func (h *fakeHost) Cancel(int32)                           {}
func (h *fakeHost) Departed() bool                         { return h.reset }
func (h *fakeHost) Full() bool                             { return false }
func (h *fakeHost) Hold()                                  { h.held = true }
func (h *fakeHost) Release()                               { h.held = false }
func (h *fakeHost) Close(why error)                        { h.closed = why }
func (h *fakeHost) Login(_, _ string, done func(error))    { done(errors.New("ERR no")) }
func (h *fakeHost) User() string                           { return "" }
func (h *fakeHost) NeedsLogin() bool                       { return false }
func (h *fakeHost) Address() string                        { return "" }
func (h *fakeHost) TakesLocalRead(string, proto.GPID) bool { return true }

func (h *fakeHost) Send(c *Call, g proto.GPID, to string) {
	if c.Code == proto.CodeRedisWait { // blocked commands then poll
		h.answer(&event{call: *c}, proto.ErrHandlerNotFound, nil)
		return
	}
	e := &event{call: *c, args: append([]byte{}, c.Args...)}
	i := (g.App-1)*fakeParts + g.Part
	h.queues[i] = append(h.queues[i], e)
}

func (h *fakeHost) answer(e *event, code proto.ErrCode, result []byte) {
	to := proto.ReplyTo{Code: e.call.Code, Seq: uint64(uint32(e.call.Seq))}
	buf, mark := proto.AppendReply(nil, &to, code, 0)
	h.conn.Reply(proto.FinishReply(append(buf, result...), mark))
}

func valueResult(value []byte) []byte { return (&proto.ReadResponse{Value: value}).AppendResult(nil) }

// step performs one random event.
func (h *fakeHost) step() {
	if h.soon {
		h.soon = false
		h.conn.Resume()
	}
	h.now += int64(time.Millisecond)
	list := h.timers
	h.timers = nil
	for _, t := range list {
		if t.at <= h.now {
			t.fn()
		} else {
			h.timers = append(h.timers, t)
		}
	}
	for first := 0; first < len(h.parts); first += fakeParts {
		part := first + h.r.IntN(fakeParts)
		h.serve(h.parts[part], &h.queues[part])
	}
}

// serve evaluates a partition's first new request, or commits its oldest one.
func (h *fakeHost) serve(p *partition, queue *[]*event) {
	if len(*queue) == 0 {
		return
	}
	if e := (*queue)[0]; e.ready && h.r.IntN(2) == 0 {
		*queue = (*queue)[1:]
		p.apply(h.t, p.committed, e.batch)
		h.answer(e, proto.ErrOK, e.reply)
		return
	}
	for i, e := range *queue {
		if e.ready || !e.call.Code.IsWrite() && h.r.IntN(2) == 0 { // writes overtake a read from storage
			continue
		}
		if h.r.IntN(100) < h.refusalPercent {
			*queue = append((*queue)[:i:i], (*queue)[i+1:]...)
			h.answer(e, proto.ErrInvalidState, nil)
			return
		}
		if e.call.Code == proto.CodeRedisWrite {
			var req proto.RedisRequest
			if err := req.DecodeArgs(e.args); err != nil {
				h.t.Fatal(err)
			}
			e.reply, e.batch = p.evaluate(h.t, p.store, &req)
			e.reply = valueResult(e.reply)
		} else if e.call.Code.IsAtomic() {
			e.reply, e.batch = p.atomic(h.t, e.call.Code, e.args)
		}
		if e.call.Code.IsWrite() {
			p.apply(h.t, p.store, e.batch)
			e.ready = true
			return
		}
		*queue = append((*queue)[:i:i], (*queue)[i+1:]...)
		h.read(p, e)
		return
	}
}

func (h *fakeHost) read(p *partition, e *event) {
	if e.call.Code == proto.CodeRedisRead {
		var req proto.RedisRequest
		if err := req.DecodeArgs(e.args); err != nil {
			h.t.Fatal(err)
		}
		reply, _ := p.evaluate(h.t, p.committed, &req)
		h.answer(e, proto.ErrOK, valueResult(reply))
		return
	}
	var scan proto.GetScannerRequest // of a table of points, always for a single record
	key, err := proto.DecodeBlobArg(e.args)
	if e.call.Code == proto.CodeGetScanner {
		err = scan.DecodeArgs(e.args)
		key = scan.Start
	}
	if err != nil {
		h.t.Fatal(err)
	}
	var gets engine.GetBatch
	gets.Add(key)
	p.committed.MultiGet(&gets, engine.TierAll)
	v, exist, _ := p.env.Live(gets.Outcome(0), gets.Value(0))
	if e.call.Code == proto.CodeGetScanner {
		m := proto.ScanResponse{Context: proto.ScanCompleted}
		if exist {
			m.KVs.AddKeyValue(proto.KeyValue{Key: key, Value: v.User, HasExpire: true})
		}
		h.answer(e, proto.ErrOK, m.AppendResult(nil))
		return
	}
	if !exist {
		h.answer(e, proto.ErrOK, (&proto.ReadResponse{Error: proto.StorageNotFound}).AppendResult(nil))
		return
	}
	h.answer(e, proto.ErrOK, valueResult(v.User))
}

// run gives the connection everything at once and waits until it has been answered.
func (h *fakeHost) run(input []byte) {
	for steps := 0; ; steps++ {
		if !h.held && len(input) > 0 && h.closed == nil {
			n, _, err := h.conn.Data(input)
			if err != nil {
				h.t.Fatal(err)
			}
			input = input[n:]
		}
		if len(input) == 0 && h.conn.replies.isEmpty() || h.closed != nil {
			return
		}
		h.step()
		if steps > 200_000 {
			h.t.Fatalf("no end: %d bytes, %d answers owed, %d calls wait", len(input), h.conn.replies.size(), len(h.conn.calls.waiting))
		}
	}
}

// TestPipelinedRepliesMatchSequentialExecution compares the replies to pipelined commands with
// those of sequential execution.
func TestPipelinedRepliesMatchSequentialExecution(t *testing.T) {
	for seed := range uint64(60) {
		h := newFakeHost(t, seed)
		h.refusalPercent = int(seed%3) * 15
		var input []byte
		var lines []string
		for range 150 {
			k := func() string { return fmt.Sprintf("k%d", h.r.IntN(4)) }
			line := [...]string{
				"set " + k() + " " + fmt.Sprint(h.r.IntN(100)), "get " + k(), "incr " + k(), "append " + k() + " x", "del " + k(), "strlen " + k(),
				"hset " + k() + " f " + k(), "hgetall " + k(), "getset " + k() + " 5", "ping", "exists " + k(), "nonsense",
			}[h.r.IntN(12)]
			if h.refusalPercent == 0 && h.r.IntN(8) == 0 {
				line = "mget " + k() + " " + k() + " " + k()
			}
			lines = append(lines, line)
			words, _ := resp.Split(nil, []byte(line))
			input = resp.AppendCommand(input, words...)
		}
		h.run(input)
		model := newPartition(t)
		rest := h.out
		for i, line := range lines {
			n := resp.Size(rest)
			got := string(rest[:n])
			rest = rest[n:]
			if strings.HasPrefix(got, "-TRYAGAIN") {
				continue // and has done nothing
			}
			if want := model.one(t, line); got != want {
				t.Fatalf("seed %d: %s was answered with %q, want %q, after\n%s", seed, line, got, want, strings.Join(lines[max(0, i-12):i], "\n"))
			}
		}
		if len(rest) > 0 {
			t.Fatalf("seed %d: %q is left", seed, rest)
		}
	}
}

// one carries a command out at once.
func (p *partition) one(t testing.TB, line string) string {
	words, _ := resp.Split(nil, []byte(line))
	switch {
	case line == "ping":
		return "+PONG\r\n"
	case string(words[0]) == "mget":
		w := resp.Writer{}
		w.Array(len(words) - 1)
		for _, k := range words[1:] {
			reply, _ := p.evaluate(t, p.store, &proto.RedisRequest{HashKey: k, Commands: resp.AppendCommand(nil, []byte("mget"), k)})
			w.B = append(w.B, reply[4:]...)
		}
		return string(w.B)
	}
	req := &proto.RedisRequest{Commands: resp.AppendCommand(nil, words...)}
	if len(words) > 1 {
		req.HashKey = words[1]
	}
	reply, batch := p.evaluate(t, p.store, req)
	p.apply(t, p.store, batch)
	return string(reply)
}

// TestOnlyWritesOfItsKeyOvertakeAWrite has more keys than buckets, some of one hash tag, each
// written once, and partitions that refuse much.
func TestOnlyWritesOfItsKeyOvertakeAWrite(t *testing.T) {
	const keys = 4 * order.Buckets
	for seed := range uint64(10) {
		h := newFakeHost(t, seed)
		h.refusalPercent = 20
		var input []byte
		for i := range keys {
			input = fmt.Appendf(input, "set {%d}k%d v\r\n", i/2, i)
		}
		h.run(input)
		if string(h.out) != strings.Repeat("+OK\r\n", keys) {
			t.Fatalf("seed %d: the replies other than OK are %q", seed, strings.ReplaceAll(string(h.out), "+OK\r\n", ""))
		}
	}
}
