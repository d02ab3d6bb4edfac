package session

import "testing"

// However large the values are, requests under way never ask for much more than a session may leave
// unread; small replies let thousands of them be under way.
func TestFlow(t *testing.T) {
	const maxOutbound = 128 << 20
	most := func(f *flow) int {
		n := 0
		for !f.full(n, maxOutbound) && n < 1<<20 {
			n++
		}
		return n
	}
	f := flow{expected: firstReply}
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
			f.arrived(step.size)
		}
		if n := most(&f); n < step.least || n > step.most {
			t.Errorf("after %d replies of %d bytes: %d requests under way, want %d to %d", step.replies, step.size, n, step.least, step.most)
		}
	}
}
