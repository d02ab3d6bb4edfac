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
	Names, Logins           bool          // servers have host names; logins are required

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
}

// ClientIP is the host of all clients.
var ClientIP = netip.MustParseAddr("127.0.3.1")

// Test runs a test in a new cluster, and shows the servers' logs if it fails. The test must not be
// parallel.
func Test(t *testing.T, o Options, test func(*testing.T, *Cluster)) {
	t.Helper()
	err := Run(t, o, func(t *testing.T, c *Cluster) {
		defer func() {
			if t.Failed() {
				t.Log(c.Logs(200))
			}
		}()
		test(t, c)
	})
	if err != nil {
		t.Error(err)
	}
}

// Run calls f with a new cluster whose servers have all registered. It returns an error if a server
// fails, or if a goroutine outlives the cluster.
func Run(t *testing.T, o Options, f func(*testing.T, *Cluster)) error {
	o.fillDefaults()
	root, err := newRoot()
	if err != nil {
		return err
	}
	defer os.RemoveAll(root)
	keystore.SetLargeCount(o.LargeCount)
	defer keystore.SetLargeCount(keystore.LargeCount)
	c := &Cluster{Options: o, root: root}
	leak := inBubble(t, func(t *testing.T) {
		defer c.close()
		if err := c.start(); err != nil {
			c.fail(fmt.Errorf("%w\n%s", err, c.Logs(50)))
			return
		}
		f(t, c)
	})
	return errors.Join(append(c.failures, leak)...)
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

func (c *Cluster) start() error {
	c.Network = simnet.New(c.Seed, c.Links)
	c.clients, c.logs = c.Network.Start(ClientIP), newLogs()
	c.logger = zap.New(&logCore{logs: c.logs})
	for i := range c.MetaCount {
		c.Metas = append(c.Metas, c.addServer("meta", 1, i))
	}
	for i := range c.ReplicaCount {
		s := c.addServer("replica", 2, i)
		s.Disk = newDisk(s.dir, c.Seed+uint64(i), &c.Options)
		c.Replicas = append(c.Replicas, s)
	}
	err := os.WriteFile(c.secretFile(), []byte(clusterSecret), 0o600)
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

func (c *Cluster) close() {
	if c.Client != nil {
		_ = c.Client.Close() // always nil
	}
	c.clients.Kill(false)
	var stopped sync.WaitGroup
	for _, s := range slices.Concat(c.Metas, c.Replicas) {
		if s.Running() {
			c.logs.mute(s.Name, true)
			s.process.Kill(false)
			stopped.Go(s.discard)
		}
	}
	stopped.Wait()
}

func (c *Cluster) secretFile() string { return filepath.Join(c.root, "secret") }

func (c *Cluster) metaAddresses() (addresses []string) {
	for _, m := range c.Metas {
		addresses = append(addresses, m.Address())
	}
	return addresses
}

// NewClient returns a client of the cluster, which the caller closes. Without a user it has every
// permission.
func (c *Cluster) NewClient(o clientlib.Options) (*clientlib.Client, error) {
	c.completeOptions(&o)
	return clientlib.Dial(o)
}

func (c *Cluster) completeOptions(o *clientlib.Options) {
	o.Metas, o.Dial, o.Logger = c.metaAddresses(), c.clients.Dial, slog.New(slog.DiscardHandler)
	o.Resolve = c.clients.LookupHost
	if c.Logins && o.User == "" {
		o.ClusterSecret = c.secretFile()
	}
}

// Shell runs a command of pegasus-shell with every permission, and returns its output.
func (c *Cluster) Shell(ctx context.Context, args ...string) (string, error) {
	if c.Logins {
		args = append([]string{"--cluster-secret", c.secretFile()}, args...)
	}
	return shelltest.Run(ctx, c.metaAddresses(), c.completeOptions, args...)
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
