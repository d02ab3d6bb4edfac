package scenario

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/conf"
	"pegasus/conf/onebox"
	"pegasus/perf"
)

// The cold scenario measures reads of data that is larger than the block cache. For each of a few
// ratios there is a cluster with the same records and a different cache size; all data is compacted
// and in the page cache. With the last ratio it also measures reads from storage (coldstorage.go),
// reads of overwritten records, as in a table in use, and reads of a hash key that is mostly
// deleted (colddeleted.go).

const (
	coldSortKeys = 100 // records per hash key; writing them together is fast
	coldWrites   = 16  // such writes in flight
	coldBatch    = 10  // records of a multi_get
	coldDepth    = 64  // requests in flight of this project's client
	// coldPuts is the rate of puts beside the gets on data in use, per second.
	coldPuts = 1000
	// coldCounters is the number of records per counter.
	coldCounters = 4
	// coldSettle bounds waiting for compactions.
	coldSettle = 10 * time.Minute
)

// parseCold parses a comma-separated list of ratios of data to block cache.
func parseCold(text string) (out []int, err error) {
	for _, word := range strings.Split(text, ",") {
		n, err := strconv.Atoi(word)
		if err != nil || n < 1 || n > 1000 {
			return nil, fmt.Errorf("%q: want numbers from 1 to 1000, by commas", word)
		}
		out = append(out, n)
	}
	return out, nil
}

// coldRun measures one ratio.
type coldRun struct {
	o       *options
	times   int // ratio of the data that clients read from a server, its primaries, to its block cache
	base    perf.Config
	cluster *onebox.Cluster
	t       *stream
}

func runCold(ctx context.Context, o *options, start starter, stdout io.Writer) error {
	o.config.Work.SortKeys = coldSortKeys
	t := &stream{w: stdout}
	if err := t.row("data", "data/cache", "                      load", "in flight", "   ops/s", "servers us/op", " p50 us", " p99 us", "storage %"); err != nil {
		return err
	}
	for _, times := range o.cold {
		var err error
		r := &coldRun{o: o, times: times, t: t}
		err = start.with(ctx, func(c *onebox.Options) {
			c.ReplicaExtra += "\n[store]\nwrite_buffer = \"16MiB\"\nwrite_buffer_total = \"128MiB\"\nmax_background_jobs = 2\n" + caches(r.cache())
		}, func(cluster *onebox.Cluster) error {
			r.cluster = cluster
			if r.base, err = o.onBenchTable(ctx, cluster); err != nil {
				return err
			}
			return r.all(ctx)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// recordBytes returns the size of a record's keys and value.
func recordBytes(w *perf.Workload) int { return w.KeySize + perf.SortKeyLen + w.ValueSize }

// cache is the block cache of each server.
func (r *coldRun) cache() conf.Size {
	w := &r.o.config.Work
	read := w.Records * uint64(recordBytes(w)) / uint64(r.o.servers)
	return max(conf.Size(read)/conf.Size(r.times)/conf.KiB, 1024) * conf.KiB
}

func (r *coldRun) all(ctx context.Context) error {
	parts := []func(context.Context) error{r.fill, r.compact, r.compacted}
	if r.times == r.o.cold[len(r.o.cold)-1] {
		parts = append(parts, r.storage, r.used, r.deleted)
	}
	for _, part := range parts {
		if err := part(ctx); err != nil {
			return err
		}
	}
	return nil
}

// load returns a closed-loop load of one kind of operation, with inFlight requests in flight.
func (r *coldRun) load(kind perf.Kind, inFlight int) perf.Config {
	c := r.base
	c.Work.Mix, c.Work.Batch, c.Conns, c.Depth = perf.Mix{kind: 1}, 1, 1, inFlight
	return c
}

// fill writes all records, and counters for some of them.
func (r *coldRun) fill(ctx context.Context) error {
	c := r.load(perf.MultiPut, coldWrites)
	c.Work.Distribution, c.Work.Batch = perf.Sequential, coldSortKeys
	c.Warmup, c.Duration, c.Ops = 0, 0, int64(c.Work.Records/coldSortKeys)
	if _, err := perf.Run(ctx, c); err != nil {
		return err
	}
	client, err := r.cluster.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	table, err := client.OpenTable(ctx, benchTable)
	if err != nil {
		return err
	}
	return perf.FillCounters(ctx, table, &r.base.Work, r.counters())
}

func (r *coldRun) counters() uint64 { return max(r.base.Work.Records/coldCounters, coldSortKeys) }

func (r *coldRun) compact(ctx context.Context) error {
	client, err := r.cluster.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	return compactTable(ctx, client, benchTable)
}

// compactTable brings all records of a table into files of the last level.
func compactTable(ctx context.Context, client *clientlib.Client, table string) error {
	ctx, cancel := context.WithTimeout(ctx, coldSettle)
	defer cancel()
	a := admin.New(client)
	if err := a.StartManualCompact(ctx, table, admin.CompactSpec{Bottommost: true}); err != nil {
		return err
	}
	every := time.NewTicker(200 * time.Millisecond)
	defer every.Stop()
	for {
		select {
		case <-ctx.Done():
			return errors.New("the table is not compacted in time")
		case <-every.C:
		}
		if done, err := a.ManualCompactProgress(ctx, table); err != nil || done == 100 {
			return err
		}
	}
}

// compacted measures reads of every kind. Gets of a few cached records calibrate the current speed
// of the machine.
func (r *coldRun) compacted(ctx context.Context) error {
	const data = "compacted"
	release, err := perf.HoldCached(r.cluster.Dir)
	if err != nil {
		if err := r.note("the system may drop files from its cache meanwhile (see storage %%): %v", err); err != nil {
			return err
		}
	}
	defer release()
	for _, part := range []struct {
		data    string
		records uint64
	}{{"cached", hotRecords}, {data, r.base.Work.Records}} {
		if err := r.official(ctx, part.data, part.records, r.base.Metas, "--onebox-dir", r.cluster.Dir); err != nil {
			return err
		}
		gets := r.load(perf.Get, coldDepth)
		gets.Work.Records = part.records
		if _, err := r.measure(ctx, part.data, gets); err != nil {
			return err
		}
	}
	if err := r.floor(ctx); err != nil {
		return err
	}
	multi := r.load(perf.MultiGet, coldDepth)
	multi.Work.Batch = coldBatch
	if _, err := r.measure(ctx, data, multi); err != nil {
		return err
	}
	incr := r.load(perf.Incr, coldDepth)
	incr.Work.Records = r.counters()
	if _, err := r.measure(ctx, data, incr); err != nil {
		return err
	}
	scan := r.load(perf.TableScan, 1)
	scan.Work.Batch = coldSortKeys
	if _, err = r.measure(ctx, data, scan); err != nil {
		return err
	}
	return r.scanFloor(ctx, data)
}

// scanFloor measures a sequential read of the same records without a request per hundred.
func (r *coldRun) scanFloor(ctx context.Context, data string) error {
	dir, err := os.MkdirTemp("", "pegasus-floor-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	reader := r.reader(dir)
	alone, err := reader.Scan(ctx)
	if errors.Is(err, exec.ErrNotFound) {
		return nil // already reported by r.floor
	}
	if err != nil {
		return err
	}
	return r.t.row(data, r.times, "the same by a thread in C++", 1, fmt.Sprintf("%.0f", alone.PerSec), fmt.Sprintf("%.2f", alone.USPerOp), "", "", "")
}

// used overwrites as many records as there are, at random, and measures gets beside further puts.
func (r *coldRun) used(ctx context.Context) error {
	const data = "in use"
	over := r.load(perf.MultiPut, coldWrites)
	over.Work.Batch = coldBatch
	over.Warmup, over.Duration, over.Ops = 0, 0, int64(over.Work.Records/coldBatch)
	wrote, err := perf.Run(ctx, over)
	if err != nil {
		return err
	}
	gets, puts := r.load(perf.Get, coldDepth), r.load(perf.Put, coldDepth)
	puts.Warmup, puts.Duration, puts.Ops, puts.Rate, puts.Processes = 0, 0, 0, coldPuts, nil
	gets.During = func(beside context.Context) error {
		p := puts
		p.Until = beside.Done()
		_, err := perf.Run(ctx, p)
		return err
	}
	if _, err := r.measure(ctx, data, gets); err != nil {
		return err
	}
	size, err := storeBytes(r.cluster.Dir)
	if err != nil {
		return err
	}
	members := r.o.servers
	live := float64(r.base.Work.Records)*float64(recordBytes(&r.base.Work)) + float64(r.counters())*float64(recordBytes(&r.base.Work)-r.base.Work.ValueSize)
	return r.note("each record overwritten once, at random: a member wrote %.1f bytes to its disk for each byte of them (its log included), and holds %.2f for each of the data",
		wrote.WrittenPerByte/float64(members), float64(size)/float64(members)/live)
}

func (r *coldRun) note(format string, args ...any) error {
	_, err := fmt.Fprintf(r.t.w, format+"\n", args...)
	return err
}

// measure runs a load and prints its row; that of a scan is per record.
func (r *coldRun) measure(ctx context.Context, data string, c perf.Config) (*perf.Report, error) {
	report, err := perf.Run(ctx, c)
	if err != nil {
		return nil, err
	}
	return report, r.row(data, report)
}

func (r *coldRun) row(data string, report *perf.Report) error {
	if report.Failed > 0 || report.Misses > 0 {
		return fmt.Errorf("%v: %d operations found nothing, %d failed: %v", &report.Work, report.Misses, report.Failed, report.Errors)
	}
	name, each := report.Kinds[0].Kind.String(), 1.0
	if report.Kinds[0].Kind == perf.TableScan {
		name, each = "full scan, per record", float64(report.Work.Batch)
	} else if report.Work.Batch > 1 {
		name += " of " + strconv.Itoa(report.Work.Batch)
	}
	if report.Store != "pegasus" {
		name += ", official client"
	}
	return r.t.row(data, r.times, name, report.Depth, fmt.Sprintf("%.0f", report.PerSec*each), fmt.Sprintf("%.2f", report.ServerUSPerOp/each),
		us(report.All.P50), us(report.All.P99), fmt.Sprintf("%.0f", 100*coldShare(report)))
}

// floor measures the same gets with three C++ programs that only carry requests and read a record
// for each from the same files.
func (r *coldRun) floor(ctx context.Context) error {
	const data = "by C++ servers"
	dir, err := os.MkdirTemp("", "pegasus-floor-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	stores := r.reader(dir)
	stores.Server = r.cluster.Dir
	group, err := perf.StartFloorGroup(ctx, perf.FloorGroupOptions{Dir: dir, ValueSize: r.base.Work.ValueSize, Stores: &stores})
	if errors.Is(err, exec.ErrNotFound) {
		return r.note("gcc and g++ are missing, so the C++ servers are not measured")
	}
	if err != nil {
		return err
	}
	var pids []string
	for _, p := range group.Processes() {
		pids = append(pids, strconv.Itoa(p.PID))
	}
	err = r.official(ctx, data, r.base.Work.Records, group.Metas(), "--pids", strings.Join(pids, ","))
	if err == nil {
		gets := r.load(perf.Get, coldDepth)
		gets.Metas, gets.Processes = group.Metas(), group.Processes()
		_, err = r.measure(ctx, data, gets)
	}
	return errors.Join(err, group.Close())
}

// reader is a program in C++ that reads the files of the first server.
func (r *coldRun) reader(dir string) perf.StoreReader {
	return perf.StoreReader{
		Dir: dir, CXXFlags: strings.Fields(r.o.floorCXX), LDFlags: strings.Fields(r.o.floorLD), Server: filepath.Join(r.cluster.Dir, "replica1"),
		CacheMiB: int(r.cache() >> 20), Duration: r.base.Duration, Ops: r.base.Ops,
	}
}

// official measures gets with the Apache Pegasus Go client, if that program is built. servers are
// the arguments that name the server processes.
func (r *coldRun) official(ctx context.Context, data string, records uint64, metas []string, servers ...string) error {
	if r.base.Ops > 0 {
		return r.note("the official Go client is measured only with --duration")
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	program := filepath.Join(filepath.Dir(self), "pegasus-official")
	if _, err := os.Stat(program); err != nil {
		return r.note("%s, which measures the official Go client, is missing: make bench SCENARIO=cold builds it", filepath.Base(program))
	}
	w := &r.base.Work
	var out bytes.Buffer
	if err := childOf(ctx, program, &out, append(servers, "--metas", strings.Join(metas, ","), "--table", benchTable, "--preload=false",
		"--ops", "get", "--json", "--records", strconv.FormatUint(records, 10), "--sort-keys", strconv.Itoa(w.SortKeys), "--key-size", strconv.Itoa(w.KeySize),
		"--duration", r.base.Duration.String())...); err != nil {
		return err
	}
	for d := json.NewDecoder(&out); ; {
		var report perf.Report
		if err := d.Decode(&report); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := r.row(data, &report); err != nil {
			return err
		}
	}
}

// storeBytes is the size of all table files below a folder.
func storeBytes(dir string) (total int64, err error) {
	err = perf.TableFiles(dir, func(_ string, size int64) error { total += size; return nil })
	return total, err
}
