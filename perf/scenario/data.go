package scenario

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"pegasus/clientlib"
	"pegasus/clientlib/tabular"
	"pegasus/perf"
)

// The data scenario imports, loads and exports tables of different sizes with pegasus-shell, and
// compares that with the client library writing the same records. Each write method has its own
// cluster. Rates and memory should not depend on the size.

// perHashKey is how many records have a hash key in common.
const perHashKey = 10

// generator calls f for each record of a data set.
type generator func(f func(*tabular.Record) error) error

// randomRecords generates n records with values of size letters. Hash keys are unordered, as batch
// jobs produce them: with sorted keys a store would have little to search and nothing to compact.
func randomRecords(n, size int) generator {
	return func(f func(*tabular.Record) error) error {
		rnd := rand.New(rand.NewPCG(1, uint64(n)))
		value := make([]byte, size)
		for i := range n {
			var bits uint64
			for j := range value {
				bits >>= 4
				if j%16 == 0 {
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
}

func dataStages(s *session) (stages []stage) {
	dir := s.tempDir()
	csv, out := filepath.Join(dir, "data.csv"), filepath.Join(dir, "out")
	for _, n := range s.counts {
		records := randomRecords(n, s.config.Work.ValueSize)
		own := func(name string, write func(context.Context, *clientlib.Table, generator) error) load {
			return dataStep(s, name, n, func(t *target) (cpu time.Duration, _ values) {
				s.withTable(t, func(table *clientlib.Table) error {
					defer func(before time.Duration) { cpu = usedBy(unix.RUSAGE_SELF) - before }(usedBy(unix.RUSAGE_SELF))
					return write(s.ctx, table, records)
				})
				return cpu, nil
			})
		}
		shell := func(name string, args ...string) load {
			return dataStep(s, name, n, func(t *target) (time.Duration, values) { return runShell(s, t, args...) })
		}
		// The sort memory is less than a million records need, so that all sizes are sorted on
		// disk.
		bulk := dataStep(s, "bulk load CSV", n, func(t *target) (time.Duration, values) { return bulkFiles(s, t, csv, "--load", "--memory", "128MiB") })
		stages = append(stages, stage{script: func(*target) {
			s.check(errors.Join(os.RemoveAll(out+".csv"), os.RemoveAll(out+".parquet"), writeCSV(csv, records)))
		}})
		for _, loads := range [][]load{
			{own("set", sets)},
			{own("multi_set", multiSets)},
			{shell("import CSV", "import", csv)},
			{bulk, shell("export CSV", "export", out+".csv"), shell("export Parquet", "export", out+".parquet")},
			{shell("import Parquet", "import", out+".parquet")},
		} {
			stages = append(stages, stage{contenders: []contender{s.cluster(strconv.Itoa(n), nil)}, loads: loads})
		}
	}
	return stages
}

// dataStep is a load that moves n records. work returns the CPU time of the client.
func dataStep(s *session, name string, n int, work func(*target) (time.Duration, values)) load {
	return load{name: name, once: true, measure: func(t *target, c perf.Config) *sample {
		before, err := perf.CPUOf(c.Processes)
		began := time.Now()
		cpu, extra := work(t)
		m := &sample{extra: extra}
		m.Elapsed = time.Since(began)
		after, errAfter := perf.CPUOf(c.Processes)
		s.check(cmp.Or(err, errAfter))
		m.PerSec, m.Client.USPerOp, m.ServerUSPerOp = float64(n)/m.Elapsed.Seconds(), micros(cpu)/float64(n), micros(after-before)/float64(n)
		return m
	}}
}

// setsInFlight is enough for the servers to fill their batches.
const setsInFlight = 1024

// sets writes each record by a request of its own.
func sets(ctx context.Context, table *clientlib.Table, each generator) error {
	g, ctx := errgroup.WithContext(ctx)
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
	err := each(func(r *tabular.Record) error {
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
func multiSets(ctx context.Context, table *clientlib.Table, each generator) error {
	w := table.NewBulkWriter(&clientlib.BulkOptions{RepeatDoubtful: true})
	err := each(func(r *tabular.Record) error { return w.Set(ctx, r.HashKey, r.SortKey, r.Value, 0) })
	return errors.Join(err, w.Close(ctx))
}

func writeCSV(path string, each generator) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(f, 1<<20)
	s, err := tabular.NewCSV(w, ',', &tabular.Form{}, true)
	if err == nil {
		err = each(s.Write)
	}
	if err == nil {
		err = s.Close()
	}
	return errors.Join(err, w.Flush(), f.Close())
}

// shellCommand returns a command of pegasus-shell on the target's table.
func shellCommand(s *session, t *target, args ...string) *exec.Cmd {
	program := "pegasus-shell"
	for _, dir := range []string{filepath.Dir(self()), s.bin} { // the last one that has it
		if path, err := exec.LookPath(filepath.Join(dir, "pegasus-shell")); err == nil {
			program = path
		}
	}
	cmd := exec.CommandContext(s.ctx, program, append([]string{"-c", strings.Join(t.config.Metas, ","), "-t", t.config.Table}, args...)...)
	cmd.Env = append(os.Environ(), "PATH="+s.bin+":"+os.Getenv("PATH")) // bulk_files runs pegasus-replica
	return cmd
}

// runShell runs pegasus-shell on the target's table, and returns its CPU time and peak memory,
// including those of its child processes.
func runShell(s *session, t *target, args ...string) (time.Duration, values) {
	cmd := shellCommand(s, t, args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		s.check(fmt.Errorf("pegasus-shell %s: %w\n%s", args[0], err, out))
		return 0, nil
	}
	state := cmd.ProcessState
	return state.UserTime() + state.SystemTime(), values{"client MiB": float64(state.SysUsage().(*syscall.Rusage).Maxrss >> 10)}
}

// bulkRoot is the folder of bulk load files at the provider "local".
const bulkRoot = "loads"

// bulkFiles converts a CSV file into the files of a bulk load.
func bulkFiles(s *session, t *target, csv string, flags ...string) (time.Duration, values) {
	config := filepath.Join(t.cluster.Dir, "replica1", "replica.toml")
	return runShell(s, t, append([]string{"bulk_files", csv, "-p", "local", "-r", bulkRoot, "--config", config, "--temp", filepath.Dir(csv)}, flags...)...)
}
