package relay

import (
	"testing"
	"time"

	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

func (f *fixture) askLocal() (client uint32) {
	d, req := f.request(proto.CodeGet)
	req.Local = true
	f.Ask("target:1", d, req)
	return f.clients
}

func (f *fixture) expectTaken(when string, g proto.GPID, want bool) {
	f.t.Helper()
	if got := f.TakesLocalRead("target:1", g); got != want {
		f.t.Fatalf("%s: TakesLocalRead(%v) = %v", when, g, got)
	}
}

func TestOnlyLocalReadsAreMarked(t *testing.T) {
	f := connected(t)
	f.received("both", f.target, f.askLocal(), f.ask(proto.CodeGet))
	if r := f.target.requests; !r[0].Local || r[1].Local {
		t.Errorf("the marks are %v and %v", r[0].Local, r[1].Local)
	}
	large := frame{code: proto.CodeGet, gpid: part, local: true, args: make([]byte, largebuf.Above+1), target: &next}
	head, tail := large.around()
	var req proto.Request
	if !session.Parse(append(append(head[:len(head):len(head)], large.args...), tail...), false, &req) || !req.Local {
		t.Error("a large detour has lost its mark")
	}
}

func TestLocalReadDoesNotWaitForAConnection(t *testing.T) {
	f := newFixture(t)
	f.expectTaken("at first", part, false)
	f.expect("at first", outcomes{f.askLocal(): proto.ErrInvalidState})
	f.run(turn)
	f.expectTaken("once connected", part, true)
}

func TestSilentSecondaryIsAvoidedUntilItAnswers(t *testing.T) {
	f := connected(t)
	f.target.answers = false
	local := f.askLocal()
	f.run(200 * time.Millisecond)
	f.expect("silent", outcomes{local: proto.ErrInvalidState})
	for range 100 { // beyond the replacement of the connection
		f.expectTaken("silent", part, false)
		f.run(100 * time.Millisecond)
	}
	f.target.answers = true
	f.run(turn)
	f.expectTaken("after its answer", part, true)
}

func TestSlowLocalReadIsAwaited(t *testing.T) {
	f := connected(t)
	local := f.askLocal()
	f.run(time.Second)
	f.expectTaken("while it answers pings", part, true)
	f.target.reply(&f.target.requests[0], proto.ErrOK)
	f.expect("answered", outcomes{local: proto.ErrOK})
}

func TestPartitionThatRefusesMostLocalReadsIsSkipped(t *testing.T) {
	f := connected(t)
	read := func(times int, codes ...proto.ErrCode) {
		for range times {
			for _, code := range codes {
				f.askLocal()
				f.target.reply(&f.target.requests[len(f.target.requests)-1], code)
			}
		}
	}
	read(100, proto.ErrOK, proto.ErrInvalidState)
	f.expectTaken("half are refused", part, true)
	read(maxRefusalScore, proto.ErrInvalidState)
	f.expectTaken("all are refused", part, false)
	f.expectTaken("another partition", proto.GPID{App: 1, Part: 1}, true)
	f.run(refusalPause)
	f.expectTaken("after the pause", part, true)
	read(1, proto.ErrInvalidState)
	f.expectTaken("refused again", part, false)
	f.run(refusalPause)
	read(1, proto.ErrOK, proto.ErrInvalidState)
	f.expectTaken("after a result", part, true)
}
