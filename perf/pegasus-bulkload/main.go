// Command pegasus-bulkload measures a bulk load on a cluster of its own, and what clients notice of
// it.
//
//	pegasus-bulkload --bin bin/release --records 10000000
//
// It is not a scenario of pegasus-bench because it makes files of RocksDB, which that one is built
// without.
package main

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf/onebox"
	"pegasus/engine"
	"pegasus/engine/format/bulkload"
	"pegasus/engine/format/recordpipe"
	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
	"pegasus/perf"
	"pegasus/shard/bulkfiles"
)

type options struct {
	bin              string
	records, clients uint64
	valueSize, depth int
	quiet            time.Duration
	ops              int64
	steady           bool
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var o options
	flag.StringVar(&o.bin, "bin", "bin/release", "directory of the daemons")
	flag.Uint64Var(&o.records, "records", 10_000_000, "number of records to load")
	flag.IntVar(&o.valueSize, "value-size", 100, "bytes of a value")
	flag.IntVar(&o.depth, "depth", 8, "gets and puts that clients have in flight meanwhile")
	flag.Uint64Var(&o.clients, "others", 100_000, "number of records that those are for")
	flag.DurationVar(&o.quiet, "duration", 10*time.Second, "how long to measure before and after the load")
	flag.Int64Var(&o.ops, "ops", 0, "number of operations to measure before and after the load, in place of --duration")
	flag.BoolVar(&o.steady, "steady", false, "give the cluster leases of about a minute, so that a busy machine causes no fail-over")
	flag.Parse()
	if err := run(ctx, &o, os.Stdout, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "pegasus-bulkload:", err)
		stop()
		os.Exit(1)
	}
}

const (
	table      = "loaded"
	partitions = 8
	members    = 3
	look       = 50 * time.Millisecond
)

func run(ctx context.Context, o *options, stdout, stderr io.Writer) error {
	dir, err := os.MkdirTemp("", "pegasus-bulkload-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	cluster, err := onebox.Up(ctx, onebox.Options{
		Dir: dir, Bin: o.bin, FreePorts: true, DieWithParent: true, Debug: true, Steady: o.steady, Progress: stderr,
		Tables:       []onebox.Table{{Name: table, Partitions: partitions, Replicas: members}},
		ReplicaExtra: "[limits]\nmin_free_disk = \"64MiB\"\n",
	})
	if err != nil {
		return err
	}
	defer cluster.Release()
	return errors.Join(measure(ctx, o, cluster, stdout, stderr), cluster.Stop())
}

func measure(ctx context.Context, o *options, cluster *onebox.Cluster, stdout, stderr io.Writer) error {
	client, err := cluster.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.WaitHealthy(ctx, table, members); err != nil {
		return err
	}
	tb, err := client.OpenTable(ctx, table)
	if err != nil {
		return err
	}
	_, _ = fmt.Fprintf(stderr, "making files of %d records\n", o.records)
	if err := files(ctx, o, filepath.Join(cluster.Dir, "backups"), tb); err != nil {
		return err
	}
	processes, err := perf.ProcessesOf(cluster.Dir)
	if err != nil {
		return err
	}

	w := tabwriter.NewWriter(stdout, 0, 0, 2, ' ', tabwriter.AlignRight)
	_, _ = fmt.Fprintln(w, "phase\tseconds\tops/s\tget p50 ms\tget p99 ms\tput p99 ms\tput max ms\tfailed\tmost memory of a server, MB\t") // Flush has the error
	c := perf.Config{Metas: cluster.Metas(), Table: table, Conns: 1, Depth: o.depth, Seed: 1, Progress: stderr, Preload: true}
	c.Work = perf.Workload{Records: o.clients, KeySize: 16, ValueSize: o.valueSize, ReadShare: 0.5, Distribution: perf.Uniform, SortKeys: 1, Batch: 1}
	phase := func(name string, until <-chan struct{}) error {
		c.Duration, c.Ops, c.Until = 0, 0, until
		switch {
		case until != nil:
		case o.ops != 0:
			c.Ops = o.ops
		default:
			c.Duration = o.quiet
		}
		r, err := perf.Run(ctx, c)
		if err != nil {
			return err
		}
		c.Preload = false
		memory, err := peakMemory(processes)
		ms := func(d time.Duration) string { return fmt.Sprintf("%.2f", float64(d)/float64(time.Millisecond)) }
		_, _ = fmt.Fprintf(w, "%s\t%.1f\t%.0f\t%s\t%s\t%s\t%s\t%d\t%.0f\t\n", name, r.Elapsed.Seconds(), r.PerSec,
			ms(r.Reads.P50), ms(r.Reads.P99), ms(r.Writes.P99), ms(r.Writes.Max), r.Failed, float64(memory)/1e6)
		return err
	}
	if err := phase("before", nil); err != nil {
		return err
	}
	l := load{admin: admin.New(client), fetched: make(chan struct{}), loaded: make(chan struct{})}
	go l.run(ctx)
	err = errors.Join(phase("files are fetched", l.fetched), phase("records are written", l.loaded))
	<-l.loaded
	if err = errors.Join(err, l.err); err != nil {
		return err
	}
	if err := errors.Join(phase("after", nil), w.Flush(), found(ctx, o, tb)); err != nil {
		return err
	}
	all := l.fetching + l.writing
	_, err = fmt.Fprintf(stdout, "loaded %d records in %.1f s: %.0f records/s (%.1f s until every member had checked its files, %.1f s to write them)\n",
		o.records, all.Seconds(), float64(o.records)/all.Seconds(), l.fetching.Seconds(), l.writing.Seconds())
	return err
}

// load is the bulk load.
type load struct {
	admin             admin.Admin
	fetched, loaded   chan struct{} // closed after the steps
	fetching, writing time.Duration
	err               error // once loaded is closed
}

const root = "loads"

func (l *load) run(ctx context.Context) {
	defer close(l.loaded)
	fetched := func() {
		if l.fetched != nil {
			close(l.fetched)
			l.fetched = nil
		}
	}
	defer fetched()
	if l.err = l.admin.StartBulkLoad(ctx, &proto.StartBulkLoadRequest{AppName: table, FileProviderType: "local", RemoteRootPath: root}); l.err != nil {
		return
	}
	for began := time.Now(); ; {
		resp, err := l.admin.BulkLoadStatus(ctx, table)
		if err != nil {
			l.err = err
			return
		}
		switch resp.AppStatus {
		case proto.BulkLoadSucceed:
			l.writing = time.Since(began) - l.fetching
			return
		case proto.BulkLoadFailed, proto.BulkLoadCanceled:
			l.err = fmt.Errorf("the load is %v", resp.AppStatus)
			return
		case proto.BulkLoadIngesting:
			if l.fetched != nil {
				l.fetching = time.Since(began)
				fetched()
			}
		}
		select {
		case <-time.After(look):
		case <-ctx.Done():
			l.err = ctx.Err()
			return
		}
	}
}

// hashKey returns the hash key of record i. It ascends with i, and differs from all that perf.Run
// writes.
func hashKey(i uint64) []byte { return binary.BigEndian.AppendUint64([]byte("load"), i) }

// files creates the files to load, as pegasus-shell bulk_files does.
func files(ctx context.Context, o *options, folder string, tb *clientlib.Table) error {
	store, err := objstore.Open(objstore.Settings{Type: objstore.TypeLocal, Root: folder})
	if err != nil {
		return err
	}
	in, out := io.Pipe()
	defer in.Close()
	go func() { out.CloseWithError(records(o, out)) }()
	return bulkfiles.Make(ctx, bulkfiles.Options{
		Store: store, Folder: bulkload.Folder(root, "", table),
		Table:  bulkload.Info{AppID: tb.ID(), AppName: table, PartitionCount: int32(tb.Partitions())},
		Memory: 256 << 20, Parallel: runtime.GOMAXPROCS(0), FileBytes: 64 << 20,
		Done: func(bulkfiles.Partition) error { return nil },
	}, recordpipe.NewReader(in))
}

func records(o *options, to io.Writer) error {
	w := recordpipe.NewWriter(to)
	batch, value := w.Batch(0), []byte(strings.Repeat("v", o.valueSize))
	var key []byte
	for i := range o.records {
		key = engine.AppendKey(key[:0], hashKey(i), nil)
		if err := batch.Add(&recordpipe.Record{Key: key, Value: value}); err != nil {
			return err
		}
	}
	return errors.Join(batch.Flush(), w.End())
}

// found verifies a sample of the records.
func found(ctx context.Context, o *options, tb *clientlib.Table) error {
	for i := uint64(0); i < o.records; i += max(1, o.records/1000) {
		if v, err := tb.Get(ctx, hashKey(i), nil); err != nil || len(v) != o.valueSize {
			return fmt.Errorf("record %d has %d bytes: %w", i, len(v), err)
		}
	}
	return nil
}

// peakMemory returns the highest peak memory of any replica server.
func peakMemory(processes []perf.Process) (most uint64, err error) {
	for _, p := range processes {
		if !strings.HasPrefix(p.Name, "replica") {
			continue
		}
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID))
		if err != nil {
			return 0, err
		}
		_, rest, _ := strings.Cut(string(text), "VmHWM:")
		var kib uint64
		if _, err := fmt.Sscan(rest, &kib); err != nil {
			return 0, err
		}
		most = max(most, kib<<10)
	}
	return most, nil
}
