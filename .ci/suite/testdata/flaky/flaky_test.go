// Package flaky has tests that go wrong in their first run, each in another way.
package flaky

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"pegasus/netcore/testenv"
)

// first leaves a file for each run of a test, and reports whether this is the first run.
func first(t *testing.T) bool {
	dir := filepath.Join(os.Getenv("RUNS"), t.Name())
	fresh := os.Mkdir(dir, 0o755) == nil
	_, err := os.MkdirTemp(dir, "")
	testenv.Must(t, err)
	return fresh
}

func noLeader() error { return errors.New("no leader") }

func timeOut(t *testing.T) { testenv.Must(t, testenv.Poll(0, noLeader)) }

func TestTimeout(t *testing.T) {
	if first(t) {
		synctest.Test(t, func(t *testing.T) { testenv.Succeeds(t, "an election", noLeader) })
	}
}

func TestTimeoutInSubtest(t *testing.T) {
	if first(t) {
		t.Run("sub", timeOut)
	}
}

func TestTimeoutTwice(t *testing.T) {
	first(t)
	timeOut(t)
}

func TestWrongValue(t *testing.T) {
	if first(t) {
		t.Error("got 1, want 2: timed out")
	}
}

func TestWrongValueBeforeTimeout(t *testing.T) {
	if first(t) {
		t.Error("got 1, want 2")
		timeOut(t)
	}
}

func TestCheckerAfterTimeout(t *testing.T) {
	if first(t) {
		t.Cleanup(func() { t.Error("not linearizable") })
		t.Run("sub", timeOut)
	}
}

func TestFindingJoinedWithTimeout(t *testing.T) {
	if first(t) {
		testenv.Must(t, errors.Join(errors.New("a lost write"), testenv.Poll(0, noLeader)))
	}
}

func TestDivergence(t *testing.T) {
	if first(t) {
		synctest.Test(t, func(t *testing.T) { testenv.Converges(t, "equal copies", noLeader) })
	}
}

func TestServerPanic(t *testing.T) {
	if first(t) {
		t.Cleanup(func() { t.Log("replica1 has crashed:\npanic: index out of range") })
		timeOut(t)
	}
}

func TestRaceReport(t *testing.T) {
	if first(t) {
		t.Log("WARNING: DATA RACE")
		timeOut(t)
	}
}

func TestPanic(t *testing.T) {
	if first(t) {
		defer func() { panic("after the timeout") }()
		timeOut(t)
	}
}
