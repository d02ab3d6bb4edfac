package session

import (
	"testing"

	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
)

// The blocked commands of a whole server must not pause its connection to a primary.
func TestWaitingRequestsAreNoLoad(t *testing.T) {
	const maxOutbound = 64 << 20
	st := New()
	s, r := &loop.Session{State: st}, NewReplies(Config{MaxOutbound: maxOutbound})
	for range 20_000 {
		st.Received(&proto.Request{Code: proto.CodeRedisWait})
	}
	st.Received(&proto.Request{Code: proto.CodeGet})
	r.answered(s, true, true, false)
	if st.Load() != 1 || r.Waits(s, st) {
		t.Errorf("the load is %d of %d requests", st.Load(), st.InFlight)
	}
}

// A closing notice with an earlier number would declare executed writes unread.
func TestCancellationLeavesTheLastReadRequest(t *testing.T) {
	st := New()
	st.Received(&proto.Request{Code: proto.CodePut, Seq: 9})
	st.Received(&proto.Request{Code: proto.CodeCancel, Seq: 3})
	if st.LastRead != 9 {
		t.Errorf("the last request that was read is %d", st.LastRead)
	}
}
