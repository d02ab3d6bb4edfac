// Package nodetest starts replica servers for tests. Its subfolders hold, by subject, the tests
// that need only the public surface of package shard.
package nodetest

import (
	"testing"

	"pegasus/shard"
	"pegasus/shard/nodetest/fixture"
)

// Cluster is one node and its fake meta.
type Cluster = fixture.Cluster[shard.Options, *shard.Node]

// NewCluster starts a node with NodeOptions and some changes to them. It stops with the test.
func NewCluster(t testing.TB, shards int, change ...func(*shard.Options)) *Cluster {
	t.Helper()
	c := fixture.NewCluster(t, shard.Start, func(o *shard.Options) fixture.OptionFields {
		return fixture.OptionFields{
			Listen: &o.Listen, ShardPort: &o.ShardPort, Shards: &o.Shards, DataDirs: &o.DataDirs, Login: &o.Login,
		}
	})
	c.Opts = NodeOptions(t, c.Dir, shards, c.Meta.Addr())
	for _, fn := range change {
		fn(&c.Opts)
	}
	c.Start()
	return c
}
