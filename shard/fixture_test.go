package shard

import (
	"os"
	"strconv"
	"testing"
	"time"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine/encryption"
	"pegasus/engine/rocks"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
	"pegasus/netcore/timelimit"
	"pegasus/shard/internal/storage/datadir"
)

func testOptions(t testing.TB, dir string, shards int, metas ...string) Options {
	o := baseOptions(dir, shards, heldport.Take(t, shards+1), metas...)
	o.OnFatal = func(err error) { t.Errorf("fatal: %v", err) }
	return o
}

// baseOptions listen on port base and, shard by shard, on those behind it.
func baseOptions(dir string, shards, base int, metas ...string) Options {
	key := encryption.Key{1}
	return Options{
		// So that every test can run with encrypted data as well.
		Encrypt: os.Getenv("PEGASUS_AT_REST") != "", Masters: encryption.Masters{Key: &key},
		ClusterName: "test", Listen: "127.0.0.1:" + strconv.Itoa(base), DataDirs: []datadir.Spec{{Path: dir}}, Shards: shards,
		ShardPort: base + 1, Metas: metas,
		CheckInterval: -1, // the checks would disturb the counts of requests and sessions
		Limits: Limits{
			MaxFrame: 8 << 20, MaxWrite: 1 << 20, MaxSessions: 200, MaxInbound: 16 << 20, MaxOutbound: 16 << 20, MaxScanners: 100,
			ScannerExpiry: time.Minute, ReadWorkers: 2, Time: timelimit.Lengthened(testenv.ExtraTime),
		},
		Reads: rrdb.DefaultLimits,
		Log:   mutlog.Options{Sync: mutlog.SyncOS, SegmentSize: 4 << 20, TotalSize: 64 << 20, MaxPending: 2 << 20, MaxRecord: 1 << 20, MaxPartitions: 256},
		Rows:  1 << 20,
		Store: rocks.Options{WriteBufferBytes: 4 << 20}, Shared: rocks.SharedOptions{BlockCacheBytes: 8 << 20, MemtableBytes: 32 << 20},
		Window:         consensus.Limits{},
		Timing:         consensus.DefaultTiming(),
		TransferListen: "127.0.0.1:0",
		BeaconInterval: 40 * time.Millisecond, AckTimeout: patience, DialTimeout: 10 * time.Second,
	}
}

// leavesSilentMeta has a node give up a silent meta server soon. By default a stall does not end
// the connection, because messages that a test pushes once would be lost with it.
func leavesSilentMeta(o *Options) { o.AckTimeout = 3 * time.Second }

// cluster is one node and its fake meta.
type cluster struct {
	t    testing.TB
	meta *fakeMeta
	dir  string
	opts Options
	node *Node
}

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

func (c *cluster) start() {
	c.t.Helper()
	hellos := get(c.meta, func() int { return c.meta.hellos })
	n, err := Start(c.opts)
	if err != nil {
		c.t.Fatal(err)
	}
	c.node = n
	c.t.Cleanup(func() {
		if c.node == n {
			c.stop()
		}
	})
	testenv.Eventually(c.t, "the node says hello", func() bool { return get(c.meta, func() int { return c.meta.hellos }) > hellos })
}

func (c *cluster) stop() {
	c.t.Helper()
	n := c.node
	c.node = nil
	if err := n.Stop(within(c.t)); err != nil {
		c.t.Errorf("stop: %v", err)
	}
}

// restart stops the node cleanly and starts it again on other ports.
func (c *cluster) restart(shards int) {
	c.t.Helper()
	c.stop()
	fresh := testOptions(c.t, c.dir, shards, c.opts.Metas...)
	c.opts.Listen, c.opts.ShardPort, c.opts.Shards = fresh.Listen, fresh.ShardPort, fresh.Shards
	c.start()
}

func (c *cluster) dial() *testClient { return dialNode(c.t, c.opts.Listen) }

func (c *cluster) dialShard(i int) *testClient {
	return dialNode(c.t, "127.0.0.1:"+strconv.Itoa(c.opts.ShardPort+i))
}

// table makes a table and waits until all of it is served.
func (c *cluster) table(id, partitions int32, envs map[string]string) {
	c.t.Helper()
	c.meta.table(id, partitions, envs)
	c.served(id, partitions)
}

func (c *cluster) served(id, partitions int32) {
	c.t.Helper()
	for i := range partitions {
		g := proto.GPID{App: id, Part: i}
		testenv.Eventually(c.t, g.String()+" is served", func() bool { return c.node.Serves(g) })
	}
}

// quiet waits until every admitted request has been answered or silenced exactly once and nothing is held any more.
func (c *cluster) quiet() {
	c.t.Helper()
	var why string
	defer func() {
		if c.t.Failed() {
			c.t.Logf("last seen: %s", why)
		}
	}()
	testenv.Eventually(c.t, "the node is quiet", func() bool {
		why = c.node.Unquiet()
		return why == ""
	})
}
