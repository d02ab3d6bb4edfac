package rediscmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib/internal/fromredis"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/filecmd"
	"pegasus/clientlib/internal/shell/progress"
	"pegasus/clientlib/tabular/files"
	"pegasus/engine/redis/rdb"
)

// redisFlags are the options of redis_import.
type redisFlags struct {
	sharedFlags
	check, dryRun, noCheck, noFollow bool
	monitor                          time.Duration
}

const longRedisImport = `Write the keys of a Redis into the current table: strings, hashes, sets, sorted sets and lists, with their expiries.

The source is RDB files, named as for import, or one live server: redis://[USER@]HOST[:PORT], rediss://... for TLS, or
unix://[USER@]/PATH. A live server is followed, and the lag is shown. When the application has stopped writing to it,
Ctrl-C or SIGTERM ends the command as soon as the tables have everything; a second one ends it at once.

Existing keys are replaced. What cannot be taken, such as a module type, is named, and the exit code is 5.

--check only reads a live server: its command statistics, databases, keys and settings. It lists the uses that would
not work in the tables, or without -t in a table of the default layout. The exit code is 5 for a problem or a warning.
The summary names the layout that suffices, or says what is unknown. The layout spread limits the size of calls across
hash tags. That depends on their arguments, which --monitor examines for a while. Redis is slower during that time.`

func RedisImportCommand(s *cli.Shell) *cobra.Command {
	var k redisFlags
	cmd := s.Command(cli.GroupWhole, "redis_import <file|server> [file...]", "write the keys of an RDB file or a live Redis into tables, and follow its changes",
		func(c *cli.Call, args []string) error { return redisImport(c, &k, args) })
	cmd.Long = longRedisImport
	k.add(cmd)
	f := cmd.Flags()
	f.IntSliceVar(&k.skipped, "skip_db", nil, "databases that are not wanted, such as 2,3")
	f.IntVar(&k.rate, "rate", 0, "keys and elements of the snapshot per second, 0 for no limit")
	f.BoolVar(&k.check, "check", false, "import nothing: name the commands, keys and settings of a server that would not work here")
	f.DurationVar(&k.monitor, "monitor", 0, "with --check: examine the calls that MONITOR shows for this long, such as 1m")
	f.BoolVar(&k.dryRun, "dry_run", false, "write nothing: check the files, count their keys and name what would be left out")
	f.BoolVar(&k.noCheck, "no_check", false, "start writing without checking all files first")
	f.BoolVar(&k.noFollow, "no_follow", false, "end when the tables have what the server had at the end of the snapshot")
	return cmd
}

// redisImporter is a run of redis_import.
type redisImporter struct {
	*cli.Call
	*redisFlags
	fromredis.Import
	tables map[int]string // by database; "" for one that is skipped
}

func redisImport(c *cli.Call, k *redisFlags, args []string) (err error) {
	m := &redisImporter{Call: c, redisFlags: k}
	if k.rate < 0 {
		return cli.Usagef("--rate %d: want 0 or more", k.rate)
	}
	if c.Cmd.Flags().Changed("monitor") && (!k.check || k.monitor <= 0) {
		return cli.Usagef("--monitor needs --check and a positive duration, such as 1m")
	}
	if k.check {
		return redisCheck(c, k, args)
	}
	if m.tables, err = k.databases(c.Table); err != nil {
		return err
	}
	server, err := k.server(args)
	if err != nil {
		return err
	}
	var inputs []files.Input
	if server == nil {
		if inputs, err = m.rdbFiles(args); err != nil {
			return err
		}
	}
	var done func()
	if m.Tables, done, err = openTables(c, m.tables); err != nil {
		return err
	}
	defer done()
	list, err := openRejects(c, k.rejects)
	if err != nil {
		return err
	}
	defer list.close(&err)
	m.Rate, m.Omit, m.Note = k.rate, list.add, func(text string) { printNotice(c, "note: %s", text) }
	if server != nil {
		return m.fromServer(server)
	}
	return m.fromFiles(inputs)
}

// checkDatabasesMapped returns an error if a database with keys is neither mapped to a table nor skipped.
func (m *redisImporter) checkDatabasesMapped(source string, keys map[int]int64) error {
	var list []string
	first := 0
	for _, db := range slices.Sorted(maps.Keys(keys)) {
		if _, named := m.tables[db]; !named {
			if list = append(list, fmt.Sprintf("%s in database %d", countedKeys(keys[db]), db)); len(list) == 1 {
				first = db
			}
		}
	}
	if len(list) == 0 {
		return nil
	}
	return cli.Usagef("%s has %s: pass --db %d=TABLE or --skip_db %d", source, strings.Join(list, ", "), first, first)
}

func countedKeys(n int64) string { return strings.Replace(cli.Counted(int(n)), "record", "key", 1) }

// printNotice prints a line to standard error, replacing any progress bar.
func printNotice(c *cli.Call, format string, args ...any) {
	if c.Opt.ErrTerminal {
		format = "\r\x1b[K" + format
	}
	fmt.Fprintf(c.Opt.Err, format+"\n", args...)
}

func (m *redisImporter) rdbFiles(args []string) ([]files.Input, error) {
	inputs, err := filecmd.Inputs(m.Call, args)
	if err != nil && looksLikeServer.MatchString(args[0]) {
		return nil, cli.Usagef("there is no file %s; a server is named redis://%s", args[0], args[0])
	}
	if slices.ContainsFunc(inputs, func(in files.Input) bool { return filecmd.SameFile(in.Title, m.rejects) }) {
		return nil, cli.Usagef("%s is a file to be imported, and would be overwritten", m.rejects)
	}
	return inputs, err
}

func (m *redisImporter) fromFiles(inputs []files.Input) error {
	begun := time.Now()
	for _, in := range inputs {
		if !m.dryRun && (m.noCheck || in.Once()) {
			continue
		}
		if err := m.readFile("checking", &in, func(r *files.Unpacked) error {
			keys, err := m.Check(m.Ctx, r, m.dryRun)
			if err != nil {
				return err
			}
			return m.checkDatabasesMapped("it", keys)
		}); err != nil {
			return err
		}
	}
	var err error
	for i := 0; i < len(inputs) && err == nil && !m.dryRun; i++ {
		err = m.readFile("importing", &inputs[i], func(r *files.Unpacked) error { return m.File(m.Ctx, r) })
	}
	return m.report(begun, "", err)
}

// readFile calls read for a file and shows its progress.
func (m *redisImporter) readFile(label string, in *files.Input, read func(*files.Unpacked) error) error {
	r, err := in.Unpack(m.Ctx)
	if err != nil {
		return filecmd.AsUsage(err)
	}
	bar := watchShare(m.Call, label, &m.Written, func() float64 { return float64(r.BytesRead()) / float64(max(in.Size, r.BytesRead(), 1)) })
	err = read(r)
	bar.Stop()
	if err = errors.Join(err, r.Close()); err == nil {
		return nil
	}
	err = fmt.Errorf("%s: %w", in.Title, err)
	if errors.As(err, new(rdb.Error)) {
		return cli.UsageError{Err: err}
	}
	return filecmd.AsUsage(err)
}

// watchShare draws a progress bar if there is a terminal.
func watchShare(c *cli.Call, label string, rows *atomic.Int64, share func() float64) *progress.Bar {
	w := c.Opt.Err
	if !c.Opt.ErrTerminal {
		w = nil
	}
	return progress.Watch(w, func() progress.State { return progress.State{Label: label, Share: min(share(), 1), Rows: rows.Load()} })
}

// report prints the summary. more describes the work done after the snapshot.
func (m *redisImporter) report(begun time.Time, more string, err error) error {
	took := time.Since(begun)
	text := fmt.Sprintf("%s written in %v", countedKeys(m.Written.Load()), took.Round(time.Millisecond))
	if m.dryRun {
		text = countedKeys(m.Written.Load()) + " would be written"
	}
	text += nonZero("%d had expired", m.Expired.Load()) + nonZero("%d in skipped databases", m.Skipped.Load()) + m.leftOut(m.Omitted.Load()) + more
	complete := err == nil
	if errors.Is(err, context.Canceled) {
		err = fmt.Errorf("%w: the tables may lack keys and changes", filecmd.ErrInterrupted)
	}
	if err == nil && m.Omitted.Load() > 0 {
		err = cli.QuietError{Err: cli.ErrRejected}
	}
	return errors.Join(m.Out.Object(text, "written", m.Written.Load(), "expired", m.Expired.Load(), "skipped", m.Skipped.Load(),
		"rejected", m.Omitted.Load(), "changes", m.Changes.Load(), "complete", complete, "seconds", took.Seconds()), err)
}

// nonZero formats an optional part of a summary.
func nonZero(format string, n int64) string {
	if n == 0 {
		return ""
	}
	return ", " + fmt.Sprintf(format, n)
}
