package shard_test

import (
	"testing"

	"pegasus/shard"
	"pegasus/shard/nodetest"
)

// TestMain lends the helpers of nodetest to the tests inside package shard; see fixture_test.go.
func TestMain(m *testing.M) {
	shard.NewCluster = nodetest.NewCluster
	shard.NodeOptions = nodetest.NodeOptions
	shard.WithMetaProxy = nodetest.WithMetaProxy
	shard.Guarded = nodetest.Guarded
	shard.TwoDisks = nodetest.TwoDisks
	shard.WithFolder = nodetest.WithFolder
	shard.WithRedisPort = nodetest.WithRedisPort
	nodetest.Main(m)
}
