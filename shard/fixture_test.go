package shard

import (
	"testing"
)

func newCluster(t testing.TB, shards int, change ...func(*Options)) *cluster {
	t.Helper()
	c := &cluster{t: t, meta: newFakeMeta(t), dir: t.TempDir()}
	c.opts = testOptions(t, c.dir, shards, c.meta.addr())
	for _, fn := range change {
		fn(&c.opts)
	}
	c.start()
	return c
}
