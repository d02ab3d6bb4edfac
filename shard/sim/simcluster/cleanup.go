package simcluster

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"pegasus/clientlib"
	"pegasus/netcore/disk"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/simnet"
)

// Virtual runs a test that calls Start on virtual time. Unlike Test, it looks for remaining
// goroutines only after the test's cleanups. The test must not be parallel, and has no subtests.
func Virtual(t *testing.T, test func(*testing.T)) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for range 2 { // see inBubble
		runtime.GC()
		defer runtime.GC()
	}
	var leak error
	defer func() {
		if leak != nil {
			_ = recover() // synctest reports the same goroutines
			t.Error(leak)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() {
			time.Sleep(exitTime)
			leak = remainingGoroutines()
		})
		time.Sleep(time.Until(Epoch))
		test(t)
	})
}

// Start starts a cluster within Virtual, and stops it when the test ends. It joins the network of
// the test's earlier clusters, does not wait for registrations, and ignores LargeCount and ColdShare.
func Start(t testing.TB, o Options, earlier ...*Cluster) *Cluster {
	t.Helper()
	o.fillDefaults()
	root, err := newRoot()
	testenv.Must(t, err)
	c := &Cluster{Options: o, root: root}
	t.Cleanup(func() {
		c.close()
		if err := errors.Join(append(c.failures, os.RemoveAll(root))...); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Log(c.Logs(200))
		}
	})
	network := simnet.New(o.Seed, o.Links)
	if len(earlier) > 0 {
		network = earlier[0].Network
	}
	testenv.Must(t, c.startIn(network, 10*len(earlier)))
	return c
}

// startIn starts the servers in the subnets after base, with the directories that onebox gives them.
func (c *Cluster) startIn(network *simnet.Network, base int) error {
	c.Network, c.clients, c.logs = network, network.Start(ClientIP), newLogs()
	c.logger = zap.New(&logCore{logs: c.logs})
	for i := range c.MetaCount {
		s := c.addServer("meta", base+1, i)
		s.dir = filepath.Join(s.dir, "data")
		c.Metas = append(c.Metas, s)
	}
	for i := range c.ReplicaCount {
		s := c.addServer("replica", base+2, i)
		s.dir = filepath.Join(s.dir, "data")
		s.Disk = &Disk{dir: s.dir, logs: disk.NewMem(c.Seed), rand: rand.New(rand.NewPCG(c.Seed, uint64(base+i))), syncTime: c.SyncTime}
		c.Replicas = append(c.Replicas, s)
	}
	err := os.WriteFile(c.secretFile(), []byte(clusterSecret), 0o600)
	for _, s := range slices.Concat(c.Metas, c.Replicas) {
		err = errors.Join(err, os.MkdirAll(s.dir, 0o755), s.Start())
	}
	if err == nil {
		c.Client, err = c.NewClient(clientlib.Options{})
	}
	return err
}

// Dir has a directory NAME/data for each server of a cluster from Start. Shard logs are in memory.
func (c *Cluster) Dir() string { return c.root }

// Complete makes o the options of a client of the cluster, as NewClient does.
func (c *Cluster) Complete(o *clientlib.Options) { c.completeOptions(o) }

// Wipe erases the files of a server that is not running.
func (s *Server) Wipe() error {
	if s.Disk != nil {
		s.Disk.logs = disk.NewMem(s.cluster.Seed)
	}
	return os.RemoveAll(s.dir)
}
