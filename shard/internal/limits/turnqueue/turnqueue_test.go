package turnqueue

import (
	"slices"
	"testing"
	"time"

	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/netcore/timelimit"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/request/session"
)

// host is a loop on which every read takes a whole quantum.
type host struct {
	Queues
	flows   map[int32]*fairshare.Flow
	now     int64
	pending bool
	log     []string
}

var closed = loop.Ref{Slot: 9}

func newHost() *host {
	h := &host{now: 1}
	ledger := fairshare.NewLedger(new(fairshare.Activity))
	h.flows = map[int32]*fairshare.Flow{1: &ledger.Account(1).Reads, 2: &ledger.Account(2).Reads}
	h.Config = Config{
		MaxWait: timelimit.Default().Queue,
		Ledger:  ledger, Memory: membudget.New(membudget.Limits{Total: 1 << 20}), Clock: func() int64 { return h.now },
		Serve: h.serve, Refuse: func(_ *session.Call, code proto.ErrCode) { h.log = append(h.log, code.String()) },
		Abandoned: func(d *session.Dest, _ uint64) bool { return d.Ref == closed }, Wake: func() { h.pending = true },
	}
	return h
}

func (h *host) serve(d session.Dest, req *proto.Request) {
	if flow := h.flows[req.GPID.App]; h.Admit(flow, &d, req) {
		flow.Charge(fairshare.LongQuantum)
		h.log = append(h.log, string(req.Args))
	}
}

func (h *host) read(table int32, d session.Dest, text string) {
	args := []byte(text)
	h.serve(d, &proto.Request{GPID: proto.GPID{App: table}, Args: args})
	clear(args) // as the loop reuses its input buffer
}

func (h *host) turn() {
	h.EndTurn(h.now)
	if h.pending {
		h.pending = false
		h.ServeReads()
	}
}

func (h *host) expect(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(h.log, want) {
		t.Fatalf("got %q, want %q", h.log, want)
	}
	h.log = nil
}

func TestReadOfAnotherTablePassesTheQueue(t *testing.T) {
	h := newHost()
	for _, name := range []string{"a", "b", "c"} {
		h.read(1, session.Dest{}, name)
	}
	h.read(2, session.Dest{}, "quiet")
	h.expect(t, "a", "quiet")
	h.turn()
	h.expect(t, "b")
	h.turn()
	h.expect(t, "c")
	h.EndTurn(h.now)
	if h.pending || h.Memory.Usage(membudget.Requests).Held != 0 {
		t.Errorf("an idle loop is woken (%v) or holds %+v", h.pending, h.Memory.Usage(membudget.Requests))
	}
}

func TestObsoleteReadsAreShed(t *testing.T) {
	h := newHost()
	h.read(1, session.Dest{}, "first")
	h.read(1, session.Dest{Until: 100}, "late")
	h.read(1, session.Dest{Ref: closed}, "gone")
	h.read(1, session.Dest{Until: 200}, "in time")
	h.read(1, session.Dest{}, "too long in the queue")
	h.now = 150
	h.turn()
	h.expect(t, "first", "ERR_BUSY", "ERR_BUSY", "in time")
	h.now += int64(4 * time.Second)
	h.turn()
	h.expect(t, "ERR_BUSY")
	if s := h.flows[1].Stats(h.now); s.Shed[fairshare.Expired] != 2 || s.Shed[fairshare.Abandoned] != 1 || s.Waits != 4 || s.Queued != 0 {
		t.Errorf("%+v", s)
	}
}

func TestFullQueueLeavesMemoryForOtherTables(t *testing.T) {
	h := newHost()
	for range 2000 {
		h.read(1, session.Dest{}, "noisy")
	}
	h.read(2, session.Dest{}, "first")
	h.read(2, session.Dest{}, "second")
	noisy, quiet := h.flows[1].Stats(0), h.flows[2].Stats(0)
	if noisy.Shed[fairshare.NoMemory] < 1000 || quiet.Queued != 1 {
		t.Errorf("noisy %+v, quiet %+v", noisy, quiet)
	}
	h.Flush()
	if h.Memory.Usage(membudget.Requests).Held != 0 {
		t.Errorf("%+v after Flush", h.Memory.Usage(membudget.Requests))
	}
}

func TestWaitingAllocatesNothing(t *testing.T) {
	h := newHost()
	req := &proto.Request{GPID: proto.GPID{App: 1}, Args: []byte("key")}
	h.Serve = func(session.Dest, *proto.Request) {}
	round := func() {
		h.flows[1].Charge(fairshare.LongQuantum)
		for range 8 {
			h.Admit(h.flows[1], &session.Dest{}, req)
		}
		h.turn()
	}
	if n := testing.AllocsPerRun(100, round); n > 0 || h.flows[1].Stats(0).Waits != 8*101 {
		t.Errorf("%v allocations, %+v", n, h.flows[1].Stats(0))
	}
}

type writer func()

func (w writer) Resume() { w() }

func TestPartitionsOfATableTakeTurns(t *testing.T) {
	h := newHost()
	flow := &h.flows[1].Writes
	for i, name := range []string{"served", "second", "third"} {
		h.Yield(flow, writer(func() { h.log = append(h.log, name) }), i == 0)
	}
	flow.Charge(2*fairshare.LongQuantum + time.Microsecond)
	h.turn()
	h.expect(t)
	h.turn()
	h.expect(t, "second", "third", "served")
}

func TestProbeOfAnIdleTableRestrictsNoOtherTable(t *testing.T) {
	for code, want := range map[proto.Code]bool{proto.CodeTTL: false, proto.CodeGet: true} {
		h := newHost()
		h.read(1, session.Dest{}, "expensive")
		h.flows[1].Count(time.Second)
		h.Admit(h.flows[2], &session.Dest{}, &proto.Request{Code: code})
		h.EndTurn(int64(time.Second))
		if h.flows[1].Restricted() != want {
			t.Errorf("beside %v: restricted=%v", code, !want)
		}
	}
}
