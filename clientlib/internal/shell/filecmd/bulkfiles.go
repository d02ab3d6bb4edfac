package filecmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/clustercmd"
	"pegasus/clientlib/tabular"
	"pegasus/clientlib/transfer"
	"pegasus/engine/format/recordpipe"
	"pegasus/netcore/proto"
)

// bulkFlags are the options of bulk_files other than the input file options.
type bulkFlags struct {
	importFlags
	to                   proto.StartBulkLoadRequest // where the files go, and how they are loaded
	config, memory, temp string
	overwrite, load      bool
	folder               string // the local path of --root_path, if no configuration file defines the provider
}

const longBulkFiles = `Sort the records of files into those of a bulk load for the current table, which does not notice.

The files to be read, and the options for them, are those of ` + "`import`" + `. What is made of them lies in ROOT/CLUSTER/TABLE at a
provider, or without one on this machine, where ` + "`start_bulk_load`" + ` finds it with the same options; --load does that at once.`

func bulkFilesCommand(s *cli.Shell) *cobra.Command {
	var k bulkFlags
	cmd := s.Command(cli.GroupWhole, "bulk_files <file> [file...]", "convert files that `import` accepts into bulk load files", func(c *cli.Call, args []string) (err error) {
		defer func() { err = k.explainLimit(err) }()
		m, err := importOf(c, &k.importFlags, args)
		if err != nil {
			return err
		}
		if k.look {
			return dryRun(c, m)
		}
		if err := k.check(c); err != nil {
			return err
		}
		t, done, err := OpenForTransfer(c)
		if err != nil {
			return err
		}
		defer done()
		if k.overwrite {
			if err := refuseDuringLoad(c, t.Name()); err != nil {
				return err
			}
		}
		m.Table = t
		return bulkFiles(c, m, t, &k)
	})
	cmd.Long = longBulkFiles
	k.add(cmd)
	addLoadLocationFlags(cmd, &k.to)
	f := cmd.Flags()
	f.StringVar(&k.config, "config", "", "configuration file of a server that has the provider; default: `providers` in the shell's configuration")
	f.StringVar(&k.memory, "memory", "1GiB", "memory for records that are being sorted")
	f.StringVar(&k.temp, "temp", "", "folder with room for all records; by default $TMPDIR")
	f.BoolVar(&k.overwrite, "overwrite", false, "replace existing bulk load files")
	f.BoolVar(&k.raw, "raw", false, "keep the records as they are, without regard to Redis keys; the table needs the env redis.raw_loads")
	f.BoolVarP(&k.load, "load", "l", false, "load the files and wait for the load to finish")
	return cmd
}

// check validates the options before any input is read.
func (k *bulkFlags) check(c *cli.Call) (err error) {
	switch {
	case c.Opt.Replica == "":
		return clustercmd.ErrNoReplica
	case k.to.FileProviderType == "" && k.load:
		return cli.Usagef("--load: the servers fetch the files from a provider; name it with --file_provider_type")
	case k.to.FileProviderType == "" && k.config != "":
		return cli.Usagef("--config requires --file_provider_type")
	case k.to.FileProviderType == "" && k.to.RemoteRootPath == "":
		return cli.Usagef("--root_path: want a folder, or a provider with --file_provider_type")
	}
	k.folder = ""
	if k.to.FileProviderType == "" || cmp.Or(k.config, c.Settings.Providers) != "" {
		return nil
	}
	if k.folder, err = localProviderFolder(c, k.to.FileProviderType, k.to.RemoteRootPath); err == nil && k.folder == "" {
		return cli.Usagef("--file_provider_type %s: the configuration of the shell names no `providers`; give that of a replica server with --config", k.to.FileProviderType)
	}
	return err
}

// arguments returns the command line of the sorting tool.
func (k *bulkFlags) arguments(c *cli.Call, t *clientlib.Table) []string {
	args := []string{
		"bulk_files", "--json", "--table=" + t.Name(), fmt.Sprintf("--table_id=%d", t.ID()), fmt.Sprintf("--partitions=%d", t.Partitions()),
		"--root=" + cmp.Or(k.folder, k.to.RemoteRootPath), "--cluster=" + k.to.ClusterName, "--memory=" + k.memory, "--temp=" + k.temp, fmt.Sprintf("--overwrite=%v", k.overwrite),
	}
	if p := k.to.FileProviderType; p != "" && k.folder == "" {
		args = append(args, "--provider="+p, "--config="+cmp.Or(k.config, c.Settings.Providers))
	}
	return args
}

// bulkSummary is the tool's summary of one partition, or the total of all.
type bulkSummary struct{ Files, Bytes, Records, Replaced, Expired int64 }

func bulkFiles(c *cli.Call, m *transfer.Import, t *clientlib.Table, k *bulkFlags) error {
	m.Progress = &transfer.Progress{}
	bar := watchTransfer(c, "sorting", m.Progress, false)
	r, made, err := sortBulk(c, m, k.arguments(c, t))
	bar.Stop()
	if err != nil {
		return AsUsage(err)
	}
	text := fmt.Sprintf("%s in %d files made in %v", cli.Counted(int(made.Records)), made.Files, bar.Elapsed().Round(time.Millisecond))
	for _, more := range []struct {
		n    int64
		text string
	}{{made.Replaced, "%d replaced by later ones"}, {made.Expired, "%d had expired"}, {r.Rejected, "%d rejected, see " + m.Rejects}} {
		if more.n > 0 {
			text += ", " + fmt.Sprintf(more.text, more.n)
		}
	}
	sum := tallyOf(m, transfer.Result{Written: made.Records, Expired: made.Expired, Rejected: r.Rejected})
	sum.replaced = made.Replaced
	if err := c.Out.Object(text+"\n"+sum.String()+readAs(m), "read", sum.read(), "written", sum.Written, "skipped", sum.skipped(), "records", made.Records, "files", made.Files, "bytes", made.Bytes, "replaced", made.Replaced,
		"expired", made.Expired, "rejected", r.Rejected, "seconds", bar.Elapsed().Seconds(), "dialect", strings.Join(m.Dialects(), "; ")); err != nil {
		return err
	}
	if k.load {
		k.to.AppName = t.Name()
		if err := startBulkLoad(c, &k.to); err != nil {
			return fmt.Errorf("the files were created; load them with `start_bulk_load`: %w", err)
		}
		if err := followBulkLoad(c, t.Name()); err != nil {
			return err
		}
	}
	if r.Rejected > 0 {
		return cli.QuietError{Err: cli.ErrRejected}
	}
	return nil
}

// sortBulk sends all records to pegasus-replica, which has RocksDB and makes the files, see
// offline.go.
func sortBulk(c *cli.Call, m *transfer.Import, args []string) (r transfer.Result, made bulkSummary, err error) {
	ctx, cancel := context.WithCancel(c.Ctx)
	defer cancel()
	var said strings.Builder
	cmd := clustercmd.ReplicaCommand(c, ctx, args)
	cmd.Stderr = &said
	in, err := cmd.StdinPipe()
	if err != nil {
		return r, made, err
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return r, made, fmt.Errorf("%s: %w", c.Opt.Replica, err)
	}
	read := make(chan error, 1)
	go func() { read <- made.read(out, m.Progress) }()
	w := recordpipe.NewWriter(in)
	r, err = m.Gather(ctx, func(file int) tabular.Sink { return &bulkSink{to: w.Batch(file)} })
	if err == nil {
		m.Progress.AllRows.Store(r.Written + r.Expired)
		m.Progress.Rows.Store(0)
		err = w.End()
	}
	lost := errors.Is(err, syscall.EPIPE) // the tool has exited and reports the cause
	if err != nil && !lost {
		cancel()
	}
	_ = in.Close() // the tool reports incomplete input
	unread := <-read
	ended := clustercmd.ReplicaError(c, ctx, cmd.Wait(), said.String())
	switch {
	case c.Ctx.Err() != nil:
		return r, made, ErrInterrupted
	case err != nil && !lost:
		return r, made, err
	}
	return r, made, errors.Join(ended, unread)
}

// read sums up the tool's output.
func (b *bulkSummary) read(out io.Reader, p *transfer.Progress) error {
	for d := json.NewDecoder(out); ; {
		var one bulkSummary
		if err := d.Decode(&one); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		b.Files, b.Bytes, b.Records, b.Replaced = b.Files+one.Files, b.Bytes+one.Bytes, b.Records+one.Records, b.Replaced+one.Replaced
		b.Expired += one.Expired
		p.Rows.Add(one.Records + one.Replaced + one.Expired)
	}
}

// bulkSink sends the records of a file.
type bulkSink struct {
	to  *recordpipe.Batch
	rec recordpipe.Record
}

// Write implements tabular.Sink.
func (s *bulkSink) Write(r *tabular.Record) (err error) {
	if s.rec.Key, err = clientlib.RawKey(s.rec.Key[:0], r.HashKey, r.SortKey); err != nil {
		return err
	}
	s.rec.Value, s.rec.Expires = r.Value, 0
	if !r.Expires.IsZero() {
		s.rec.Expires = r.Expires.Add(time.Second - 1).Unix() // a fraction of a second counts as a whole one
	}
	return s.to.Add(&s.rec)
}

// Close implements tabular.Sink.
func (s *bulkSink) Close() error { return s.to.Flush() }
