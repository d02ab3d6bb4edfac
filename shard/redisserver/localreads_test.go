package redisserver

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/timelimit"
	"pegasus/shard/internal/network/routes"
	"pegasus/shard/internal/redis/tracking"
)

// memberHost is a server of a cluster whose partitions have the primary "n:1" in the zone "a", and
// the secondaries "n:2" and "n:3" in the zone "b". Its routes come from memberDriver.
type memberHost struct {
	*tableHost
	config proto.QueryCfgResponse
	// secondary, unless nil, answers a local read in place of the partition's committed state.
	secondary   func(*event)
	unreachable string
	attempts    []string // addresses, with "L" for a local read
	queries     int
}

type memberDriver struct{ *memberHost }

func (d memberDriver) Now() time.Duration { return time.Duration(d.now) }

func (d memberDriver) Query(_ string, done func(*proto.QueryCfgResponse, error)) {
	d.queries++
	d.After(0, func() { done(&d.config, nil) })
}

func newMemberHost(t *testing.T, seed uint64, address, zone string, change ...func(*proto.QueryCfgResponse)) *memberHost {
	base := newFakeHost(t, seed)
	h := &memberHost{tableHost: &tableHost{loginHost: &loginHost{fakeHost: base, user: "ann"}}}
	h.hub.Loop, h.config = hubLoop{base}, proto.QueryCfgResponse{AppID: 1, PartitionCount: fakeParts, LocalReads: true}
	var members []proto.HostPort
	for i, zone := range []string{"a", "b", "b"} {
		members = append(members, proto.NewHostPort("n", uint16(i+1)))
		h.config.Shards = append(h.config.Shards, proto.ServerShards{HPServer: members[i], Zone: zone})
	}
	for i := range int32(fakeParts) {
		h.config.Partitions = append(h.config.Partitions, proto.PartitionConfiguration{
			PID: proto.GPID{App: 1, Part: i}, Ballot: 1, HPPrimary: members[0], HPSecondaries: members[1:],
		})
	}
	for _, f := range change {
		f(&h.config)
	}
	s := &Server{
		Limits: timelimit.Default(), Routes: routes.NewDriven(memberDriver{h}), Address: address, Zone: zone,
		Tables: []string{"t"}, MaxPendingCommands: 1000, MaxBytes: 1 << 20,
	}
	s.scriptCache.clock = h.Now
	announce(s, peer(1, "first", 1))
	h.conn = New(s, h, 2, seed)
	for h.conn.db.table.View().Map == nil {
		h.step()
	}
	return h
}

func (h *memberHost) TakesLocalRead(address string, _ proto.GPID) bool {
	return address != h.unreachable
}

func (h *memberHost) Send(c *Call, g proto.GPID, address string) {
	if c.Local {
		address += "L"
	}
	h.attempts = append(h.attempts, address)
	if c.Local && h.secondary != nil {
		h.secondary(&event{call: *c, args: bytes.Clone(c.Args)})
	} else {
		h.fakeHost.Send(c, g, address)
	}
}

// expectAttempts runs a pipeline, checks where its requests go, and returns its last reply.
func (h *memberHost) expectAttempts(pipeline, want string) string {
	h.t.Helper()
	h.attempts = nil
	reply := h.lastReply(pipeline)
	if got := strings.Join(h.attempts, " "); got != want {
		h.t.Errorf("%s: requests to %q, want %q; the last reply is %q", pipeline, got, want, reply)
	}
	return reply
}

func TestReadGoesToTheNearestMember(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ address, zone, unreachable, want string }{
		{"n:1", "a", "", "n:1"}, {"n:2", "b", "", "n:2L"}, {"n:3", "", "", "n:3L"},
		{"n:4", "a", "", "n:1"}, {"n:4", "c", "", "n:1"}, {"n:4", "", "", "n:1"},
		{"n:4", "b", "", "n:2L"}, {"n:4", "b", "n:2", "n:3L"},
	} {
		h := newMemberHost(t, 1, tc.address, tc.zone)
		h.unreachable = tc.unreachable
		h.expectAttempts("strlen k", tc.want)
	}
	off := func(c *proto.QueryCfgResponse) { c.LocalReads = false }
	newMemberHost(t, 1, "n:2", "b", off).expectAttempts("strlen k", "n:1")
}

func TestOnlyStatelessReadsGoToASecondary(t *testing.T) {
	h := newMemberHost(t, 1, "n:2", "b")
	for _, step := range [][2]string{
		{"set k 1;get k", "n:1 n:1"}, // the read follows the write
		{"get k", "n:2L"},
		{"get absent", "n:2L n:2L"},
		{"mget k absent", "n:2L n:2L"},
		{"exists k absent", "n:2L n:2L"},
		{"hgetall h;xread streams s 0", "n:2L n:2L"},
		{"multi;get k;ping;ttl k;exec", "n:2L"},
		{"multi;get k;incr k;exec", "n:1"},
		{"multi;get k;eval_ro 'return 1' 1 k;exec", "n:1 n:1"},
		{"multi;hscan h 0;exec", "n:1"},
		{"watch k;get k;multi;get k;exec", "n:1 n:1 n:1"},
		{"eval_ro 'return 1' 1 k", "n:1"},
		{"hscan h 0", "n:1"},
		{"sort_ro l", "n:1"},
		{"strlen k", "n:2L"},
	} {
		h.expectAttempts(step[0], step[1])
	}
	h.conn.ensureTracking().client = new(tracking.Client)
	if h.conn.allowsLocalReads() {
		t.Error("a connection with tracking may read at a secondary")
	}
}

func TestFailureAtASecondaryIsRepeatedAtThePrimaryAtOnce(t *testing.T) {
	t.Parallel()
	broken := (&proto.ReadResponse{Error: proto.StorageCorruption}).AppendResult(nil)
	for _, code := range []proto.ErrCode{proto.ErrInvalidState, proto.ErrObjectNotFound, proto.ErrBusy, proto.ErrTimeout, proto.ErrOK} {
		h := newMemberHost(t, 1, "n:2", "b")
		h.lastReply("set k v")
		h.secondary = func(e *event) { h.answer(e, code, broken) }
		h.attempts, h.queries = nil, 0
		_, _, _ = h.conn.Data(encode("get k", "strlen k"))
		h.conn.Resume()
		l := &h.conn.calls
		if !slices.Equal(h.attempts, []string{"n:2L", "n:2L", "n:1", "n:1"}) || h.held || l.retryPaused || l.active[l.head].wasRerouted {
			t.Errorf("%v: requests to %v, input held: %v, retries paused: %v", code, h.attempts, h.held, l.retryPaused)
		}
		h.run(nil)
		for range 100 {
			h.step()
		}
		if string(h.out) != "$1\r\nv\r\n:1\r\n" || l.window.limit != initialWindow || l.window.inFlight != 0 {
			t.Errorf("%v: replies %q, window %+v", code, h.out, l.window)
		}
		if refreshed := h.queries > 0; refreshed != (code == proto.ErrObjectNotFound) {
			t.Errorf("%v: %d queries for routes", code, h.queries)
		}
	}
}

func TestRefusedReadsKeepToTheWindow(t *testing.T) {
	t.Parallel()
	h := newMemberHost(t, 1, "n:2", "b")
	h.secondary = func(e *event) { h.answer(e, proto.ErrInvalidState, nil) }
	_, _, _ = h.conn.Data(encode(slices.Repeat([]string{"strlen k"}, 10*initialWindow)...))
	h.conn.Resume()
	if len(h.attempts) != 2*initialWindow {
		t.Errorf("%d requests before any result, want %d", len(h.attempts), 2*initialWindow)
	}
}

func TestPartsThatSecondariesRefuseAreRejoinedInANewLayout(t *testing.T) {
	t.Parallel()
	h := newMemberHost(t, 1, "n:2", "b")
	var parts []*event
	h.secondary = func(e *event) { parts = append(parts, e) }
	_, _, _ = h.conn.Data(encode("mget a b"))
	h.config.RedisSingle = true
	for _, p := range h.parts {
		p.env.RedisSingle = true
	}
	for table := h.conn.db.table; table.View().Map.RedisLayout == ""; h.step() {
		table.Hurry()
	}
	for _, e := range parts {
		h.answer(e, proto.ErrInvalidState, nil)
		h.step()
	}
	h.run(nil)
	if string(h.out) != "*2\r\n$-1\r\n$-1\r\n" || !slices.Equal(h.attempts, []string{"n:2L", "n:2L", "n:1"}) {
		t.Errorf("replies %q after requests to %v", h.out, h.attempts)
	}
}

func TestReadLeavesAStuckSecondaryBeforeALaterWriteStarts(t *testing.T) {
	t.Parallel()
	h := newMemberHost(t, 1, "n:2", "b")
	h.ids = new(WriteIDs)
	h.lastReply("set k old")
	var stuck *event
	h.secondary = func(e *event) { stuck = e }
	began := h.now
	h.attempts = nil
	h.run(encode("get k", "set k new"))
	h.answer(stuck, proto.ErrOK, valueResult([]byte("late")))
	if string(h.out) != "$3\r\nold\r\n+OK\r\n" || !slices.Equal(h.attempts, []string{"n:2L", "n:1", "n:1"}) {
		t.Errorf("replies %q after requests to %v", h.out, h.attempts)
	}
	if took := time.Duration(h.now - began); took < time.Second || took > 1200*time.Millisecond {
		t.Errorf("it took %v", took)
	}
}

// A secondary takes its own time, so its reads overtake and are overtaken by all other requests.
func TestPipelineWithLocalReadsEqualsSequentialExecution(t *testing.T) {
	t.Parallel()
	templates := []string{"set K N", "incr K", "del K", "hset K f N", "get K", "get K", "strlen K", "hgetall K", "mget K K K"}
	for seed := range uint64(30) {
		h, model := newMemberHost(t, seed, "n:2", "b"), newPartition(t)
		h.secondary = func(e *event) {
			h.After(time.Duration(h.r.IntN(30))*time.Millisecond, func() {
				if h.r.IntN(2) == 0 {
					h.answer(e, proto.ErrInvalidState, nil)
				} else {
					h.read(h.parts[e.call.Hash%fakeParts], e)
				}
			})
		}
		lines := make([]string, 150)
		for i := range lines {
			lines[i] = strings.ReplaceAll(templates[h.r.IntN(len(templates))], "N", fmt.Sprint(i))
			for range 3 {
				lines[i] = strings.Replace(lines[i], "K", fmt.Sprint("k", h.r.IntN(6)), 1)
			}
		}
		h.run(encode(lines...))
		replies := h.replies()
		for i, line := range lines {
			if want := model.one(t, line); replies[i] != want {
				t.Fatalf("seed %d: %q, want %q, after %q", seed, replies[i], want, lines[max(0, i-12):i+1])
			}
		}
		if !slices.Contains(h.attempts, "n:2L") {
			t.Fatalf("seed %d: no local read", seed)
		}
	}
}

func TestSecondaryOfASlotAnswersAfterReadOnly(t *testing.T) {
	t.Parallel()
	slots := func(c *proto.QueryCfgResponse) { c.RedisSlots = true }
	const moved = "^-MOVED 3300 first:1$"
	h := newMemberHost(t, 1, "n:2", "b", slots)
	for _, p := range h.parts {
		p.env.RedisSlots = true
	}
	h.expect([][2]string{
		{"strlen b", moved}, {"readonly;strlen b", "^:0$"}, {"get b", `^\$-1$`}, {"set b 1", moved},
		{"readwrite;strlen b", moved}, {"readonly;reset;strlen b", moved},
	})
	newMemberHost(t, 1, "n:4", "b", slots).expect([][2]string{{"readonly;strlen b", moved}})
}

func TestLocalGetAllocatesNothing(t *testing.T) {
	for _, address := range []string{"n:2", "n:4"} {
		m := newMemberHost(t, 1, address, "b")
		h := &echoHost{fakeHost: m.fakeHost, result: valueResult([]byte("v"))}
		h.ids, h.conn = new(WriteIDs), New(h.conn.server, h, 1, 1)
		input := encode("get k")
		allocations := testing.AllocsPerRun(100, func() {
			_, _, _ = h.conn.Data(input)
			if !h.conn.calls.findByAttempt(h.unanswered[0]).Local {
				t.Fatal("the read is not local")
			}
			buf, mark := proto.AppendReply(h.frame[:0], &proto.ReplyTo{Code: proto.CodeGet, Seq: uint64(h.unanswered[0])}, proto.ErrOK, 0)
			h.frame = proto.FinishReply(append(buf, h.result...), mark)
			h.conn.Reply(h.frame)
			h.unanswered, h.out = h.unanswered[:0], h.out[:0]
		})
		if allocations != 0 {
			t.Errorf("%s: %v allocations", address, allocations)
		}
	}
}
