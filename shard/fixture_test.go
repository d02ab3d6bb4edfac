package shard

import (
	"testing"

	"pegasus/netcore/access"
	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest/fixture"
)

// patience is how long a test waits for a condition before it gives up; only a failing test ever
// waits so long.
const patience = testenv.Timeout

// These are the functions of the same names in package nodetest, which imports this package and
// so cannot be imported here. TestMain, which is in an external test package, sets them.
var (
	NewCluster    func(t testing.TB, shards int, change ...func(*Options)) *fixture.Cluster[Options, *Node]
	NodeOptions   func(t testing.TB, dir string, shards int, metas ...string) Options
	WithMetaProxy func(*fixture.MetaProxy) func(*Options)
	Guarded       func(testing.TB, access.Mode) func(*Options)
	TwoDisks      func(testing.TB) func(*Options)
	WithFolder    func(testing.TB) (root string, change func(*Options))
	WithRedisPort func(*testing.T) func(*Options)
)

// cluster is one node and its fake meta, with the methods that look into the node.
type cluster struct {
	*fixture.Cluster[Options, *Node]
}

func newCluster(t testing.TB, shards int, change ...func(*Options)) *cluster {
	t.Helper()
	return &cluster{NewCluster(t, shards, change...)}
}
