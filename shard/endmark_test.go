package shard

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/nodetest/fixture"
)

// storeClusterVersion names a cluster UUID, with which the server stores the version.
func (c *cluster) storeClusterVersion() {
	onShard(c.Node, 0, func(*Shard) { (&metaServer{c.Node}).Assign(&proto.Assignments{Cluster: proto.ClusterUUID{7}}, false) })
	testenv.Eventually(c.T, "the version is stored", func() bool { return c.Node.cluster.StoredVersion() > 0 })
}

func TestEndMarkWaitsForTheStoredClusterVersion(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 1, nil)
	mark := c.Node.logDir(0) + ".end"
	fixture.Fill(c.Dial(), 1, 1, 3, "v")
	if _, err := os.Stat(mark); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("an earlier release could still start, and the mark exists: %v", err)
	}
	c.storeClusterVersion()
	fixture.Fill(c.Dial(), 1, 1, 3, "w")
	_, err := os.Stat(mark)
	testenv.Must(t, err)
}

func TestMissingLogFailsAReplicaOnlyAfterACrash(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 1, nil)
	c.storeClusterVersion()
	removeLog := func(dir string) { testenv.Must(t, os.RemoveAll(filepath.Join(dir, "slog", "shard-0"))) }
	fixture.Fill(c.Dial(), 1, 1, 10, "v")
	c.Stop()
	removeLog(c.Dir)
	c.Start()
	c.Served(1, 1)
	fixture.CheckFill(c.Dial(), 1, 1, 10, "v")

	fixture.Fill(c.Dial(), 1, 1, 10, "w")
	c.Crash(1, removeLog)
	c.Failed(proto.GPID{App: 1})
}
