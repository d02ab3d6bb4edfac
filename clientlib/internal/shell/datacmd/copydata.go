package datacmd

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/wholekey"
)

// CopyFlags are the options of copy_data beyond those of all whole-table commands.
type CopyFlags struct {
	cluster, Table                           string
	concurrency                              int
	batch                                    int
	noTTL, noOverwrite, noValue, useMultiSet bool
	raw, skipUnreadable                      bool
	// onConflict, if set, handles a record that the target refuses because of a Redis key.
	onConflict func(*clientlib.Record) error
	// onTooLarge, if set, reports whether it has taken over a record that exceeds one write.
	onTooLarge func(*clientlib.Record) (bool, error)
}

func CopyDataCommand(s *cli.Shell) *cobra.Command {
	var w WholeFlags
	var k CopyFlags
	cmd := s.Command(cli.GroupWhole, "copy_data", "copy the records and Redis keys of the current table to another table, in this or another cluster",
		func(c *cli.Call, _ []string) error {
			if k.useMultiSet && k.noOverwrite {
				return cli.Usagef("--no_overwrite and --use_multi_set cannot be combined")
			}
			if k.concurrency < 1 {
				return cli.Usagef("max_multi_set_concurrency %d: want 1 or more", k.concurrency)
			}
			return copyData(c, &w, &k)
		})
	f := cmd.Flags()
	f.StringVarP(&k.cluster, "target_cluster_name", "c", "", "cluster to copy to, by name or addresses (default this one)")
	f.StringVarP(&k.Table, "target_app_name", "a", "", "table to copy to; it must exist")
	f.IntVarP(&k.concurrency, "max_multi_set_concurrency", "m", Writers, "concurrent writes per partition")
	f.IntVarP(&k.batch, "scan_option_batch_size", "o", 500, "records per request")
	f.BoolVarP(&k.noTTL, "no_ttl", "e", false, "drop the TTL of the copies")
	f.BoolVarP(&k.noOverwrite, "no_overwrite", "n", false, "skip records and Redis keys that already exist in the target")
	f.BoolVarP(&k.noValue, "no_value", "i", false, "copy keys only, with empty values")
	f.BoolVarP(&k.useMultiSet, "use_multi_set", "u", false, "write records of the same hash key together")
	f.BoolVar(&k.raw, "raw", false, "copy record by record, even if that tears or hides Redis keys")
	f.BoolVar(&k.skipUnreadable, "skip_unreadable", false, "leave out the records in damaged files of the source, and name their key ranges")
	w.batchFlag(cmd)
	w.Add(cmd)
	cli.Needs(cmd, "target_app_name")
	cli.FlagWords(cmd, "target_cluster_name", s.CompleteClusters)
	return cmd
}

func copyData(c *cli.Call, w *WholeFlags, k *CopyFlags) error {
	from, r, parts, done, err := w.begin(c)
	if err != nil {
		return err
	}
	defer done()
	target, err := c.Cluster, error(nil)
	if k.cluster != "" {
		target, err = c.Choose(k.cluster)
	}
	if err != nil {
		return err
	}
	o, err := c.ClientOptions(&target)
	if err != nil {
		return err
	}
	client, err := clientlib.Dial(o)
	if err != nil {
		return cli.UsageError{Err: err}
	}
	defer func() { _ = client.Close() }() // always nil
	to, err := client.OpenTable(c.Ctx, k.Table)
	if err != nil {
		return fmt.Errorf("target table %s: %w", k.Table, err)
	}
	if cli.SameMetas(c.Cluster.Metas, target.Metas) && from.Name() == to.Name() {
		return cli.Usagef("source and target are the same table")
	}
	r.WithTTL, r.NoValue = !k.noTTL, k.noValue
	if c.Cmd.Flags().Changed("scan_option_batch_size") {
		r.Batch = k.batch
	}
	source := keySource{from, r, parts, w.Parallel}
	if !k.raw && (k.noValue || source.splitsKeys()) {
		if err := source.refuseCollections(c, "--no_value and filters on sort keys or values"); err != nil {
			return err
		}
	}
	into := to.ID()
	job := &tableCopy{call: c, flags: *k, source: source, target: wholekey.Target{Table: to}, bar: Bar(c, "copying", parts, &r, false)}
	if k.skipUnreadable {
		job.source.request.OnUnreadable = job.leaveOutGap
	}
	err = job.run()
	job.bar.Stop()
	if err == nil {
		if to, err = client.OpenTable(c.Ctx, k.Table); err == nil && to.ID() != into {
			err = fmt.Errorf("some records are in another table than table %d, which had the name %s at first: %w", into, k.Table, clientlib.ErrTableReplaced)
		}
	}
	return job.report(err)
}

// CopyRows starts the writes of a batch. The copies get the same absolute expiry. Records that had
// expired when they were received are left out.
func CopyRows(to *clientlib.Table, k *CopyFlags, rows []*clientlib.Record, copied, skipped *atomic.Int64,
	start func(func(context.Context) error) error) error {
	most := 1
	if k.useMultiSet {
		most = deleteBatch
	}
	return runs(rows, most, func(run []*clientlib.Record) error {
		return start(func(ctx context.Context) error {
			// Records that are written at once expire at once, so a run is cut where the expiry changes.
			for len(run) > 0 {
				n := 1
				for n < len(run) && run[n].Expires.Equal(run[0].Expires) {
					n++
				}
				if k.noTTL || run[0].TTL != 0 {
					if err := copyCounted(ctx, to, k, run[:n], copied, skipped); err != nil {
						return err
					}
				}
				run = run[n:]
			}
			return nil
		})
	})
}

// copyCounted is copyRun, with the counters and with onConflict.
func copyCounted(ctx context.Context, to *clientlib.Table, k *CopyFlags, run []*clientlib.Record, copied, skipped *atomic.Int64) error {
	done, err := copyRun(ctx, to, k, run)
	switch {
	case err == nil:
		copied.Add(int64(done))
		skipped.Add(int64(len(run) - done))
		return nil
	case k.onTooLarge != nil && errors.Is(err, clientlib.ErrWriteTooLarge) && len(run) == 1:
		if taken, failure := k.onTooLarge(run[0]); taken || failure != nil {
			return failure
		}
		return err
	case k.onConflict == nil || !isRedisConflict(err):
		return err
	case len(run) == 1:
		return k.onConflict(run[0])
	}
	for i := range run {
		if err := copyCounted(ctx, to, k, run[i:i+1], copied, skipped); err != nil {
			return err
		}
	}
	return nil
}

// copyRun writes records with one expiry, and returns how many.
func copyRun(ctx context.Context, to *clientlib.Table, k *CopyFlags, run []*clientlib.Record) (int, error) {
	if k.noValue {
		for i := range run {
			run[i].Value = nil
		}
	}
	switch {
	case k.noOverwrite:
		return copyNew(ctx, to, run[0])
	case len(run) == 1:
		return 1, to.SetUntil(ctx, run[0].HashKey, run[0].SortKey, run[0].Value, run[0].Expires)
	}
	sortKeys, values := make([][]byte, len(run)), make([][]byte, len(run))
	for i, r := range run {
		sortKeys[i], values[i] = r.SortKey, r.Value
	}
	return len(run), to.MultiSetUntil(ctx, run[0].HashKey, sortKeys, values, run[0].Expires)
}

// copyNew writes a record that does not exist yet.
func copyNew(ctx context.Context, to *clientlib.Table, r *clientlib.Record) (int, error) {
	res, err := to.CheckAndSet(ctx, r.HashKey, r.SortKey, clientlib.CheckTypeValueNotExist, nil, r.SortKey, r.Value,
		&clientlib.CheckAndSetOptions{SetValueExpires: r.Expires})
	if err != nil || !res.SetSucceed {
		return 0, err
	}
	return 1, nil
}
