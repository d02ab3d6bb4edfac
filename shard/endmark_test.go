package shard

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// storeClusterVersion names a cluster UUID, with which the server stores the version.
func (c *cluster) storeClusterVersion() {
	onShard(c.node, 0, func(*Shard) { (&metaServer{c.node}).Assign(&proto.Assignments{Cluster: proto.ClusterUUID{7}}, false) })
	testenv.Eventually(c.t, "the version is stored", func() bool { return c.node.cluster.StoredVersion() > 0 })
}

func TestEndMarkWaitsForTheStoredClusterVersion(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.table(1, 1, nil)
	mark := c.node.logDir(0) + ".end"
	fill(c.dial(), 1, 1, 3, "v")
	if _, err := os.Stat(mark); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("an earlier release could still start, and the mark exists: %v", err)
	}
	c.storeClusterVersion()
	fill(c.dial(), 1, 1, 3, "w")
	_, err := os.Stat(mark)
	testenv.Must(t, err)
}

func TestMissingLogFailsAReplicaOnlyAfterACrash(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.table(1, 1, nil)
	c.storeClusterVersion()
	removeLog := func(dir string) { testenv.Must(t, os.RemoveAll(filepath.Join(dir, "slog", "shard-0"))) }
	fill(c.dial(), 1, 1, 10, "v")
	c.stop()
	removeLog(c.dir)
	c.start()
	c.served(1, 1)
	checkFill(c.dial(), 1, 1, 10, "v")

	fill(c.dial(), 1, 1, 10, "w")
	c.crash(1, removeLog)
	c.failed(proto.GPID{App: 1})
}
