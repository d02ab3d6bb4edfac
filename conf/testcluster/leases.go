package testcluster

import (
	"strings"
	"sync"
	"testing"

	"pegasus/netcore/testenv"
	"pegasus/netcore/timelimit"
)

// testSet holds the names of top-level tests.
type testSet struct{ names sync.Map }

func topLevel(t testing.TB) string {
	name, _, _ := strings.Cut(t.Name(), "/")
	return name
}

func (s *testSet) add(t testing.TB) { s.names.Store(topLevel(t), true) }

func (s *testSet) has(t testing.TB) bool {
	_, found := s.names.Load(topLevel(t))
	return found
}

var shortLeases, defaultLimits testSet

// ShortLeases gives the clusters of a test and its subtests the default leases of a few seconds,
// or those of a [replication] table in Options.ReplicaExtra. A test needs them if it waits for a
// failover or restarts a member of a group: both last as long as a lease. It implies DefaultLimits.
func ShortLeases(t testing.TB) {
	shortLeases.add(t)
	DefaultLimits(t)
}

// DefaultLimits keeps LongLimits from the clusters of a test and its subtests. A test needs that if
// it waits for a request to time out or to be shed, or shows that a request meets its limit.
func DefaultLimits(t testing.TB) { defaultLimits.add(t) }

// LongLimits is the entry of Options.Env that lengthens the limits of package timelimit.
var LongLimits = timelimit.EnvExtra + "=" + testenv.ExtraTime.String()
