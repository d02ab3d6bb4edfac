package testcluster

import (
	"runtime"
	"strings"
	"sync"
	"testing"
)

// shortLeaseTests holds the names of the top-level tests that have called ShortLeases.
var shortLeaseTests sync.Map

// ShortLeases gives the clusters of a test and its subtests the default leases of a few seconds,
// or those of a [replication] table in Options.ReplicaExtra. A test needs them if it waits for a
// failover or restarts a member of a group: both last as long as a lease.
//
// The call must stand in the test function itself. That is how .ci/suite finds the test, to run
// it with no CPU-heavy stage beside it.
func ShortLeases(t testing.TB) {
	t.Helper()
	caller, _, _, _ := runtime.Caller(1)
	if !strings.HasSuffix(runtime.FuncForPC(caller).Name(), "."+t.Name()) {
		t.Fatal("ShortLeases must be called in the test function itself, where .ci/suite finds it")
	}
	shortLeaseTests.Store(t.Name(), true)
}

func hasShortLeases(t testing.TB) bool {
	top, _, _ := strings.Cut(t.Name(), "/")
	_, short := shortLeaseTests.Load(top)
	return short
}
