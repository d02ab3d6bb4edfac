package shard

import (
	"testing"

	"pegasus/shard/nodetest/fixture"
)

func newCluster(t testing.TB, shards int, change ...func(*Options)) *cluster {
	t.Helper()
	c := &cluster{T: t, Meta: fixture.NewFakeMeta(t), Dir: t.TempDir()}
	c.Opts = NodeOptions(t, c.Dir, shards, c.Meta.Addr())
	for _, fn := range change {
		fn(&c.Opts)
	}
	c.Start()
	return c
}
