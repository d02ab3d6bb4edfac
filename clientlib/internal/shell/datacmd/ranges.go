package datacmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/redisrecords"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/clientlib/internal/shell/sweep"
)

// RangeCommands work on a range of the sort keys of one hash key.
func RangeCommands(s *cli.Shell) []*cobra.Command {
	return append(AddKeyFlags(rangeGetCommand(s), rangeDelCommand(s)), hashScanCommand(s))
}

// span is a range of sort keys with a filter, as its options say.
type span struct {
	startInclusive, stopInclusive string
	sort                          filterFlags
}

func (s *span) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.StringVarP(&s.startInclusive, "start_inclusive", "a", "true", "include start_sort_key in the range")
	f.StringVarP(&s.stopInclusive, "stop_inclusive", "b", "false", "include stop_sort_key in the range")
	cli.FlagWords(cmd, "start_inclusive", cli.Choice("true", "false"))
	cli.FlagWords(cmd, "stop_inclusive", cli.Choice("true", "false"))
}

// parse reads the two options.
func (s *span) parse() (start, stop bool, err error) {
	for _, x := range []struct {
		text string
		to   *bool
	}{{s.startInclusive, &start}, {s.stopInclusive, &stop}} {
		switch x.text {
		case "true":
			*x.to = true
		case "false":
		default:
			return false, false, cli.Usagef("%q: want true or false", x.text)
		}
	}
	return start, stop, nil
}

// filterFlags are the two options of a filter.
type filterFlags struct {
	kind, pattern string
	part          cli.Part
}

var matches = map[string]sweep.Match{
	"anywhere": sweep.Anywhere, "prefix": sweep.Prefix, "postfix": sweep.Postfix, "exact": sweep.Exact,
}

// add defines the options of a filter: what is "hash_key", "sort_key" or "value".
func (f *filterFlags) add(cmd *cobra.Command, what, kindLetter, patternLetter string, exact bool) {
	f.part = map[string]cli.Part{"hash_key": cli.HashKey, "sort_key": cli.SortKey, "value": cli.Value}[what]
	kinds := []string{"anywhere", "prefix", "postfix"}
	if exact {
		kinds = append(kinds, "exact")
	}
	cmd.Flags().StringVarP(&f.kind, what+"_filter_type", kindLetter, "", "only records whose "+strings.ReplaceAll(what, "_", " ")+
		" matches: "+strings.Join(kinds, ", "))
	cmd.Flags().StringVarP(&f.pattern, what+"_filter_pattern", patternLetter, "", "pattern to match")
	cli.FlagWords(cmd, what+"_filter_type", cli.Choice(kinds...))
}

func (f *filterFlags) Filter(c *cli.Call) (sweep.Filter, error) {
	if f.kind == "" {
		if f.pattern != "" {
			return sweep.Filter{}, cli.Usagef("filter pattern %q needs a filter type", f.pattern)
		}
		return sweep.Filter{}, nil
	}
	m, ok := matches[f.kind]
	if !ok {
		return sweep.Filter{}, cli.Usagef("filter type %q: want anywhere, prefix, postfix or exact", f.kind)
	}
	b, err := c.Bytes(f.part, f.pattern)
	return sweep.Filter{Match: m, Pattern: b}, err
}

func rangeGetCommand(s *cli.Shell) *cobra.Command {
	var r span
	var most int
	var noValue, reverse bool
	cmd := s.Command(cli.GroupData, "multi_get_range <hash_key> <start_sort_key> <stop_sort_key>", "read a range of records of a hash key",
		func(c *cli.Call, args []string) error {
			b, err := c.AllBytes(args, 1, cli.HashKey, cli.SortKey)
			if err != nil {
				return err
			}
			read := rangeRead{hashKey: b[0], start: b[1], stop: b[2], limit: most}
			read.o = clientlib.MultiGetOptions{NoValue: noValue, Reverse: reverse}
			if read.o.StartInclusive, read.o.StopInclusive, err = r.parse(); err != nil {
				return err
			}
			f, err := r.sort.Filter(c)
			if err != nil {
				return err
			}
			if f.Match == sweep.Exact {
				return cli.Usagef("multi_get_range does not support exact match; use get")
			}
			read.o.SortKeyFilter = f.Server()
			return rangeGet(c, &read)
		})
	r.flags(cmd)
	r.sort.add(cmd, "sort_key", "s", "y", false)
	f := cmd.Flags()
	f.IntVarP(&most, "max_count", "n", -1, "maximum number of records, -1 for all")
	f.BoolVarP(&noValue, "no_value", "i", false, "sort keys only")
	f.BoolVarP(&reverse, "reverse", "r", false, "in reverse order")
	return cli.Note(cmd, cli.NoteNoDash)
}

// hashScan is the scan of a range of one hash key.
type hashScan struct {
	sweep.Request
	hashKey, start, stop          []byte
	startInclusive, stopInclusive bool
}

func runHashScan(c *cli.Call, args []string, r *span) (h hashScan, err error) {
	b, err := keyAndBounds(c, args, 3)
	if err != nil {
		return h, err
	}
	h.hashKey, h.start, h.stop = b[0], b[1], b[2]
	if h.startInclusive, h.stopInclusive, err = r.parse(); err != nil {
		return h, err
	}
	h.SortKey, err = r.sort.Filter(c)
	return h, err
}

func (h *hashScan) sortKeys() redisrecords.Range {
	return redisrecords.Range{Start: h.start, Stop: h.stop, StartInclusive: h.startInclusive, StopInclusive: h.stopInclusive}
}

func (h *hashScan) run(ctx context.Context, t *clientlib.Table, f func([]*clientlib.Record) error) error {
	o := h.Options()
	o.StartInclusive, o.StopInclusive = h.startInclusive, h.stopInclusive
	s, err := t.GetScanner(ctx, h.hashKey, h.start, h.stop, o)
	if err != nil {
		return err
	}
	return sweep.Scan(ctx, s, &h.Request, f)
}

// deleteBatch is how many sort keys go into one multi_del.
const deleteBatch = 100

func rangeDelCommand(s *cli.Shell) *cobra.Command {
	var r span
	var log string
	var silent bool
	cmd := s.Command(cli.GroupData, "multi_del_range <hash_key> <start_sort_key> <stop_sort_key>", "delete a range of records of a hash key",
		func(c *cli.Call, args []string) (failed error) {
			req, err := runHashScan(c, args, &r)
			if err != nil {
				return err
			}
			req.NoValue = true
			remove, err := chooseRangeDeleter(c, &req)
			if err != nil {
				return err
			}
			if err := c.Confirm(fmt.Sprintf("Records of hash key %s will be deleted.", args[0])); err != nil {
				return err
			}
			out := bufio.NewWriter(c.Out.W)
			if log != "" {
				file, err := os.Create(log)
				if err != nil {
					return err
				}
				defer func() { failed = errors.Join(failed, file.Close()) }()
				out = bufio.NewWriter(file)
			}
			n, err := remove(c, req, func(removed []byte) error {
				if silent || c.Out.JSON && log == "" {
					return nil
				}
				_, err := fmt.Fprintln(out, c.Quoted(cli.SortKey, removed))
				return err
			})
			if err = errors.Join(err, out.Flush()); err != nil {
				return fmt.Errorf("stopped after deleting %d records: %w", n, err)
			}
			return c.Out.Object(fmt.Sprintf("OK, %s deleted", cli.Counted(n)), "removed", n)
		})
	r.flags(cmd)
	r.sort.add(cmd, "sort_key", "s", "y", true)
	f := cmd.Flags()
	f.StringVarP(&log, "output", "o", "", "write the deleted sort keys to this file")
	f.Bool(FlagRaw, false, rawDeletion)
	f.BoolVarP(&silent, "silent", "i", false, "do not print the deleted sort keys")
	f.Bool("yes", false, "do not ask for confirmation")
	return cli.Note(cmd, cli.NoteDanger, cli.NoteLog, cli.NoteNoDash)
}

func deleteRange(c *cli.Call, h hashScan, each func(sortKey []byte) error) (removed int, err error) {
	t, err := c.Open(c.Ctx)
	if err != nil {
		return 0, err
	}
	h.Batch = deleteBatch
	err = h.run(c.Ctx, t, func(rows []*clientlib.Record) error {
		keys := make([][]byte, len(rows))
		for i := range rows {
			keys[i] = rows[i].SortKey
		}
		ctx, cancel := c.WithTimeout()
		defer cancel()
		if err := t.MultiDel(ctx, h.hashKey, keys); err != nil {
			return err
		}
		removed += len(rows)
		for _, k := range keys {
			if err := each(k); err != nil {
				return err
			}
		}
		return nil
	})
	return removed, err
}

func hashScanCommand(s *cli.Shell) *cobra.Command {
	var r span
	var value filterFlags
	var show rowFlags
	cmd := s.Command(cli.GroupData, "hash_scan <hash_key> [start_sort_key] [stop_sort_key]", "scan the records of a hash key in order",
		func(c *cli.Call, args []string) error {
			req, err := runHashScan(c, args, &r)
			if err != nil {
				return err
			}
			if req.Value, err = value.Filter(c); err != nil {
				return err
			}
			show.request(&req.Request)
			t, done, err := OpenFor(c, show.timeoutMS)
			if err != nil {
				return err
			}
			defer done()
			byKey, err := ActsOnRedisKey(c.Ctx, c, t, req.hashKey, nil, req.start, req.stop)
			if err != nil {
				return err
			}
			p := rows(c, &show, viewOf(c, t, &req.Request, byKey))
			if byKey {
				return errors.Join(p.view.scanKey(c, t, &req, p.print), p.end())
			}
			return errors.Join(req.run(c.Ctx, t, p.print), p.end())
		})
	r.flags(cmd)
	r.sort.add(cmd, "sort_key", "s", "y", true)
	value.add(cmd, "value", "v", "z", true)
	show.flags(cmd)
	return cli.Note(cmd, cli.NoteNoDash, cli.NoteGreedy)
}

// rowFlags say how much of records is shown.
type rowFlags struct {
	max       int
	timeoutMS int64
	detailed  bool
	noValue   bool
}

func (r *rowFlags) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.IntVarP(&r.max, "max_count", "n", 0, "maximum number of records, 0 for all")
	f.Int64VarP(&r.timeoutMS, "timeout_ms", "t", 0, "timeout of one request, 0 for that of the session")
	f.BoolVarP(&r.detailed, "detailed", "d", false, "show partition, TTL and sizes too")
	f.BoolVarP(&r.noValue, "no_value", "i", false, "keys only")
	viewFlags(cmd)
}

func (r *rowFlags) request(req *sweep.Request) {
	req.NoValue, req.WithTTL = r.noValue, r.detailed
	if r.max > 0 && r.max < 1000 {
		req.Batch = r.max
	}
}

// rowPrinter prints a stream of records.
type rowPrinter struct {
	c     *cli.Call
	show  *rowFlags
	view  *redisView
	out   *bufio.Writer
	lines report.Printer
	n     int
}

func rows(c *cli.Call, show *rowFlags, view *redisView) *rowPrinter {
	p := &rowPrinter{c: c, show: show, view: view, out: bufio.NewWriter(c.Out.W)}
	p.lines = report.Printer{W: p.out, JSON: c.Out.JSON}
	return p
}

// print returns sweep.ErrStop when enough were printed.
func (p *rowPrinter) print(rows []*clientlib.Record) error {
	for i := range rows {
		if p.show.max > 0 && p.n >= p.show.max {
			return sweep.ErrStop
		}
		if !p.view.shows(rows[i]) {
			continue
		}
		p.n++
		if err := p.one(rows[i]); err != nil {
			return err
		}
	}
	return nil
}

func (p *rowPrinter) one(r *clientlib.Record) error {
	c := p.c
	text := c.Quoted(cli.HashKey, r.HashKey) + " : " + c.Quoted(cli.SortKey, r.SortKey)
	fields := []any{"hash_key", c.Shown(cli.HashKey, r.HashKey), "sort_key", c.Shown(cli.SortKey, r.SortKey)}
	if !p.show.noValue {
		text += " => " + c.Quoted(cli.Value, r.Value)
		fields = append(fields, "value", c.Shown(cli.Value, r.Value))
	}
	var redisFields []any
	if p.view.annotates {
		text, redisFields = p.view.describe(c, r, p.show.noValue)
	}
	if p.show.detailed {
		var left any
		about := "no ttl"
		if r.TTL != clientlib.NoTTL {
			left, about = r.TTL, fmt.Sprintf("ttl %ds", r.TTL)
		}
		text += fmt.Sprintf("  (%s, %d + %d + %d bytes)", about, len(r.HashKey), len(r.SortKey), len(r.Value))
		fields = append(fields, "ttl_seconds", left)
	}
	return p.lines.Object(text, append(fields, redisFields...)...)
}

// end says how many records there were.
func (p *rowPrinter) end() error {
	if !p.c.Out.JSON {
		if _, err := fmt.Fprintf(p.out, "\n%s\n", cli.Counted(p.n)); err != nil {
			return err
		}
	}
	return p.out.Flush()
}
