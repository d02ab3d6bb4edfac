package relay

import (
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

// publish sends a request of the server itself, and returns where its result will be.
func (f *fixture) publish() (client uint32, ended *bool) {
	_, req := f.request(proto.CodeRedisPubSub)
	ended = new(bool)
	f.Call(f.target.Address.String(), true, req, func([]byte) { *ended = true })
	return f.clients, ended
}

func TestVanishedHostEndsRequests(t *testing.T) {
	f := connected(t)
	f.target.vanish()
	write, read, wait := f.ask(proto.CodeRedisWrite), f.ask(proto.CodeGet), f.ask(proto.CodeRedisWait)
	_, published := f.publish()
	f.run(time.Second)
	f.expect("sent", outcomes{write: proto.ErrTimeout, read: proto.ErrInvalidState, wait: proto.ErrInvalidState})
	if !*published || !f.Unreachable("target:1") {
		t.Errorf("the message has ended: %v, the server is unreachable: %v", *published, f.Unreachable("target:1"))
	}
	f.expect("later", outcomes{f.ask(proto.CodeRedisWrite): proto.ErrInvalidState})
	if len(f.target.requests) != 4 {
		t.Errorf("%d requests were sent, want 4", len(f.target.requests))
	}
}

func TestDeadConnectionIsReplaced(t *testing.T) {
	f := connected(t)
	f.target.retransmits = 1
	lost := f.ask(proto.CodePut)
	f.run(time.Second)
	message, _ := f.publish()
	f.target.retransmits = 3
	f.run(200 * time.Millisecond)
	f.expect("dropped", outcomes{lost: proto.ErrTimeout})
	later := f.ask(proto.CodePut)
	f.received("on both connections", f.target, lost, message, later)
}

func TestLongRequestsKeepTheirConnection(t *testing.T) {
	f := connected(t)
	write, read, wait := f.ask(proto.CodePut), f.ask(proto.CodeGet), f.ask(proto.CodeRedisWait)
	f.run(20 * time.Second)
	f.received("while it answers pings", f.target, write, read, wait, f.ask(proto.CodePut))
	f.expect("while it answers pings", nil)
	if f.target.drops+f.suspected > 0 {
		t.Errorf("%d drops, %d refreshes of routes", f.target.drops, f.suspected)
	}
}

func TestLargeReplyIsASignOfLife(t *testing.T) {
	f := connected(t)
	f.target.answers = false
	read := f.ask(proto.CodeGet)
	frame := replyFrame(&f.target.requests[0], proto.ErrOK, strings.Repeat("x", 500<<10))
	for have := 100; have > 0; f.run(200 * time.Millisecond) {
		_, have, _ = f.target.link.Data(nil, frame[:have])
	}
	f.expect("after six seconds", outcomes{read: proto.ErrOK})
	if f.suspected > 0 || len(f.target.pings) > 0 {
		t.Errorf("%d refreshes of routes, %d pings", f.suspected, len(f.target.pings))
	}
}

// The host of a stopped process acknowledges everything, so its writes may still succeed.
func TestStoppedServerGetsNoNewRequests(t *testing.T) {
	f := connected(t)
	f.target.answers = false
	write, read := f.ask(proto.CodePut), f.ask(proto.CodeGet)
	f.run(time.Second)
	f.expect("a new write", outcomes{f.ask(proto.CodePut): proto.ErrInvalidState})
	if f.suspected == 0 {
		t.Error("the routes are not refreshed")
	}
	f.run(2 * time.Second)
	f.expect("the read is free to go elsewhere", outcomes{read: proto.ErrInvalidState})
	f.target.reply(&f.target.requests[0], proto.ErrOK)
	f.expect("it goes on", outcomes{write: proto.ErrOK})
	f.received("it goes on", f.target, write, read, f.ask(proto.CodePut))
}

func TestWriteOnIdleConnectionWaitsForPing(t *testing.T) {
	f := connected(t)
	f.run(2 * verifyAfter)
	write, read := f.ask(proto.CodePut), f.ask(proto.CodeGet)
	f.received("before the answer", f.target)
	f.run(turn)
	f.received("after the answer", f.target, write, read)

	f = connected(t)
	f.target.vanish()
	f.run(2 * verifyAfter)
	write = f.ask(proto.CodePut)
	f.run(600 * time.Millisecond)
	f.expect("the host has vanished", outcomes{write: proto.ErrInvalidState})
	f.received("the host has vanished", f.target)
	if f.suspected == 0 {
		t.Error("the routes are not refreshed")
	}
}

func TestSilentPeerIsRedialledUnlessWritesWait(t *testing.T) {
	f := connected(t)
	f.run(time.Second)
	f.Avoid(next)
	f.run(3 * turn)
	write := f.ask(proto.CodePut)
	f.received("on the new connection", f.target, write)

	f.target.answers = false
	f.run(600 * time.Millisecond)
	f.Avoid(next)
	f.run(turn)
	f.expect("only the new write ends", outcomes{f.ask(proto.CodePut): proto.ErrInvalidState})
	if f.target.drops != 1 {
		t.Errorf("%d drops, want 1", f.target.drops)
	}
	f.target.retransmits = 1
	f.run(2 * watchInterval)
	f.expect("the host acknowledges nothing", outcomes{write: proto.ErrTimeout})
}

func TestStoppingServerRejectsUnreadWrites(t *testing.T) {
	f := connected(t)
	read, unread := f.ask(proto.CodePut), f.ask(proto.CodePut)
	notice := proto.ClosingNotice{LastRead: int32(f.target.requests[0].Seq)}
	_, _, err := f.target.link.Data(nil, notice.Append(nil))
	if err == nil {
		t.Fatal("the connection stays open after the notice")
	}
	later := f.ask(proto.CodePut)
	f.target.link.Down(nil, err)
	f.expect("stopped", outcomes{read: proto.ErrTimeout, unread: proto.ErrInvalidState, later: proto.ErrInvalidState})
}
