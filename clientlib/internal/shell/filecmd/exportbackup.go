package filecmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/clustercmd"
	"pegasus/clientlib/internal/shell/datacmd"
	"pegasus/clientlib/notation"
	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
	"pegasus/clientlib/transfer"
)

// backupParallel is the default number of backup partitions read concurrently. Each needs disk
// space.
const backupParallel = 2

// exportBackup exports a table of a backup. pegasus-replica reads it, see offline.go.
func exportBackup(c *cli.Call, x *transfer.Export, w *datacmd.WholeFlags, k *exportFlags) error {
	if c.Opt.Replica == "" {
		return clustercmd.ErrNoReplica
	}
	if k.tokenFile != "" || k.only.hashKey != "" {
		return cli.Usagef("--backup cannot be combined with --token_file or --hash_key; use --hash_key_filter_type exact for one hash key")
	}
	if k.provider != "" && k.config == "" {
		k.config = c.Settings.Providers
	}
	args := []string{"backup_records", "--json"}
	for _, o := range []struct{ name, value string }{{"config", k.config}, {"provider", k.provider}, {"table", c.Table}} {
		if o.value != "" {
			args = append(args, "--"+o.name+"="+o.value)
		}
	}
	var said bytes.Buffer
	if err := clustercmd.Replica(c, c.Ctx, &said, append(args, "--about", "--", k.backup)...); err != nil {
		return err
	}
	var about struct {
		Table      string
		Partitions int
	}
	if err := json.Unmarshal(said.Bytes(), &about); err != nil {
		return fmt.Errorf("%s: %w", c.Opt.Replica, err)
	}
	if w.Partition >= about.Partitions {
		return cli.Usagef("partition %d: table %s has %d", w.Partition, about.Table, about.Partitions)
	}
	keeps, selected, err := recordFilter(c, w, k)
	if err != nil {
		return err
	}
	for i := range about.Partitions {
		if w.Partition >= 0 && w.Partition != i {
			continue
		}
		line := append(args[:len(args):len(args)], fmt.Sprintf("--partition=%d", i), "--", k.backup)
		x.Parts = append(x.Parts, transfer.Part{Index: i, Read: func(ctx context.Context, take func(*tabular.Record) error) error {
			take = selected.apply(take)
			return readBackup(c, ctx, line, func(r *tabular.Record) error {
				if !keeps(r.HashKey) {
					return nil
				}
				return take(r)
			})
		}})
	}
	x.Parallel = backupParallel
	if c.Cmd.Flags().Changed("parallel") {
		x.Parallel = w.Parallel
	}
	x.Settings = fmt.Sprintf("%s of table %s with %d partitions %s", x.Name, about.Table, about.Partitions, resumeSettings(c))
	return runExport(c, x, func() int64 { return 0 })
}

// recordFilter returns the filters of the options: for hash keys, and for the rest of a record.
func recordFilter(c *cli.Call, w *datacmd.WholeFlags, k *exportFlags) (func(hashKey []byte) bool, *selection, error) {
	h, err := w.Hash.Filter(c)
	s, err2 := w.Sort.Filter(c)
	v, err3 := w.Value.Filter(c)
	inRange, err4 := hashKeys(c, &k.only)
	keeps := func(hashKey []byte) bool { return h.Keeps(hashKey) && inRange(hashKey) }
	return keeps, &selection{sortKey: s, value: v, raw: k.raw}, errors.Join(err, err2, err3, err4)
}

// readBackup consumes the records that pegasus-replica prints.
func readBackup(c *cli.Call, ctx context.Context, args []string, take func(*tabular.Record) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r, w := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		err := clustercmd.Replica(c, ctx, w, args...)
		_ = w.CloseWithError(err) // always nil; without an error the reader sees the end
		ended <- err
	}()
	err := func() error {
		escaped := notation.Find(notation.Escaped)
		in, err := files.Open("backup", r, &files.Options{Format: files.JSON, Records: tabular.RecordOptions{
			HashKey: escaped, SortKey: escaped, Value: escaped, EmptyKeys: true,
		}})
		if err != nil {
			return err
		}
		for {
			rec, err := in.Next()
			if errors.Is(err, io.EOF) {
				return in.Close()
			}
			if err == nil {
				err = take(rec)
			}
			if err != nil {
				return errors.Join(err, in.Close())
			}
		}
	}()
	cancel()
	_ = r.Close() // discard the tool's remaining output
	if failed := <-ended; err == nil || errors.Is(err, failed) {
		return failed
	}
	return err
}
