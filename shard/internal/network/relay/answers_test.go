package relay

import (
	"io"
	"maps"
	"slices"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// Replies arrive in any order, and each goes to its client with that client's sequence number.
func TestAnswersGoToWhoAsked(t *testing.T) {
	f := connected(t)
	a, b, c := f.ask(proto.CodeGet), f.ask(proto.CodePut), f.ask(proto.CodeGet)
	l, sent := f.target.link, f.target.requests
	stray := sent[0]
	stray.Seq = 99
	in := slices.Concat(replyFrame(&sent[1], proto.ErrOK, "second"), replyFrame(&stray, proto.ErrOK, "of nobody"),
		replyFrame(&sent[0], proto.ErrBusy, ""), replyFrame(&sent[2], proto.ErrOK, "cut short"))
	consumed, _, err := l.Data(nil, in[:len(in)-1])
	if got := f.answers(); err != nil || !maps.Equal(got, map[uint32]answer{b: {proto.ErrOK, "second"}, a: {proto.ErrBusy, ""}}) {
		t.Errorf("whole frames: %v, %v", got, err)
	}
	_, _, err = l.Data(nil, in[consumed:])
	if got := f.answers(); err != nil || !maps.Equal(got, map[uint32]answer{c: {proto.ErrOK, "cut short"}}) {
		t.Errorf("the rest: %v, %v", got, err)
	}
	if f.Waiting() {
		t.Error("calls are left")
	}
}

// When the connection closes, the outcome of a sent write is unknown, so its client must not see a
// rejection. Unsent requests and reads are rejected.
func TestLostConnection(t *testing.T) {
	f := connected(t)
	write, read := f.ask(proto.CodePut), f.ask(proto.CodeGet)
	f.target.link.Down(nil, io.EOF)
	f.expect("down", outcomes{write: proto.ErrTimeout, read: proto.ErrInvalidState})

	f = newFixture(t)
	write = f.ask(proto.CodePut)
	f.target.link.Down(nil, io.EOF)
	f.expect("never up", outcomes{write: proto.ErrInvalidState})
	if f.Waiting() {
		t.Error("calls are left")
	}
}

// A client that has timed out gets no reply, and a late reply is dropped.
func TestClientsThatGaveUp(t *testing.T) {
	f := connected(t)
	d, req := f.request(proto.CodePut)
	req.TimeoutMS = 100
	f.Ask(f.target.Address.String(), d, req)
	patient := f.ask(proto.CodePut)
	f.run(2 * time.Second)
	f.expect("given up", outcomes{d.Ref.Slot: unanswered})
	f.target.reply(&f.target.requests[0], proto.ErrOK)
	f.target.reply(&f.target.requests[1], proto.ErrOK)
	f.expect("late replies", outcomes{patient: proto.ErrOK})
}

// discard is a connection that drops its output.
type discard struct{ connection }

func (discard) Write(frame) error { return nil }

func TestRelayingAllocatesNothing(t *testing.T) {
	f := connected(t)
	l := f.target.link
	l.conn = discard{}
	var in []byte
	allocs := testing.AllocsPerRun(100, func() {
		req := proto.Request{Framing: proto.FramingTHFT0, Code: proto.CodePut, GPID: part}
		f.Ask(l.address, session.Dest{}, &req)
		to := proto.ReplyTo{Framing: req.Framing, Code: req.Code, Seq: uint64(l.seq)}
		buf, mark := proto.AppendReply(in[:0], &to, proto.ErrOK, 0)
		in = proto.FinishReply(buf, mark)
		if _, _, err := l.Data(nil, in); err != nil || f.Waiting() {
			t.Fatal("the request has not ended:", err)
		}
	})
	if allocs > 0 {
		t.Errorf("%v allocations per request", allocs)
	}
}

func TestSlowRequestNamesItsServer(t *testing.T) {
	f := connected(t)
	f.SlowAfter.Store(int64(100 * time.Millisecond))
	f.ask(proto.CodeGet)
	f.ask(proto.CodePut)
	f.ask(proto.CodeRedisWait)
	for i := range f.target.requests {
		f.run(60 * time.Millisecond)
		f.target.reply(&f.target.requests[i], proto.ErrOK)
	}
	if want := []Slow{{Code: proto.CodePut, GPID: part, Server: "target:1", Nanos: int64(120 * time.Millisecond)}}; !slices.Equal(f.slow, want) {
		t.Errorf("got %+v, want %+v", f.slow, want)
	}
}
