package metalink

import (
	"testing"
	"time"
)

// The patience with a meta server that does not answer Hello grows up to a limit, and says nothing
// about other ones. One that leads must answer beacons in time, as ever.
func TestPatience(t *testing.T) {
	l := New(Config{Metas: &Members{Configured: []string{"a", "b"}}, AckTimeout: 3 * time.Second}, nil, nil, nil)
	l.address = "a"
	for _, want := range []time.Duration{3, 6, 12, 24, 48, 48} {
		if got := l.ackTimeout(); got != want*time.Second {
			t.Errorf("%v in place of %v s", got, want)
		}
		l.unanswered["a"]++
	}
	l.address = "b"
	if got := l.ackTimeout(); got != 3*time.Second {
		t.Errorf("%v with another one", got)
	}
	l.address, l.up = "a", true
	if got := l.ackTimeout(); got != 3*time.Second {
		t.Errorf("%v with a leader", got)
	}
}
