package relay

import (
	"testing"

	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// Requests are relayed for sessions that this node has served, after their one rejection, and for
// as long as the primary is known.
func TestWhoIsPassedOn(t *testing.T) {
	r := newFixture(t)
	h := r.host
	get := proto.Request{Code: proto.CodeGet, GPID: part, TimeoutMS: 1000}
	known := session.Dest{Ref: loop.Ref{Slot: 1, Gen: 1}, Known: true}
	pass := func(what string, d session.Dest, req proto.Request, want bool) {
		t.Helper()
		if got := r.Pass(d, &req, false); got != want {
			t.Errorf("%s: %v", what, got)
		}
	}
	pass("nobody leads", known, get, false)
	r.SetSuccessor(part, next)
	pass("a stranger", session.Dest{Ref: known.Ref}, get, false)
	pass("the first request is refused, so that the client asks meta", known, get, false)
	pass("the second one", known, get, true)
	if other := (session.Dest{Ref: loop.Ref{Slot: 3, Gen: 1}, Known: true}); !r.Pass(other, &get, true) {
		t.Error("a client that must not ask meta is refused")
	}
	relayed := get
	relayed.Relayed = true
	pass("one that was passed on already", known, relayed, false)
	scan := proto.Request{Code: proto.CodeScan, GPID: part}
	pass("a scan of a session that was not told", session.Dest{Ref: loop.Ref{Slot: 2, Gen: 1}, Known: true}, scan, true)
	if !r.Waiting() {
		t.Error("nobody waits")
	}
	h.now += int64(rejectInterval)
	pass("after a while it is told again", known, get, false)
	h.step(maxReplyWait + 1)
	if r.Waiting() {
		t.Error("clients that have given up are waited for")
	}
	h.now += int64(successorTTL)
	pass("nobody remembers who leads", known, get, false)
	r.SetSuccessor(part, proto.NodeID{9})
	pass("the one who leads is not to be found", known, get, false)
	r.Stop()
}
