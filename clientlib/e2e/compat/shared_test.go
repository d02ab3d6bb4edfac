package compat

import (
	"testing"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
)

// TestSharedCluster runs the tests that need only tables of their own, on one cluster.
func TestSharedCluster(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, onebox.Options{Metas: 1, Shards: 2, Redis: true, Tables: []onebox.Table{
		{Name: "r", Partitions: 8, Replicas: 3}, // database 0
		{Name: "places", Partitions: 4, Replicas: 3},
		{Name: "places_geo", Partitions: 8, Replicas: 3},
		{Name: "ops", Partitions: 8, Replicas: 3},
	}})
	// This recording has a FLUSHALL, which empties every table, so it runs before the others.
	t.Run("RedisRecordings", func(t *testing.T) { redisRecordings(t, c) })
	for name, test := range map[string]func(*testing.T, *testcluster.Cluster){
		"RedisGeoRecordings":     redisGeoRecordings,
		"Operations":             operationsOnRealServers,
		"RedisConcurrentClients": redisConcurrentClients,
		"RedisConcurrentSpread":  redisConcurrentSpread,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, c)
		})
	}
}
