package diskio

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/e2e/internal/fixture"
	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// world is a cluster whose servers have one event loop each. Table busy causes the file operations,
// and table quiet is read meanwhile.
type world struct {
	*fixture.World
	*holder
	t     *testing.T
	busy  *clientlib.Table
	redis []string
	ports []*port
}

// stages are the activities under test, with operations that each must cause.
var stages = []struct {
	name string
	run  func(*world)
	want []string
}{
	{"writes, flushes and compactions", (*world).fill, []string{
		"write *.log", "sync *.log", "open *.log", "write LOG", "open *.sst", "write *.sst", "sync *.sst", "read *.sst", "stat *.sst",
		"unlink *.sst", "sync MANIFEST-*",
	}},
	{"uncached reads", (*world).readUncached, []string{"read *.sst"}},
	{"a scan that outlives its files", (*world).outliveFiles, []string{"close *.sst", "unlink *.sst"}},
	{"table settings", script("-t busy set_app_envs rocksdb.usage_scenario prefer_write rocksdb.compression_type lz4"),
		[]string{"sync OPTIONS-*", "rename OPTIONS-*", "unlink OPTIONS-*", "list rdb"}},
	{"a checkpoint", script("remote_command -t replica-server replica.trigger-checkpoint $BUSY"), []string{"link *.sst", "list rdb"}},
	{"a new and a dropped table", script("create brief -p 1", "-t brief set k s v", "drop brief --yes"), []string{"mkdir *", "write LOG", "close LOCK"}},
	{"a backup", script("backup busy local --wait"), []string{"link *.sst", "read *.sst"}},
	{"a restore", (*world).restore, []string{"write *.sst*"}},
	{"a change feed", (*world).followChanges, []string{"read *.log", "close *.log"}},
	{"a bulk load", script(`-t busy bulk_files $CSV -p local -r load -c onebox --memory 16MiB --max_write 1MiB --config $CONFIG --load`),
		[]string{"link *.sst*"}},
	{"a check of the replicas", script("check_replicas busy --yes --wait"), []string{"read *.sst"}},
	{"a move to another disk", (*world).moveToAnotherDisk, []string{"write *.sst"}},
	{"a removed and a copied replica", (*world).copyReplica, []string{"read *.sst", "write *.sst*"}},
	{"a split", script("split busy --yes --wait"), []string{"link *.sst"}},
	{"monitoring and server settings", (*world).monitor, nil},
}

// Each file operation of the servers is held until cached reads of another table have completed
// through every server. The threads of the event loops must make no file operation themselves.
func TestReadsCompleteWhileFileOperationsAreHeld(t *testing.T) {
	t.Parallel()
	w := start(t)
	defer w.end()
	for _, stage := range stages {
		t.Log("stage:", stage.name)
		w.begin(w.probe)
		stage.run(w)
		w.await(stage.want...)
		w.end()
		if w.blocked {
			return
		}
	}
	t.Logf("%d operations were held", w.total)
}

func start(t *testing.T) *world {
	w := &world{t: t, holder: newHolder(t)}
	o := onebox.Options{
		Metas: 1, Redis: true, SmallLog: true,
		MetaExtra:    "[cluster]\nprobation = \"no\"\n", // held operations look like a slow disk
		Tables:       []onebox.Table{{Name: "quiet", Partitions: 4, Replicas: 3}, {Name: "busy", Partitions: 1, Replicas: 3}},
		ReplicaExtra: "[store]\nblock_cache = \"8MiB\"\nrow_cache = \"8MiB\"\nwrite_buffer = \"1MiB\"\nwrite_buffer_total = \"64MiB\"\n",
	}
	trap(t, &o, w.handle)
	w.World = fixture.Start(t, o)
	w.mu.Lock()
	loops := len(w.loops)
	w.mu.Unlock()
	if loops != len(w.Cluster.Replicas()) {
		t.Fatalf("%d threads were recognized as event loops", loops)
	}
	var err error
	w.busy, err = w.Cluster.Connect().OpenTable(testcluster.Context(t), "busy")
	testenv.Must(t, err)
	w.redis, err = w.Cluster.Redis()
	testenv.Must(t, err)
	csv := filepath.Join(w.Tmp, "load.csv")
	testenv.Must(t, os.WriteFile(csv, []byte("hash_key,value\nloaded,v\n"), 0o600))
	w.Env = append(w.Env, fmt.Sprint("BUSY=", w.busy.ID()), "CSV="+csv, "CONFIG="+w.Cluster.Named("replica1").Config())
	script("set_meta_level steady")(w) // a move of quiet's primaries would need its own files
	for _, address := range w.redis {
		redis := fixture.DialRedis(t, address)
		for _, key := range quietKeys {
			redis.Must("SET", key, "v")
		}
		conn, err := net.Dial("tcp", address)
		testenv.Must(t, err)
		t.Cleanup(func() { testenv.Must(t, conn.Close()) })
		w.ports = append(w.ports, &port{conn: conn, in: bufio.NewReader(conn)})
	}
	return w
}

// quietKeys are spread over the partitions, so each server answers some and relays others.
var quietKeys = strings.Fields("a b c d e f g h")

// port is a connection to the Redis port of a server.
type port struct {
	mu   sync.Mutex
	conn net.Conn
	in   *bufio.Reader
}

func (p *port) readQuiet(deadline time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	want := "+PONG\r\n" + strings.Repeat("$1\r\nv\r\n", len(quietKeys))
	got := make([]byte, len(want))
	err := p.conn.SetDeadline(deadline)
	if err == nil {
		_, err = fmt.Fprintf(p.conn, "PING\r\nGET %s\r\n", strings.Join(quietKeys, "\r\nGET "))
	}
	if err == nil {
		_, err = io.ReadFull(p.in, got)
	}
	if err != nil || string(got) != want {
		return fmt.Errorf("reads through %v got %q: %v", p.conn.RemoteAddr(), strings.TrimRight(string(got), "\x00"), err)
	}
	return nil
}

// probe leads the loops into the store of busy, whose locks the held operation may own, and then
// reads quiet. Requests for busy may rightly wait for that operation. So they get little time, and
// on a slow machine the probe can miss a fault, but not invent one.
func (w *world) probe() error {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
	defer cancel()
	key := []byte("probe")
	_, _, _ = w.busy.MultiGet(ctx, key, nil)
	_ = w.busy.Set(ctx, key, key, key)
	_, _, _ = w.busy.MultiGet(ctx, key, [][]byte{key, nil})

	deadline := time.Now().Add(testcluster.Timeout / 2) // before the stage times out
	for _, p := range w.ports {
		if err := p.readQuiet(deadline); err != nil {
			return err
		}
	}
	return nil
}

// script returns a stage that runs commands of the shell.
func script(commands ...string) func(*world) {
	return func(w *world) {
		w.t.Helper()
		w.Succeeds(w.t, "pegasus-shell "+strings.Join(commands, "\npegasus-shell "))
	}
}

const records = 160

func recordKey(i int) []byte { return fmt.Appendf(nil, "record%d", i) }

// fill writes more than a log segment, and ten memtables.
func (w *world) fill() {
	value, random := make([]byte, 64<<10), rand.NewChaCha8([32]byte{})
	for i := range records {
		_, _ = random.Read(value) // it cannot fail
		testenv.Must(w.t, w.busy.Set(testcluster.Context(w.t), recordKey(i), nil, value))
	}
}

// readUncached sends each kind of read for records that are only on the disk.
func (w *world) readUncached() {
	ctx := testcluster.Context(w.t)
	redis := fixture.DialRedis(w.t, w.redis[0])
	redis.Must("SELECT", "busy")
	for i, read := range []func(key []byte) error{
		func(key []byte) error { _, err := w.busy.Get(ctx, key, nil); return err },
		func(key []byte) error { _, _, err := w.busy.MultiGet(ctx, key, nil); return err },
		func(key []byte) error { _, err := w.busy.SortKeyCount(ctx, key); return err },
		func(key []byte) error { _, err := w.busy.Expire(ctx, key, nil, time.Hour); return err },
		func(key []byte) error { redis.Must("STRLEN", string(key)); return nil },
		func(key []byte) error { redis.Must("APPEND", string(key), "v"); return nil },
		func(key []byte) error {
			redis.Must("EVAL", "return #redis.call('GET', KEYS[1])", 1, string(key))
			return nil
		},
		func([]byte) error { redis.Must("SCAN", 0); return nil },
	} {
		testenv.Must(w.t, filepath.WalkDir(w.Cluster.Dir, evict))
		testenv.Must(w.t, read(recordKey(8*i)))
	}
}

// evict removes a table file from the page cache.
func evict(path string, _ fs.DirEntry, _ error) error {
	if filepath.Ext(path) != ".sst" {
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return nil // compacted meanwhile
	}
	return errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
}

// outliveFiles makes a scanner the last user of table files.
func (w *world) outliveFiles() {
	ctx := testcluster.Context(w.t)
	scanners, err := w.busy.GetUnorderedScanners(ctx, 1, &clientlib.ScannerOptions{BatchSize: 1})
	testenv.Must(w.t, err)
	_, _, _, _, err = scanners[0].Next(ctx)
	testenv.Must(w.t, err)
	script("start_manual_compact busy --bottommost")(w)
	w.AwaitSuccess(w.t, "pegasus-shell query_manual_compact busy", "100")
	w.begin(w.probe)
	scanners[0].Close()
}

func (w *world) restore() {
	backups, err := admin.New(w.Cluster.Connect()).Backups(testcluster.Context(w.t))
	testenv.Must(w.t, err)
	script(fmt.Sprintf("restore -a busy -t %d -n restored --wait", backups[0].ID))(w)
}

// followChanges reads the log, as duplication, the archive and learners do.
func (w *world) followChanges() {
	ctx := testcluster.Context(w.t)
	feed, err := w.busy.Changes(ctx, nil)
	testenv.Must(w.t, err)
	defer feed.Close()
	testenv.Must(w.t, w.busy.Set(ctx, []byte("followed"), nil, nil))
	_, err = feed.Next(ctx)
	testenv.Must(w.t, err)
}

func (w *world) moveToAnotherDisk() {
	n := w.Cluster.Members("busy")[0][1]
	script(
		fmt.Sprintf("add_disk -n %s -d more:%s", n.Address, filepath.Join(n.Dir, "more")),
		fmt.Sprintf("disk_migrate -n %s -g $BUSY.0 -f disk1 -t more --yes", n.Address),
	)(w)
}

func (w *world) copyReplica() {
	script("set_replica_count busy 2 --yes")(w)
	testenv.Eventually(w.t, "a member to be removed", func() bool { return len(w.Cluster.Members("busy")[0]) == 2 })
	script("set_replica_count busy 3 --yes")(w)
	w.Cluster.Settle()
}

func (w *world) monitor() {
	script("server_config replica requests.slow_threshold set 1ms", "flush_log", "app_stat", "app_disk busy", "server_stat", "slow_log",
		"support_bundle "+filepath.Join(w.Tmp, "bundle.tar.gz")+" --cpu_profile 0s")(w)
	for _, address := range w.redis {
		fixture.DialRedis(w.t, address).Must("INFO", "everything")
	}
}
