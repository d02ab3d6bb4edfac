package session

import (
	"testing"

	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/membudget"
)

// However large the values are, requests under way never ask for much more than a session may leave
// unread; small replies let thousands of them be under way.
func TestFlow(t *testing.T) {
	const maxOutbound = 128 << 20
	most := func(f *flow) int {
		n := 0
		for !f.reads.full(n, maxOutbound) && n < 1<<20 {
			n++
		}
		return n
	}
	f := flow{reads: firstReply}
	for _, step := range []struct {
		replies, size, least, most int
	}{
		{0, 0, 65, 65},               // nothing is known yet
		{100, 100, 100_000, 1 << 20}, // gets of small values
		{1, 1 << 20, 17, 17},         // one large value is a warning
		{1, 40 << 20, fewReplies, fewReplies},
		{200, 1000, 10_000, 20_000},
	} {
		for range step.replies {
			f.arrived(step.size, false)
		}
		if n := most(&f); n < step.least || n > step.most {
			t.Errorf("after %d replies of %d bytes: %d requests under way, want %d to %d", step.replies, step.size, n, step.least, step.most)
		}
	}
}

// Only the size of their own replies limits the writes in flight.
func TestWritesAreEstimatedApartFromReads(t *testing.T) {
	st := New()
	s, r := &loop.Session{State: st}, NewReplies(Config{MaxOutbound: 128 << 20})
	st.flow.arrived(1<<20, false)
	st.flow.arrived(membudget.Tiny, true)
	write := &proto.Request{Code: proto.CodeCheckAndSet}
	for range 10_000 {
		st.Received(write)
		st.Classify(new(Dest), write)
	}
	if r.Crowded(s, st) || st.Load() != 0 || st.flow.promised != 0 {
		t.Errorf("writes with tiny replies count as %d reads and %d bytes", st.Load(), st.flow.promised)
	}
	st.flow.arrived(1<<20, true)
	if !r.Crowded(s, st) {
		t.Error("writes with large replies are not limited")
	}
	for range 10_000 {
		r.answered(s, true, false, true)
	}
	if r.Crowded(s, st) || st.writes != 0 || st.flow.promised != 0 {
		t.Errorf("%d writes and %d bytes are left", st.writes, st.flow.promised)
	}
}
