package nodetest

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine/encryption"
	"pegasus/engine/objstore"
	"pegasus/engine/rocks"
	"pegasus/engine/rrdb"
	"pegasus/netcore/access"
	"pegasus/netcore/login"
	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
	"pegasus/netcore/timelimit"
	"pegasus/shard"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest/fixture"
)

// NodeOptions are BaseOptions with free ports. A fatal error of the node fails the test.
func NodeOptions(t testing.TB, dir string, shards int, metas ...string) shard.Options {
	o := BaseOptions(dir, shards, heldport.Take(t, shards+1), metas...)
	o.OnFatal = func(err error) { t.Errorf("fatal: %v", err) }
	return o
}

// BaseOptions listen on port base and, shard by shard, on those behind it.
func BaseOptions(dir string, shards, base int, metas ...string) shard.Options {
	key := encryption.Key{1}
	return shard.Options{
		// So that every test can run with encrypted data as well.
		Encrypt: os.Getenv("PEGASUS_AT_REST") != "", Masters: encryption.Masters{Key: &key},
		ClusterName: "test", Listen: "127.0.0.1:" + strconv.Itoa(base), DataDirs: []datadir.Spec{{Path: dir}}, Shards: shards,
		ShardPort: base + 1, Metas: metas,
		CheckInterval: -1, // the checks would disturb the counts of requests and sessions
		Limits: shard.Limits{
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
		BeaconInterval: 40 * time.Millisecond, AckTimeout: testenv.Timeout, DialTimeout: 10 * time.Second,
	}
}

// Guarded turns authentication on at a node.
func Guarded(t testing.TB, mode access.Mode) func(*shard.Options) {
	return func(o *shard.Options) {
		door, err := login.NewAuthenticator(login.Settings{Mode: mode, Administrators: []string{"root"}, Secret: fixture.Secret})
		if err != nil {
			t.Fatal(err)
		}
		o.Login = door
	}
}

// WithFolder gives the node a provider "folder", in a directory of the test.
func WithFolder(t testing.TB) (root string, change func(*shard.Options)) {
	root = t.TempDir()
	all, err := objstore.OpenAll(objstore.Rates{}, map[string]objstore.Settings{"folder": {Type: objstore.TypeLocal, Root: root}})
	if err != nil {
		t.Fatal(err)
	}
	return root, func(o *shard.Options) { o.Backup = objstore.Backups{Providers: all, Root: "r"} }
}

// WithRedisPort gives the node a Redis port.
func WithRedisPort(t *testing.T) func(*shard.Options) {
	return func(o *shard.Options) { o.Redis.Listen = fmt.Sprintf("127.0.0.1:%d", heldport.Take(t, 1)) }
}

// TwoDisks are data directories of the tests' node: the first is that of the fixture.
func TwoDisks(t testing.TB) func(*shard.Options) {
	second := t.TempDir()
	return func(o *shard.Options) {
		o.DataDirs = []datadir.Spec{{Tag: "one", Path: o.DataDirs[0].Path}, {Tag: "two", Path: second}}
		o.LogDir = o.DataDirs[0].Path
	}
}

// WithMetaProxy has the node reach its fake meta through a proxy that also serves clients.
func WithMetaProxy(proxy *fixture.MetaProxy) func(*shard.Options) {
	return func(o *shard.Options) { proxy.Known(&o.Metas) }
}
