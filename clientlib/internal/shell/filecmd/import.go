package filecmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
	"pegasus/clientlib/transfer"
)

// importFlags are the options of import beyond those about the files.
type importFlags struct {
	fileFlags
	rejects, resume, maxWrite       string
	limitUnknown                    error // why the servers' limits.max_write could not be read
	maxRejects, rate                int
	noCheck, noOverwrite, look, raw bool
}

const longImport = `Write the records of files into the current table.

Files are CSV, TSV, JSON Lines or Parquet, plain or packed with gzip, zstd or bzip2. - is the standard input, a folder
stands for all files in it, and PROVIDER:PATH for what lies at a provider of the configuration. Columns are those that
` + "`export`" + ` writes, unless --hash_key, --sort_key, --value or --mapping name others.

All files are read before anything is written, so that a mistake in them changes nothing. A file that can be read in
several ways is refused, with the option that decides. Existing records are replaced.

Redis keys in an export are replaced as wholes. In a layout other than none, the hash key is the Redis key, an empty
sort key makes a string, and any other a hash field.`

func ImportCommand(s *cli.Shell) *cobra.Command {
	var k importFlags
	cmd := s.Command(cli.GroupWhole, "import <file> [file...]", "write the records of files into the current table", func(c *cli.Call, args []string) (err error) {
		defer func() { err = k.explainLimit(err) }()
		m, err := importOf(c, &k, args)
		if err != nil {
			return err
		}
		if k.look {
			return dryRun(c, m)
		}
		t, done, err := OpenForTransfer(c)
		if err != nil {
			return err
		}
		defer done()
		m.Table = t
		return runImport(c, m)
	})
	cmd.Long = longImport
	k.add(cmd)
	f := cmd.Flags()
	f.StringVar(&k.resume, "resume", "", "file that stores the progress, so that the same command resumes there")
	f.BoolVar(&k.noCheck, "no_check", false, "start writing without checking all files first")
	f.BoolVarP(&k.noOverwrite, "no_overwrite", "n", false, "skip records and Redis keys that already exist")
	f.BoolVar(&k.raw, "raw", false, "write the records as they are, without regard to Redis keys and the table's layout")
	f.IntVar(&k.rate, "rate", 0, "records per second, 0 for no limit")
	return cmd
}

// add registers the options shared by all commands that read record files.
func (k *importFlags) add(cmd *cobra.Command) {
	k.fileFlags.add(cmd)
	f := cmd.Flags()
	f.BoolVar(&k.look, "dry_run", false, "write nothing: check the files, and show the first records as they would be written")
	f.StringVar(&k.rejects, "rejects", "", "file for rows that cannot be imported, with the reasons; without it they end the import")
	f.IntVar(&k.maxRejects, "max_rejects", 1000, "stop the import after this many rejected rows")
	f.StringVar(&k.maxWrite, "max_write", "", "limits.max_write of the servers, such as 8MiB; default: the servers are asked")
}

// explainLimit adds to an error about a large record that the limit was only assumed.
func (k *importFlags) explainLimit(err error) error {
	unknown := k.limitUnknown
	k.limitUnknown = nil
	if unknown != nil && errors.Is(err, transfer.ErrTooLarge) {
		return fmt.Errorf("%w\n%v", err, unknown)
	}
	return err
}

// readAs describes the detected dialect of each file, one per line.
func readAs(m *transfer.Import) (text string) {
	for _, d := range m.Dialects() {
		text += "\nread as " + d
	}
	return text
}

func importOf(c *cli.Call, k *importFlags, args []string) (*transfer.Import, error) {
	if k.maxRejects < 0 || k.rate < 0 {
		return nil, cli.Usagef("--max_rejects %d, --rate %d: want 0 or more", k.maxRejects, k.rate)
	}
	for _, own := range []string{k.rejects, k.resume} { // now, and not after hours of reading
		if info, err := os.Stat(filepath.Dir(own)); own != "" && (err != nil || !info.IsDir()) {
			return nil, cli.Usagef("%s: there is no folder %s", own, filepath.Dir(own))
		}
	}
	o, err := k.options(c)
	if err != nil {
		return nil, err
	}
	inputs, err := Inputs(c, args)
	if err != nil {
		return nil, err
	}
	if inputs, err = k.withoutOwn(inputs, args); err != nil {
		return nil, err
	}
	maxWrite, err := maxWrite(c, k.maxWrite, &k.limitUnknown)
	if err != nil {
		return nil, err
	}
	return &transfer.Import{
		Inputs: inputs, Files: o, Unchecked: k.noCheck, Rejects: k.rejects, MaxRejects: k.maxRejects, Resume: k.resume,
		Settings: resumeSettings(c), NoOverwrite: k.noOverwrite, Raw: k.raw, Rate: k.rate, MaxWrite: maxWrite,
		MaxRedisWrite: maxRedisWrite(c, k.maxWrite),
		Note:          func(text string) { fmt.Fprintln(c.Opt.Err, "note:", text) },
	}, nil
}

// withoutOwn removes the import's own output files from its inputs. A resumed import may find them
// in an input folder.
func (k *importFlags) withoutOwn(inputs []files.Input, args []string) (rest []files.Input, err error) {
	_, err = os.Stat(k.resume)
	resumed := err == nil
	for _, in := range inputs {
		switch {
		case !SameFile(in.Title, k.rejects) && !SameFile(in.Title, k.resume):
			rest = append(rest, in)
		case !resumed || slices.Contains(args, in.Title):
			return nil, cli.Usagef("%s is a file to be imported, and would be overwritten", in.Title)
		}
	}
	return rest, nil
}

func SameFile(a, b string) bool {
	one, err := os.Stat(a)
	other, err2 := os.Stat(b)
	return err == nil && err2 == nil && os.SameFile(one, other)
}

// resumeSettings returns the options that must not change when a transfer is resumed.
func resumeSettings(c *cli.Call) string {
	var words []string
	c.Cmd.Flags().Visit(func(f *pflag.Flag) {
		if !slices.Contains([]string{"resume", "rate", "parallel", "timeout_ms", "max_rejects", "max_write", "no_check", "overwrite", "json", "output"}, f.Name) {
			words = append(words, "--"+f.Name+"="+f.Value.String())
		}
	})
	for p, e := range c.Encodings {
		if e != nil {
			words = append(words, cli.PartNames[p]+"="+e.Name)
		}
	}
	return strings.Join(words, " ")
}

func runImport(c *cli.Call, m *transfer.Import) error {
	m.Progress = &transfer.Progress{}
	bar := watchTransfer(c, "importing", m.Progress, false)
	r, err := m.Run(c.Ctx)
	bar.Stop()
	if isInputError(err) {
		return cli.UsageError{Err: err}
	}
	var row *tabular.RowError
	text := fmt.Sprintf("%s written in %v", cli.Counted(int(r.Written)), bar.Elapsed().Round(time.Millisecond))
	if err != nil {
		text = "at least " + text // writes in flight may have succeeded too
	}
	for _, more := range []struct {
		n    int64
		text string
	}{{r.Deleted, "%d deleted"}, {r.Existed, "%d already existed"}, {r.Expired, "%d had expired"}, {r.Rejected, "%d rejected, see " + m.Rejects}} {
		if more.n > 0 {
			text += ", " + fmt.Sprintf(more.text, more.n)
		}
	}
	if err != nil && !errors.As(err, &row) {
		err = WithResumeHint(err, m.Resume)
	}
	if err == nil && r.Rejected > 0 {
		err = cli.QuietError{Err: cli.ErrRejected}
	}
	sum := tallyOf(m, r)
	return errors.Join(c.Out.Object(text+"\n"+sum.String()+readAs(m), "read", sum.read(), "skipped", sum.skipped(), "written", r.Written, "existed", r.Existed, "expired", r.Expired, "rejected", r.Rejected, "deleted", r.Deleted,
		"complete", err == nil || r.Rejected > 0 && errors.Is(err, cli.ErrRejected), "seconds", bar.Elapsed().Seconds(),
		"dialect", strings.Join(m.Dialects(), "; ")), err)
}

// WithResumeHint adds to an error how the interrupted transfer can be resumed.
func WithResumeHint(err error, resume string) error {
	if errors.Is(err, context.Canceled) {
		err = ErrInterrupted
	}
	if resume == "" {
		return err
	}
	return fmt.Errorf("%w. Run the same command to resume", err)
}

var ErrInterrupted = errors.New("interrupted")

// shownRecords is how many records a dry run shows.
const shownRecords = 10

// dryRun implements --dry_run: it shows the first records and checks all files.
func dryRun(c *cli.Call, m *transfer.Import) error {
	out := bufio.NewWriter(c.Out.W)
	lines := report.Printer{W: out, JSON: c.Out.JSON}
	shown := 0
	m.Progress = &transfer.Progress{}
	bar := watchTransfer(c, "checking", m.Progress, true)
	rows, err := m.Look(c.Ctx, func(r *tabular.Record) error {
		if shown++; shown > shownRecords {
			return io.EOF
		}
		text := c.Quoted(cli.HashKey, r.HashKey) + " : " + c.Quoted(cli.SortKey, r.SortKey) + " => " + c.Quoted(cli.Value, r.Value)
		fields := []any{"hash_key", c.Shown(cli.HashKey, r.HashKey), "sort_key", c.Shown(cli.SortKey, r.SortKey), "value", c.Shown(cli.Value, r.Value)}
		if r.Deleted {
			text = c.Quoted(cli.HashKey, r.HashKey) + " : " + c.Quoted(cli.SortKey, r.SortKey) + "  (is deleted)"
			fields = append(fields[:4], "deleted", true)
		} else if !r.Expires.IsZero() {
			at := r.Expires.UTC().Format(time.RFC3339)
			text, fields = text+"  (expires "+at+")", append(fields, "expires", at)
			if r.Expires.Before(time.Now()) && !m.NoOverwrite {
				text += "  (has expired: the key is deleted)"
			}
		}
		return lines.Object(text, fields...)
	})
	bar.Stop()
	if flushed := out.Flush(); flushed != nil || err != nil {
		return errors.Join(flushed, AsUsage(err))
	}
	sum := tallyOf(m, transfer.Result{Written: rows, Rejected: m.WouldReject()})
	if c.Out.JSON { // the output has only records
		m.Note(sum.String())
		for _, d := range m.Dialects() {
			m.Note("read as " + d)
		}
		return nil
	}
	return c.Out.Object(fmt.Sprintf("%s\n%s\n%s would be written", readAs(m), sum, cli.Counted(int(rows))))
}
