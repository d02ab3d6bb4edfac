package testenv

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// The gate repeats a test whose only fault is a wait that timed out. A test's output does not
// distinguish errors from log lines, so under the gate such a wait prints TimeoutMark and skips the
// test. Package testing still fails it for any other error: an earlier one, one of a cleanup or of
// another goroutine, or a data race.
const (
	// EnvMarkTimeouts is set by a runner that treats TimeoutMark as a failure.
	EnvMarkTimeouts = "PEGASUS_MARK_TIMEOUTS"
	TimeoutMark     = "WAIT TIMED OUT:"
)

var markTimeouts = os.Getenv(EnvMarkTimeouts)

// A test that runs itself in a child process may discard the child's output, and the mark with it.
func init() { _ = os.Unsetenv(EnvMarkTimeouts) }

// TimeoutEnv returns the environment entry for a child test whose whole output the caller logs.
func TimeoutEnv() string { return EnvMarkTimeouts + "=" + markTimeouts }

// TimedOut ends a test whose wait for a state has timed out.
func TimedOut(t testing.TB, format string, args ...any) {
	t.Helper()
	if markTimeouts != "" {
		t.Skipf(TimeoutMark+" "+format, args...)
	}
	t.Fatalf(format, args...)
}

// Must ends a test if err is not nil. An error of Poll counts as TimedOut only if it is not
// wrapped, because a checker may have joined it with its findings.
func Must(t testing.TB, err error) {
	t.Helper()
	if _, timeout := err.(*timeoutError); timeout {
		TimedOut(t, "%v", err)
	} else if err != nil {
		t.Fatal(err)
	}
}

type timeoutError struct {
	limit time.Duration
	last  error
}

func (e *timeoutError) Error() string { return fmt.Sprintf("timed out after %v: %v", e.limit, e.last) }
func (e *timeoutError) Unwrap() error { return e.last }
