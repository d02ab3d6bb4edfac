//go:build system

package damagetest

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine/encryption"
	"pegasus/engine/rocks"
	"pegasus/engine/rrdb"
	"pegasus/metasvc"
	"pegasus/metasvc/core"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
	"pegasus/netcore/timelimit"
	"pegasus/shard"
	"pegasus/shard/internal/storage/datadir"
)

const servers = 3

// setup is the configuration of a cluster, and the way in which it ends before the damage.
type setup struct {
	crash, encrypt bool
	sync           mutlog.SyncMode
	metas, shards  int
}

// layout has the addresses and directories of a cluster, which stay the same in all its runs.
type layout struct {
	setup
	root     string
	peers    []metasvc.Peer
	replicas []string
}

func newLayout(t *testing.T, s setup) *layout {
	l := &layout{setup: s, root: filepath.Join(t.TempDir(), "cluster")}
	for range s.metas {
		l.peers = append(l.peers, metasvc.Peer{Address: heldport.Address(t), Raft: heldport.Address(t)})
	}
	for range servers {
		l.replicas = append(l.replicas, heldport.Address(t))
	}
	return l
}

func (l *layout) metaDir(i int) string    { return filepath.Join(l.root, fmt.Sprint("meta", i)) }
func (l *layout) replicaDir(i int) string { return filepath.Join(l.root, fmt.Sprint("replica", i)) }

// cluster is one run of the servers of a layout.
type cluster struct {
	*layout
	t      *testing.T
	grace  time.Duration
	logger *zap.Logger
	meta   []*metasvc.Server // nil: not running
	node   []*shard.Node
	client *clientlib.Client
	admin  admin.Admin
}

// run returns a cluster in which no server runs yet. They all stop when the test ends.
func (l *layout) run(t *testing.T, grace time.Duration) *cluster {
	logs, logged := observer.New(zap.InfoLevel)
	c := &cluster{layout: l, t: t, grace: grace, logger: zap.New(logs), meta: make([]*metasvc.Server, l.metas), node: make([]*shard.Node, servers)}
	o := clientlib.Options{Timeout: 2 * time.Second, Logger: slog.New(slog.DiscardHandler)}
	for _, p := range l.peers {
		o.Metas = append(o.Metas, p.Address)
	}
	var err error
	c.client, err = clientlib.Dial(o)
	testenv.Must(t, err)
	c.admin = admin.New(c.client)
	t.Cleanup(func() {
		if t.Failed() {
			for _, e := range logged.All() {
				t.Log(e.Time.Format("04:05.000"), e.LoggerName, e.Message, e.ContextMap())
			}
		}
		testenv.Must(t, c.client.Close())
		c.stop()
	})
	return c
}

func (c *cluster) fatal(err error) { c.t.Errorf("a server has failed: %v", err) }

func (c *cluster) tryMeta(i int) error {
	raft, err := net.Listen("tcp", c.peers[i].Raft)
	testenv.Must(c.t, err)
	c.meta[i], err = metasvc.Start(metasvc.Options{
		Options: core.Options{
			ClusterName: "test", Level: proto.LevelSteady, MinLiveNodes: 1, MinReplicas: 1, MaxReplicas: servers,
			HoldSeconds: 86400, Grace: c.grace, StaleDelay: time.Hour, NoProbation: true,
		},
		Listen: c.peers[i].Address, Advertise: c.peers[i].Address, Peers: c.peers, RaftListen: raft, DataDir: c.metaDir(i),
		Election: 300 * time.Millisecond, SnapshotEvery: snapshotEvery, Logger: c.logger.Named(fmt.Sprint("meta", i)), OnFatal: c.fatal,
	})
	return err
}

func (c *cluster) tryReplica(i int) (err error) {
	timing := consensus.DefaultTiming()
	timing.Beacon, timing.Lease, timing.Grace, timing.Retry = 100*time.Millisecond, 400*time.Millisecond, c.grace, 100*time.Millisecond
	o := shard.Options{
		ClusterName: "test", Listen: c.replicas[i], TransferListen: "127.0.0.1:0", Metas: c.client.Metas(), Shards: c.shards,
		DataDirs: []datadir.Spec{{Path: c.replicaDir(i)}}, Encrypt: c.encrypt, Masters: encryption.Masters{Key: &encryption.Key{1}},
		Limits: shard.Limits{
			MaxFrame: 1 << 20, MaxSessions: 200, MaxInbound: 4 << 20, MaxOutbound: 4 << 20, Time: timelimit.Lengthened(testenv.ExtraTime),
		},
		// The writes fill several segments, and the log has some stores flushed. In a recycled segment,
		// a cut could miss the records.
		Log: mutlog.Options{
			Sync: c.sync, SegmentSize: 32 << 10, TotalSize: 512 << 10, MaxPending: 16 << 10, MaxRecord: 8 << 10, MaxPartitions: 32, Recycle: -1,
		},
		Store: rocks.Options{WriteBufferBytes: 1 << 20}, Shared: rocks.SharedOptions{BlockCacheBytes: 4 << 20, MemtableBytes: 32 << 20},
		Reads: rrdb.DefaultLimits, Timing: timing, Logger: c.logger.Named(fmt.Sprint("replica", i)), OnFatal: c.fatal,
		BeaconInterval: 100 * time.Millisecond, StatusInterval: 200 * time.Millisecond, AckTimeout: 3 * time.Second, DialTimeout: 3 * time.Second,
	}
	c.node[i], err = shard.Start(o)
	return err
}

// startMetas starts the meta servers from the given one on, unless they run.
func (c *cluster) startMetas(from int) {
	for i := from; i < c.metas; i++ {
		if c.meta[i] == nil {
			testenv.Must(c.t, c.tryMeta(i))
		}
	}
}

// startReplicas starts the replica servers from the given one on.
func (c *cluster) startReplicas(from int) {
	for i := from; i < servers; i++ {
		testenv.Must(c.t, c.tryReplica(i))
	}
}

func (c *cluster) stopMeta(i int) {
	if m := c.meta[i]; m != nil {
		c.meta[i] = nil
		testenv.Must(c.t, m.Stop())
	}
}

// stop ends the meta servers first, so that every partition keeps its members.
func (c *cluster) stop() {
	for i := range c.meta {
		c.stopMeta(i)
	}
	ctx, cancel := context.WithTimeout(context.Background(), testenv.Timeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, n := range c.node {
		if n != nil {
			wg.Go(func() {
				if err := n.Stop(ctx); err != nil {
					c.t.Error(err)
				}
			})
		}
	}
	wg.Wait()
	clear(c.node)
}

// retry repeats a request until it succeeds.
func (c *cluster) retry(description string, request func(context.Context) error) {
	c.t.Helper()
	testenv.Succeeds(c.t, description, func() error {
		ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Second)
		defer cancel()
		return request(ctx)
	})
}
