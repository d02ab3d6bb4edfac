package relay

import (
	"io"
	"testing"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

// cutOff returns a fixture that has found its direct path broken, and has looked for another.
func cutOff(t *testing.T, detours, reaches bool) *fixture {
	f := connected(t)
	f.detours, f.third.reaches = detours, reaches
	f.target.vanish()
	read := f.ask(proto.CodeGet)
	f.run(1500 * time.Millisecond)
	f.expect("cut off", outcomes{read: proto.ErrInvalidState})
	f.target.requests = nil
	return f
}

func TestDetourCarriesUserAndTarget(t *testing.T) {
	f := cutOff(t, true, true)
	d, req := f.request(proto.CodeRedisWrite)
	d.Who, req.Args = &access.Principal{Name: "ann"}, []byte("args")
	f.Ask("target:1", d, req)
	message, _ := f.publish()
	f.received("the detour", f.third, d.Ref.Slot, message)
	got := &f.third.requests[0]
	if got.Target == nil || *got.Target != next || string(got.User) != d.Who.RelayName() || string(got.Args) != "args" {
		t.Errorf("the third server got %+v", got)
	}
	f.third.reply(got, proto.ErrOK)
	f.expect("the reply", outcomes{d.Ref.Slot: proto.ErrOK})
	if f.Unreachable("target:1") {
		t.Error("the server counts as unreachable")
	}
}

func TestDetourNeedsAnAnsweredPing(t *testing.T) {
	for name, f := range map[string]*fixture{"old cluster version": cutOff(t, false, true), "dead server": cutOff(t, true, false)} {
		f.expect(name, outcomes{f.ask(proto.CodePut): proto.ErrInvalidState})
		f.received(name, f.third)
	}
}

func TestDetourEndsWhenItsPingsFail(t *testing.T) {
	f := cutOff(t, true, true)
	f.third.reaches = false
	f.run(2 * retryInterval)
	f.expect("the server has died", outcomes{f.ask(proto.CodePut): proto.ErrInvalidState})
}

func TestLostDetourLeavesWriteUnknown(t *testing.T) {
	f := cutOff(t, true, true)
	write, read := f.ask(proto.CodePut), f.ask(proto.CodeGet)
	f.third.link.Down(nil, io.EOF)
	f.expect("down", outcomes{write: proto.ErrTimeout, read: proto.ErrInvalidState})
	f.run(time.Second)
	f.received("nothing is repeated", f.third, write, read, f.ask(proto.CodePut))
}

func TestDirectPathDoesNotOvertakeDetour(t *testing.T) {
	f := cutOff(t, true, true)
	first, wait := f.ask(proto.CodePut), f.ask(proto.CodeRedisWait)
	f.target.accepts, f.target.answers = true, true
	f.run(100 * time.Millisecond)
	second := f.ask(proto.CodePut)
	f.run(100 * time.Millisecond)
	f.received("the first write is unanswered", f.target)
	f.third.reply(&f.third.requests[0], proto.ErrOK)
	f.received("it is answered", f.target, second)
	f.received("it is answered", f.third, first, wait)
}

func TestForwardingHasLimits(t *testing.T) {
	forward := func(f *fixture, code proto.Code, target proto.NodeID) uint32 {
		d, req := f.request(code)
		req.Target = &target
		f.Forward(d, req)
		return f.clients
	}
	f := connected(t)
	f.received("a write", f.target, forward(f, proto.CodePut, next))
	f.expect("an unknown server", outcomes{forward(f, proto.CodePut, proto.NodeID{9}): proto.ErrInvalidState})
	f.expect("a remote command", outcomes{forward(f, proto.CodeCLICall, next): proto.ErrInvalidParameters})

	f = cutOff(t, true, true)
	f.expect("a second detour", outcomes{forward(f, proto.CodePut, next): proto.ErrInvalidState})
}
