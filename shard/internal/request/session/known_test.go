package session

import (
	"testing"

	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
)

// A session is known when it was given a result, which only a primary gives: refusals do not count,
// nor does anything once it asks secondaries, too.
func TestKnownSessions(t *testing.T) {
	r, st := newReplies(0), New()
	s := &loop.Session{State: st}
	for i, step := range []struct {
		backup, known, served bool
	}{{}, {}, {served: true}, {known: true}, {known: true, served: true}, {backup: true}, {served: true}, {}} {
		if known := st.Received(&proto.Request{Backup: step.backup}); known != step.known {
			t.Errorf("request %d: known is %v", i, known)
		}
		r.answered(s, step.served, false, false)
		if st.InFlight != 0 {
			t.Errorf("request %d: %d are under way", i, st.InFlight)
		}
	}
}
