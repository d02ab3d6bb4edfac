package filecmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/datacmd"
	"pegasus/clientlib/internal/shell/sweep"
	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
	"pegasus/clientlib/transfer"
	"pegasus/netcore/disk/atomicfile"
)

// exportFlags are the options of export beyond those of all whole-table commands.
type exportFlags struct {
	format, delimiter, resume, tokenFile string
	backup, config, provider             string
	only                                 exportRange
	rate                                 int
	overwrite, spreadsheet, raw          bool
}

// exportRange is a part of a table: one hash key or a range of them, and a range of sort keys.
type exportRange struct{ hashKey, fromHashKey, toHashKey, from, to string }

const longExport = `Write the records of the current table into a file, or into a folder with a file for each partition.

The name tells the format: .csv, .tsv, .jsonl or .parquet, packed if .gz or .zst follows. - is the standard output, a
name that ends in / a folder, and PROVIDER:PATH lies at a provider of the configuration. ` + "`import`" + ` reads all of it without
further options.

Each partition is written as it was at one moment, while writes go on.`

func ExportCommand(s *cli.Shell) *cobra.Command {
	var w datacmd.WholeFlags
	var k exportFlags
	cmd := s.Command(cli.GroupWhole, "export <file>", "write the records of the current table into files", func(c *cli.Call, args []string) error {
		x, err := exportTo(c, &k, args[0])
		if err != nil {
			return err
		}
		if k.backup != "" {
			return exportBackup(c, x, &w, &k)
		}
		if k.config != "" || k.provider != "" {
			return cli.Usagef("--config and --provider require --backup")
		}
		t, done, err := datacmd.OpenFor(c, max(w.TimeoutMS, c.Timeout.Milliseconds()))
		if err != nil {
			return err
		}
		defer done()
		r, parts, err := w.Request(c, t)
		if err != nil {
			return err
		}
		r.WithTTL, r.OneState = true, true
		if x.Parts, err = partsOf(c, t, r, parts, &k); err != nil {
			return err
		}
		if err := saveFeedToken(c, t, k.tokenFile, k.resume); err != nil {
			return err
		}
		for i := 0; k.tokenFile != "" && i < len(x.Parts); i++ {
			x.Parts[i] = x.Parts[i].ForFeed(t.RedisLayout())
		}
		x.Parallel = w.Parallel
		x.Settings = fmt.Sprintf("%s of table %d with %d partitions %s", args[0], t.ID(), t.Partitions(), resumeSettings(c))
		return runExport(c, x, func() int64 { return estimateRecords(c, &r, parts, &k.only) })
	})
	cmd.Long = longExport
	f := cmd.Flags()
	f.StringVar(&k.format, "format", "", "format, such as csv or jsonl.gz, if the file name does not show it")
	f.StringVar(&k.delimiter, "delimiter", "", "column separator: a character or `tab`")
	f.BoolVar(&k.spreadsheet, "spreadsheet", false, "for spreadsheets: texts that look like formulas or long numbers stay texts")
	f.StringVar(&k.only.hashKey, "hash_key", "", "records of this hash key only")
	f.StringVar(&k.only.from, "from", "", "first sort key of the hash key")
	f.StringVar(&k.only.to, "to", "", "end of the sort keys, exclusive")
	f.StringVar(&k.only.fromHashKey, "from_hash_key", "", "first of a range of hash keys")
	f.StringVar(&k.only.toHashKey, "to_hash_key", "", "end of the range of hash keys, exclusive")
	f.StringVar(&k.resume, "resume", "", "file that stores the progress, so that the same command resumes there")
	f.StringVar(&k.tokenFile, "token_file", "", "file for `changes --token_file`, which then prints what was written since this export began")
	f.StringVar(&k.backup, "backup", "", "folder of a backup, root/backup_id, in place of the table: no cluster is needed")
	f.StringVar(&k.config, "config", "", "configuration file of a server that has the provider of the backup; default: `providers` in the shell's configuration")
	f.StringVar(&k.provider, "provider", "", "provider in that file; by default the backup is a directory on this machine")
	f.BoolVar(&k.overwrite, "overwrite", false, "replace the file if it exists, or an export in the folder")
	f.BoolVar(&k.raw, "raw", false, "let filters on sort keys and values select parts of Redis keys")
	f.IntVar(&k.rate, "rate", 0, "records per second, 0 for no limit")
	w.Add(cmd)
	return cmd
}

// exportTo determines the destination and the format of an export.
func exportTo(c *cli.Call, k *exportFlags, name string) (*transfer.Export, error) {
	format := k.format
	if format == "" {
		format = name
	}
	x := &transfer.Export{Resume: k.resume, Rate: k.rate, Folder: strings.HasSuffix(name, "/"), Name: name, Format: files.Output{
		Format: files.ByName("x." + format), Compression: files.PackedByName(format), Form: tabular.Form{
			HashKey: c.Encodings[cli.HashKey], SortKey: c.Encodings[cli.SortKey], Value: c.Encodings[cli.Value], Spreadsheet: k.spreadsheet,
		},
	}}
	var err error
	if x.Format.Comma, err = delimiterOf(k.delimiter); err != nil {
		return nil, err
	}
	if k.rate < 0 {
		return nil, cli.Usagef("--rate %d: want 0 or more", k.rate)
	}
	if x.Format.Format == "" {
		if k.format != "" {
			return nil, cli.Usagef("--format %s: want one of %s, optionally followed by .gz or .zst", k.format, cli.Joined(files.Formats))
		}
		if name != "-" && !x.Folder {
			return nil, cli.Usagef("%s: the name does not show the format: pass --format csv, or end the name of a folder with /", name)
		}
		x.Format.Format = files.CSV
	}
	if name == "-" {
		x.To = c.Out.W
		return x, nil
	}
	if x.Place, x.Name, err = resolveFile(c, name); err != nil {
		return nil, err
	}
	return x, mayWrite(c, x, name, k)
}

// mayWrite refuses to overwrite existing files.
func mayWrite(c *cli.Call, x *transfer.Export, name string, k *exportFlags) error {
	e, err := x.Place.Stat(c.Ctx, x.Name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	switch {
	case e.Folder && !x.Folder:
		return cli.Usagef("%s is a folder: end its name with / to export into it", name)
	case !e.Folder && x.Folder:
		return cli.Usagef("%s is a file", name)
	case !e.Folder && !k.overwrite:
		return cli.Usagef("%s exists: pass --overwrite to replace it", name)
	case e.Folder:
		if _, err := os.Stat(k.resume); k.resume != "" && err == nil {
			return nil // the existing files are from the interrupted run
		}
		list, err := x.Place.List(c.Ctx, x.Name)
		switch {
		case err != nil || len(list) == 0:
			return err
		case len(list) == 1 && strings.HasPrefix(path.Base(list[0].Name), files.UnfinishedFolder):
			return nil // an export was killed before it had written anything but its marker
		case slices.ContainsFunc(list, func(e files.Entry) bool { return !transfer.Exported(e) }):
			return cli.Usagef("the folder %s is not empty, and an import would read everything in it", name)
		case !k.overwrite:
			return cli.Usagef("the folder %s is not empty: pass --overwrite to replace the complete or interrupted export in it", name)
		}
	}
	return nil
}

// hashKeys returns a filter for the range of hash keys.
func hashKeys(c *cli.Call, only *exportRange) (func(key []byte) bool, error) {
	from, err := c.Bytes(cli.HashKey, only.fromHashKey)
	if err != nil {
		return nil, err
	}
	to, err := c.Bytes(cli.HashKey, only.toHashKey)
	return func(key []byte) bool {
		return bytes.Compare(key, from) >= 0 && (len(to) == 0 || bytes.Compare(key, to) < 0)
	}, err
}

// partsOf builds the reader for each part of the export.
func partsOf(c *cli.Call, t *clientlib.Table, r sweep.Request, parts []int, k *exportFlags) ([]transfer.Part, error) {
	only := &k.only
	inRange, err := hashKeys(c, only)
	if err != nil {
		return nil, err
	}
	selected := &selection{sortKey: r.SortKey, value: r.Value, raw: k.raw}
	part := func(index int, open openScan) transfer.Part {
		return transfer.Part{Index: index, Read: func(ctx context.Context, take func(*tabular.Record) error) error {
			return selected.scan(ctx, open, r, inRange, take)
		}}
	}
	if only.hashKey == "" {
		if only.from != "" || only.to != "" {
			return nil, cli.Usagef("--from and --to are a range of the sort keys of one --hash_key")
		}
		list, id, count := make([]transfer.Part, len(parts)), t.ID(), t.Partitions()
		for i, p := range parts {
			list[i] = part(p, func(ctx context.Context, o *clientlib.ScannerOptions, _, _ []byte) (clientlib.Scanner, error) {
				all, err := t.GetUnorderedScanners(ctx, t.Partitions(), o)
				if err != nil {
					return nil, err
				}
				if t.ID() != id {
					return nil, clientlib.ErrTableReplaced
				}
				if len(all) != count {
					return nil, clientlib.ErrPartitionsChanged
				}
				return all[p], nil
			})
		}
		return list, nil
	}
	if only.fromHashKey != "" || only.toHashKey != "" {
		return nil, cli.Usagef("--hash_key cannot be combined with --from_hash_key or --to_hash_key")
	}
	b, err := c.AllBytes([]string{only.hashKey, only.from, only.to}, 1, cli.HashKey, cli.SortKey)
	if err != nil {
		return nil, err
	}
	selected.from, selected.to = b[1], b[2]
	return []transfer.Part{part(0, func(ctx context.Context, o *clientlib.ScannerOptions, from, to []byte) (clientlib.Scanner, error) {
		return t.GetScanner(ctx, b[0], from, to, o)
	})}, nil
}

// saveFeedToken saves the change feed's position before the first record is read.
func saveFeedToken(c *cli.Call, t *clientlib.Table, file, resume string) error {
	if file == "" {
		return nil
	}
	if resume != "" {
		return cli.Usagef("--token_file cannot be combined with --resume: a resumed export has several start positions")
	}
	feed, err := t.Changes(c.Ctx, nil)
	if err != nil {
		return err
	}
	defer feed.Close()
	return atomicfile.WriteFile(file, feed.Token(), 0o600)
}

// estimateRecords estimates the number of records; 0 if unknown.
func estimateRecords(c *cli.Call, r *sweep.Request, parts []int, only *exportRange) (sum int64) {
	if !r.Unfiltered() || *only != (exportRange{}) {
		return 0
	}
	counts, err := datacmd.Estimates(c)
	if err != nil {
		return 0
	}
	for _, p := range parts {
		if p < len(counts) {
			sum += counts[p]
		}
	}
	return sum
}

func runExport(c *cli.Call, x *transfer.Export, expected func() int64) error {
	x.Progress = &transfer.Progress{}
	if c.Opt.ErrTerminal {
		x.Progress.AllRows.Store(expected())
	}
	bar := watchTransfer(c, "exporting", x.Progress, x.To != nil)
	rows, err := x.Run(c.Ctx)
	bar.Stop()
	if err != nil {
		if errors.Is(err, tabular.ErrForm) {
			return cli.UsageError{Err: err}
		}
		return WithResumeHint(err, x.Resume)
	}
	if x.To != nil {
		return nil // the records are the output
	}
	return c.Out.Object(fmt.Sprintf("%s exported in %v", cli.Counted(int(rows)), bar.Elapsed().Round(time.Millisecond)), "exported", rows, "seconds", bar.Elapsed().Seconds())
}
