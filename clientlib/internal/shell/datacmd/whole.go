package datacmd

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/progress"
	"pegasus/clientlib/internal/shell/sweep"
)

// WholeFlags are the options that all of them have.
type WholeFlags struct {
	Hash, Sort, Value filterFlags
	Partition         int
	batch             int
	TimeoutMS         int64
	Parallel          int
}

func (w *WholeFlags) Add(cmd *cobra.Command) {
	w.Hash.add(cmd, "hash_key", "h", "x", true)
	w.Sort.add(cmd, "sort_key", "s", "y", true)
	w.Value.add(cmd, "value", "v", "z", true)
	f := cmd.Flags()
	f.IntVarP(&w.Partition, "partition", "p", -1, "this partition only, -1 for all")
	f.IntVar(&w.Parallel, "parallel", sweep.Parallel, "number of partitions read in parallel")
	if f.Lookup("timeout_ms") == nil {
		f.Int64VarP(&w.TimeoutMS, "timeout_ms", "t", 0, "timeout of one request, 0 for that of the session")
	}
}

// batchFlag is -b, where a command has it.
func (w *WholeFlags) batchFlag(cmd *cobra.Command) {
	cmd.Flags().IntVarP(&w.batch, "max_batch_count", "b", 500, "records per request")
}

// Request reads the options, and which partitions are meant.
func (w *WholeFlags) Request(c *cli.Call, t *clientlib.Table) (r sweep.Request, parts []int, err error) {
	r = sweep.Request{Batch: w.batch}
	if r.HashKey, err = w.Hash.Filter(c); err != nil {
		return r, nil, err
	}
	if r.SortKey, err = w.Sort.Filter(c); err != nil {
		return r, nil, err
	}
	if r.Value, err = w.Value.Filter(c); err != nil {
		return r, nil, err
	}
	parts = sweep.All(t)
	if w.Partition >= 0 {
		if w.Partition >= len(parts) {
			return r, nil, cli.Usagef("partition %d: table %s has %d", w.Partition, t.Name(), len(parts))
		}
		parts = parts[w.Partition : w.Partition+1]
	}
	return r, parts, nil
}

// begin opens the table in use and reads the options. done gives the table back.
func (w *WholeFlags) begin(c *cli.Call) (t *clientlib.Table, r sweep.Request, parts []int, done func(), err error) {
	if t, done, err = OpenFor(c, w.TimeoutMS); err != nil {
		return nil, r, nil, nil, err
	}
	if r, parts, err = w.Request(c, t); err != nil {
		done()
	}
	return t, r, parts, done, err
}

// OpenFor opens the table in use with a client whose operations may take ms milliseconds, 0 for those of the session. done
// gives it back.
func OpenFor(c *cli.Call, ms int64) (t *clientlib.Table, done func(), err error) {
	if ms <= 0 {
		t, err = c.Open(c.Ctx)
		return t, func() {}, err
	}
	return OpenNamed(c, c.Table, ms)
}

// OpenNamed opens a table with a client of its own.
func OpenNamed(c *cli.Call, table string, ms int64) (t *clientlib.Table, done func(), err error) {
	if _, err := c.Connect(); err != nil {
		return nil, nil, err
	}
	if table == "" {
		return nil, nil, cli.UsageError{Err: cli.ErrNoTable}
	}
	o, err := c.ClientOptions(&c.Cluster)
	if err != nil {
		return nil, nil, err
	}
	o.Timeout, o.MetaPatience, o.Observer = time.Duration(ms)*time.Millisecond, cli.MetaRefusalTimeout, &c.Waiting
	client, err := clientlib.Dial(o)
	if err != nil {
		return nil, nil, cli.UsageError{Err: err}
	}
	done = func() { _ = client.Close() } // always nil
	if t, err = client.OpenTable(c.Ctx, table); err != nil {
		done()
	}
	return t, done, err
}

// Bar draws progress on the error output, when that is a terminal and the rows themselves do not go to one.
func Bar(c *cli.Call, label string, parts []int, r *sweep.Request, rowsShown bool) *progress.Bar {
	if !c.Opt.ErrTerminal || rowsShown && c.Out.W == c.Opt.Out && c.Opt.Terminal {
		return progress.Start(nil, label, len(parts))
	}
	bar := progress.Start(c.Opt.Err, label, len(parts))
	if r.Unfiltered() {
		// Without an estimate the bar goes by partitions.
		if counts, err := Estimates(c); err == nil {
			sum := int64(0)
			for _, p := range parts {
				if p < len(counts) {
					sum += counts[p]
				}
			}
			bar.Expect(sum)
		}
	}
	return bar
}

func FullScanCommand(s *cli.Shell) *cobra.Command {
	var w WholeFlags
	var show rowFlags
	cmd := s.Command(cli.GroupWhole, "full_scan", "print the records of a table", func(c *cli.Call, _ []string) error {
		w.TimeoutMS = show.timeoutMS
		t, r, parts, done, err := w.begin(c)
		if err != nil {
			return err
		}
		defer done()
		show.request(&r)
		p := rows(c, &show, viewOf(c, t, &r, false))
		bar := Bar(c, "scanning", parts, &r, true)
		defer bar.Stop()
		var mu sync.Mutex
		err = sweep.Table(c.Ctx, t, r, parts, w.Parallel, func(_ int, rows []*clientlib.Record) error {
			bar.Items(len(rows))
			mu.Lock()
			defer mu.Unlock()
			return p.print(rows)
		}, func(int) { bar.Part() })
		return errors.Join(err, p.end())
	})
	show.flags(cmd)
	w.Add(cmd)
	return cmd
}

func ClearDataCommand(s *cli.Shell) *cobra.Command {
	var w WholeFlags
	var force, raw bool
	cmd := s.Command(cli.GroupWhole, "clear_data", "delete the records of a table", func(c *cli.Call, _ []string) error {
		t, r, parts, done, err := w.begin(c)
		if err != nil {
			return err
		}
		defer done()
		r.NoValue = true
		c.Yes = c.Yes || force
		what := "All records"
		if !r.Unfiltered() {
			what = "All matching records"
		}
		source, byKey := keySource{t, r, parts, w.Parallel}, false
		if !raw {
			if byKey, err = source.needsDeletionByKey(c); err != nil {
				return err
			}
		}
		if err := c.Confirm(fmt.Sprintf("%s in %d partitions of table %s of cluster %s will be deleted.", what, len(parts), t.Name(), c.ClusterName())); err != nil {
			return err
		}
		bar := Bar(c, "clearing", parts, &r, false)
		if byKey {
			err = source.deleteKeys(c, bar)
		} else {
			err = sweep.Table(c.Ctx, t, r, parts, w.Parallel, func(_ int, rows []*clientlib.Record) error {
				if err := removeAll(c, t, rows); err != nil {
					return err
				}
				bar.Items(len(rows))
				return nil
			}, func(int) { bar.Part() })
		}
		bar.Stop()
		return errors.Join(c.Out.Object(fmt.Sprintf("deleted %d records in %v", bar.Count(), bar.Elapsed().Round(time.Millisecond)),
			"removed", bar.Count(), "seconds", bar.Elapsed().Seconds()), err)
	})
	cmd.Flags().BoolVar(&raw, "raw", false, rawDeletion)
	cmd.Flags().BoolVarP(&force, "force", "f", false, "do not ask for confirmation")
	cmd.Flags().Bool("yes", false, "do not ask for confirmation")
	w.batchFlag(cmd)
	w.Add(cmd)
	return cli.Note(cmd, cli.NoteDanger)
}

// runs cuts rows into pieces of equal hash keys with at most most rows each.
// A row with an empty hash key is a piece of its own: servers refuse multi-key writes without one.
func runs(rows []*clientlib.Record, most int, f func(run []*clientlib.Record) error) error {
	for len(rows) > 0 {
		n := 1
		for n < len(rows) && n < most && len(rows[0].HashKey) > 0 && string(rows[n].HashKey) == string(rows[0].HashKey) {
			n++
		}
		if err := f(rows[:n]); err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}

// removeAll removes records, those of one hash key at once.
func removeAll(c *cli.Call, t *clientlib.Table, rows []*clientlib.Record) error {
	return InFlight(c, Writers, func(start func(func(ctx context.Context) error) error) error {
		return runs(rows, deleteBatch, func(run []*clientlib.Record) error {
			return start(func(ctx context.Context) error {
				if len(run) == 1 {
					return t.Del(ctx, run[0].HashKey, run[0].SortKey)
				}
				keys := make([][]byte, len(run))
				for i := range run {
					keys[i] = run[i].SortKey
				}
				return t.MultiDel(ctx, run[0].HashKey, keys)
			})
		})
	})
}

// Writers is how many writes of one partition are under way at a time.
const Writers = 16

// InFlight runs what body starts, at most limit at a time, and waits for all of it. The first error ends it.
func InFlight(c *cli.Call, limit int, body func(start func(func(ctx context.Context) error) error) error) error {
	var wg sync.WaitGroup
	slots := make(chan struct{}, limit)
	failed := make(chan error, 1)
	fail := func(err error) {
		select {
		case failed <- err:
		default:
		}
	}
	start := func(f func(ctx context.Context) error) error {
		select {
		case err := <-failed:
			fail(err)
			return err
		case slots <- struct{}{}:
		case <-c.Ctx.Done():
			return c.Ctx.Err()
		}
		wg.Add(1)
		go func() {
			defer wg.Done()
			defer func() { <-slots }()
			ctx, cancel := c.WithTimeout()
			defer cancel()
			if err := f(ctx); err != nil {
				fail(err)
			}
		}()
		return nil
	}
	err := body(start)
	wg.Wait()
	if err != nil {
		return err
	}
	select {
	case err := <-failed:
		return err
	default:
		return nil
	}
}
