package scenario

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"pegasus/clientlib"
	"pegasus/clientlib/tabular"
	"pegasus/conf/onebox"
	"pegasus/perf"
)

// The data scenario imports, loads and exports tables of different sizes with pegasus-shell, and
// compares that with the client library writing the same records. Each write method has its own
// cluster. Rates and memory should not depend on the size.

// parseCounts reads the numbers of records.
func parseCounts(text string) (counts []int, err error) {
	for _, word := range strings.Split(text, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(word))
		if err != nil || n < 1 {
			return nil, fmt.Errorf("%q: want numbers of records such as 1000000,10000000", word)
		}
		counts = append(counts, n)
	}
	return counts, nil
}

// perHashKey is how many records have a hash key in common.
const perHashKey = 10

// eachRecord generates n records with values of size letters. Hash keys are unordered, as batch
// jobs produce them: with sorted keys a store would have little to search and nothing to compact.
func eachRecord(n, size int, f func(r *tabular.Record) error) error {
	rnd := rand.New(rand.NewPCG(1, uint64(n)))
	value := make([]byte, size)
	for i := range n {
		var bits uint64
		for j := range value {
			if bits >>= 4; j%16 == 0 {
				bits = rnd.Uint64()
			}
			value[j] = "0123456789abcdef"[bits%16]
		}
		r := tabular.Record{HashKey: fmt.Appendf(nil, "user%08x", uint32(i/perHashKey)*2654435761), SortKey: fmt.Appendf(nil, "field%d", i%perHashKey), Value: value}
		if err := f(&r); err != nil {
			return err
		}
	}
	return nil
}

func runData(ctx context.Context, o *options, s starter, stdout io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	shell, err := exec.LookPath(filepath.Join(filepath.Dir(self), "pegasus-shell"))
	if err != nil {
		if shell, err = exec.LookPath("pegasus-shell"); err != nil {
			return err
		}
	}
	dir, err := os.MkdirTemp("", "pegasus-bench-data-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	t := newTable(stdout)
	t.row("records", "what", "seconds", "records/s", "client us/record", "servers us/record", "client MiB")
	for _, n := range o.data {
		d := data{ctx: ctx, o: o, shell: shell, n: n, t: t, dir: dir, csv: filepath.Join(dir, "data.csv")}
		if err := d.run(s); err != nil {
			return err
		}
	}
	return t.w.Flush()
}

// data are the measurements with one number of records.
type data struct {
	ctx             context.Context
	o               *options
	shell, dir, csv string
	n               int
	t               table
}

// dataStep is one measurement. It returns the client's resource usage; memory is 0 if unknown.
type dataStep struct {
	what string
	do   dataWork
}

type dataWork func(*onebox.Cluster, *clientlib.Table) (cpu time.Duration, memory int64, err error)

func (d *data) run(s starter) error {
	if err := d.generate(); err != nil {
		return err
	}
	out := filepath.Join(d.dir, "out")
	for _, steps := range [][]dataStep{
		{{"set", d.own(d.sets)}},
		{{"multi_set", d.own(d.multiSets)}},
		{{"import CSV", d.command("import", d.csv)}},
		{{"bulk load CSV", d.bulkLoad}, {"export CSV", d.command("export", out+".csv")}, {"export Parquet", d.command("export", out+".parquet")}},
		{{"import Parquet", d.command("import", out+".parquet")}},
	} {
		if err := s.with(d.ctx, nil, func(c *onebox.Cluster) error { return d.take(c, steps) }); err != nil {
			return err
		}
	}
	return errors.Join(os.Remove(out+".csv"), os.Remove(out+".parquet"), os.Remove(d.csv))
}

func (d *data) take(c *onebox.Cluster, steps []dataStep) error {
	if err := whole(d.ctx, c, benchTable, d.o.servers); err != nil {
		return err
	}
	client, err := c.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	table, err := client.OpenTable(d.ctx, benchTable)
	if err != nil {
		return err
	}
	for _, s := range steps {
		if err := d.measure(s, c, table); err != nil {
			return fmt.Errorf("%s: %w", s.what, err)
		}
	}
	return nil
}

func (d *data) measure(s dataStep, c *onebox.Cluster, table *clientlib.Table) error {
	servers, err := perf.ProcessesOf(c.Dir)
	if err != nil {
		return err
	}
	before, err := perf.CPUOf(servers)
	if err != nil {
		return err
	}
	began := time.Now()
	cpu, memory, err := s.do(c, table)
	if err != nil {
		return err
	}
	took := time.Since(began)
	after, err := perf.CPUOf(servers)
	size := "-"
	if memory > 0 {
		size = fmt.Sprint(memory >> 20)
	}
	each := func(t time.Duration) string { return fmt.Sprintf("%.2f", float64(t.Nanoseconds())/1e3/float64(d.n)) }
	d.t.row(d.n, s.what, fmt.Sprintf("%.1f", took.Seconds()), fmt.Sprintf("%.0f", float64(d.n)/took.Seconds()), each(cpu), each(after-before), size)
	return err
}

// own returns a step that runs in this process.
func (d *data) own(write func(*clientlib.Table) error) dataWork {
	return func(_ *onebox.Cluster, table *clientlib.Table) (time.Duration, int64, error) {
		before := ownCPU()
		err := write(table)
		return ownCPU() - before, 0, err
	}
}

// setsInFlight is enough for the servers to fill their batches.
const setsInFlight = 1024

// sets writes each record by a request of its own.
func (d *data) sets(table *clientlib.Table) error {
	g, ctx := errgroup.WithContext(d.ctx)
	records := make(chan tabular.Record, setsInFlight)
	for range setsInFlight {
		g.Go(func() error {
			for r := range records {
				if err := table.Set(ctx, r.HashKey, r.SortKey, r.Value); err != nil {
					return err
				}
			}
			return nil
		})
	}
	err := eachRecord(d.n, d.o.config.Work.ValueSize, func(r *tabular.Record) error {
		select {
		case records <- tabular.Record{HashKey: r.HashKey, SortKey: r.SortKey, Value: bytes.Clone(r.Value)}:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
	close(records)
	return cmp.Or(g.Wait(), err)
}

// multiSets writes the records of a hash key in one request.
func (d *data) multiSets(table *clientlib.Table) error {
	w := table.NewBulkWriter(&clientlib.BulkOptions{RepeatDoubtful: true})
	err := eachRecord(d.n, d.o.config.Work.ValueSize, func(r *tabular.Record) error { return w.Set(d.ctx, r.HashKey, r.SortKey, r.Value, 0) })
	return errors.Join(err, w.Close(d.ctx))
}

func ownCPU() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func (d *data) generate() error {
	f, err := os.Create(d.csv)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(f, 1<<20)
	s, err := tabular.NewCSV(w, ',', &tabular.Form{}, true)
	if err == nil {
		err = eachRecord(d.n, d.o.config.Work.ValueSize, s.Write)
	}
	if err == nil {
		err = s.Close()
	}
	return errors.Join(err, w.Flush(), f.Close())
}

// command returns a step that runs in the shell, including its child processes.
func (d *data) command(args ...string) dataWork {
	return func(c *onebox.Cluster, table *clientlib.Table) (time.Duration, int64, error) {
		cmd := exec.CommandContext(d.ctx, d.shell, append([]string{"-c", strings.Join(c.Metas(), ","), "-t", table.Name()}, args...)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return 0, 0, fmt.Errorf("%w\n%s", err, out)
		}
		used, ok := cmd.ProcessState.SysUsage().(*syscall.Rusage)
		if !ok {
			return 0, 0, errors.New("the system does not report the resource usage of a process")
		}
		return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), used.Maxrss << 10, nil
	}
}

// bulkLoad measures from the CSV file until the table serves its records. The sort memory is
// smaller than a million records, so that all sizes are sorted on disk.
func (d *data) bulkLoad(c *onebox.Cluster, table *clientlib.Table) (time.Duration, int64, error) {
	return d.command("bulk_files", d.csv, "--load", "-p", "local", "-r", "loads", "--config", filepath.Join(c.Dir, "replica1", "replica.toml"),
		"--temp", d.dir, "--memory", "128MiB")(c, table)
}
