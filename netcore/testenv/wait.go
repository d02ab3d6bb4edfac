package testenv

import (
	"errors"
	"testing"
	"time"
)

// Timeout bounds a wait. It is generous because only a failing test uses it up.
const Timeout = 90 * time.Second

// ExtraTime is added by the harnesses to the limits of package timelimit. The sums stay below
// Timeout, so that a failing test shows the server's error.
const ExtraTime = time.Minute

// The pause between two checks grows with the time already waited: a short wait ends promptly, and
// a long wait leaves the processor to the servers under test.
const (
	minPause = time.Millisecond
	maxPause = 100 * time.Millisecond
)

var errFalse = errors.New("the condition is still false")

// Eventually waits until cond holds, and fails the test after Timeout.
func Eventually(t testing.TB, description string, cond func() bool) {
	t.Helper()
	Succeeds(t, description, func() error {
		if !cond() {
			return errFalse
		}
		return nil
	})
}

// Succeeds waits until check returns nil, and fails the test with the last error after Timeout.
func Succeeds(t testing.TB, description string, check func() error) {
	t.Helper()
	if err := Poll(Timeout, check); err != nil {
		TimedOut(t, "waiting for %s: %v", description, err)
	}
}

// Converges is Succeeds for a check of data, such as the equality of two copies. Its timeout may be
// a lost write, so the gate never repeats the test.
func Converges(t testing.TB, description string, check func() error) {
	t.Helper()
	if err := Poll(Timeout, check); err != nil {
		t.Fatalf("waiting for %s: %v", description, err)
	}
}

// Poll calls check until it returns nil, and returns its last error once limit has passed. It is
// for waits whose limit is part of the test, and for goroutines that must not call Fatal.
func Poll(limit time.Duration, check func() error) error {
	for start := time.Now(); ; {
		// Read before the check, so that a process that was paused checks once more.
		waited := time.Since(start)
		err := check()
		if err == nil {
			return nil
		}
		if waited >= limit {
			return &timeoutError{limit, err}
		}
		time.Sleep(min(max(waited/16, minPause), maxPause))
	}
}
