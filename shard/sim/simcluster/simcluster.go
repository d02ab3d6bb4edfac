// Package simcluster runs a cluster of the shipped meta servers and replica servers in one process,
// on the virtual time of package testing/synctest. A minute of an idle cluster takes a fraction of
// a second, and no result depends on the speed of the machine.
//
// Only the outside is replaced: sockets and names by package simnet, the timing and the faults of
// disks (disk.go), and RocksDB by engine/mem. So there is no TLS, and no backup, bulk load or
// scrub, which read RocksDB's files. All hosts have the same clock. Computing takes no time, so a
// script that never ends hangs the run.
//
// Clusters run one at a time, because the servers share pools and the planted bugs.
package simcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/shelltest"
	"pegasus/engine/redis/keystore"
	"pegasus/metasvc"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/simnet"
	"pegasus/shard"
)

const (
	clusterName   = "simulated"
	clusterSecret = "the secret of a simulated cluster"
)

// Options describe a cluster. The zero value has one meta server and three replica servers with the
// default timing, in one data centre.
type Options struct {
	Seed                    uint64 // of the delays and the power losses
	MetaCount, ReplicaCount int
	Links                   simnet.Options
	SyncTime                time.Duration // the mean of a disk
	ColdShare               float64       // of the records that a read does not find in memory
	LargeCount              int           // replaces keystore.LargeCount
	TwoDisks                bool          // a replica server has both DiskTags
	Names, Logins           bool          // servers have host names; logins are required
	Zones                   []string      // of the replica servers, in their order

	// Meta and Replica, if set, change the options of each server before it starts.
	Meta    func(*metasvc.Options)
	Replica func(*shard.Options)
}

func (o *Options) fillDefaults() {
	o.MetaCount, o.ReplicaCount = cmp.Or(o.MetaCount, 1), cmp.Or(o.ReplicaCount, 3)
	o.Links = cmp.Or(o.Links, simnet.Options{Latency: 200 * time.Microsecond, Turn: 20 * time.Microsecond, Window: 1 << 20})
	o.SyncTime, o.LargeCount = cmp.Or(o.SyncTime, time.Millisecond), cmp.Or(o.LargeCount, keystore.LargeCount)
}

// Cluster is a running cluster.
type Cluster struct {
	Options
	Network         *simnet.Network
	Metas, Replicas []*Server
	// Client and Admin have every permission.
	Client *clientlib.Client
	Admin  admin.Admin

	root    string
	clients *simnet.Process
	logs    *logs
	logger  *zap.Logger

	mu       sync.Mutex
	failures []error
	retired  []*Server // former meta servers
}

// ClientIP is the host of all clients.
var ClientIP = netip.MustParseAddr("127.0.3.1")

// Test runs a test in a new cluster, on virtual time.
func Test(t *testing.T, o Options, test func(*testing.T, *Cluster)) {
	t.Helper()
	testenv.Must(t, Virtual(t, func(t *testing.T) { test(t, Start(t, o)) }))
}

// Start starts a cluster within Virtual, in the network of the test's earlier clusters. It stops the
// cluster when the test ends, and shows the servers' logs if the test has failed.
func Start(t testing.TB, o Options, earlier ...*Cluster) *Cluster {
	t.Helper()
	c := &Cluster{Options: o}
	t.Cleanup(func() {
		if err := c.close(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Log(c.Logs(200))
		}
	})
	testenv.Must(t, c.start(earlier))
	return c
}

// Run is Test for a caller that goes on after a failure. It returns an error if a server fails, or if
// a goroutine outlives the cluster.
func Run(t *testing.T, o Options, f func(*Cluster)) (err error) {
	leak := Virtual(t, func(*testing.T) {
		c := &Cluster{Options: o}
		defer func() { err = errors.Join(err, c.close()) }()
		if err = c.start(nil); err != nil {
			err = fmt.Errorf("%w\n%s", err, c.Logs(50))
			return
		}
		f(c)
	})
	return errors.Join(err, leak)
}

// newRoot prefers a directory in memory, because the servers sync their small files.
func newRoot() (string, error) {
	if root, err := os.MkdirTemp("/dev/shm", "pegasus-sim"); err == nil {
		return root, nil
	}
	return os.MkdirTemp("", "pegasus-sim")
}

func (c *Cluster) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failures = append(c.failures, err)
}

// start returns when all servers have registered.
func (c *Cluster) start(earlier []*Cluster) (err error) {
	c.fillDefaults()
	keystore.SetLargeCount(c.LargeCount)
	if len(earlier) == 0 {
		c.Network = simnet.New(c.Seed, c.Links)
	} else {
		c.Network = earlier[0].Network
	}
	c.clients, c.logs = c.Network.Start(ClientIP), newLogs()
	c.logger = zap.New(&logCore{logs: c.logs})
	c.root, err = newRoot()
	if err != nil {
		return err
	}
	subnets := 10 * len(earlier)
	for i := range c.MetaCount {
		c.Metas = append(c.Metas, c.addServer("meta", subnets+1, i))
	}
	for i := range c.ReplicaCount {
		s := c.addServer("replica", subnets+2, i)
		s.Disk = newDisk(s.dir, c.Seed+uint64(i), &c.Options)
		if i < len(c.Zones) {
			s.zone = c.Zones[i]
		}
		c.Replicas = append(c.Replicas, s)
	}
	err = os.WriteFile(c.secretFile(), []byte(clusterSecret), 0o600)
	for _, s := range slices.Concat(c.Metas, c.Replicas) {
		if err == nil {
			err = s.Start()
		}
	}
	if err != nil {
		return err
	}
	c.Client, err = c.NewClient(clientlib.Options{})
	if err != nil {
		return err
	}
	c.Admin = admin.New(c.Client)
	return Await(time.Minute, func(ctx context.Context) error {
		nodes, err := c.Client.ListNodes(ctx, proto.NodeAlive)
		if err == nil && len(nodes) < len(c.Replicas) {
			err = fmt.Errorf("%d replica servers have registered", len(nodes))
		}
		return err
	})
}

// close returns the failures of the servers.
func (c *Cluster) close() error {
	if c.Client != nil {
		_ = c.Client.Close() // always nil
	}
	c.clients.Kill(false)
	var stopped sync.WaitGroup
	for _, s := range slices.Concat(c.Metas, c.Replicas, c.retired) {
		if s.Running() {
			c.logs.mute(s.Name, true)
			s.process.Kill(false)
			stopped.Go(s.discard)
		}
	}
	stopped.Wait()
	keystore.SetLargeCount(keystore.LargeCount)
	return errors.Join(append(c.failures, os.RemoveAll(c.root))...)
}

// Dir has a directory NAME/data for each server, as that of a onebox has. Shard logs are in memory.
func (c *Cluster) Dir() string { return c.root }

func (c *Cluster) secretFile() string { return filepath.Join(c.root, "secret") }

func (c *Cluster) metaAddresses() (addresses []string) {
	for _, m := range c.metas() {
		addresses = append(addresses, m.Address())
	}
	return addresses
}

// NewClient returns a client of the cluster, which the caller closes. Without a user it has every
// permission.
func (c *Cluster) NewClient(o clientlib.Options) (*clientlib.Client, error) {
	c.Complete(&o)
	return clientlib.Dial(o)
}

// Complete makes o the options of a client of the cluster.
func (c *Cluster) Complete(o *clientlib.Options) {
	o.Metas, o.Dial, o.Logger = c.metaAddresses(), c.clients.Dial, slog.New(slog.DiscardHandler)
	o.Resolve = c.clients.LookupHost
	if c.Logins && o.User == "" {
		o.ClusterSecret = c.secretFile()
	}
}

// Shell runs a command of pegasus-shell with every permission, and returns its output.
func (c *Cluster) Shell(ctx context.Context, args ...string) (string, error) {
	return shelltest.Run(ctx, c.metaAddresses(), c.Complete, args...)
}

// Await calls try until it succeeds or some time has passed, and returns its last error.
func Await(limit time.Duration, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for {
		err := try(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("after %v: %w", limit, err)
		case <-time.After(100 * time.Millisecond):
		}
	}
}
