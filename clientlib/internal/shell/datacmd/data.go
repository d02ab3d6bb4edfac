package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/units"
)

// FlagRaw selects stored records instead of Redis keys, and makes get print the bare value.
// FlagStdin makes set read the value from standard input.
const (
	FlagRaw   = "raw"
	FlagStdin = "stdin"
)

// FlagTTL is the time to live of set and multi_set.
const FlagTTL = "ttl"

// DataCommands returns the commands that read and write the records of one hash key.
func DataCommands(s *cli.Shell) []*cobra.Command {
	get := s.Command(cli.GroupData, "get <hash_key> [sort_key]", "read a record", get)
	get.Flags().Bool(FlagRaw, false, "print only the bytes of the value, and prefer the stored record to a Redis key")
	set := s.Command(cli.GroupData, "set <hash_key> <sort_key> <value> [ttl_in_seconds]", "write a record", set)
	set.Flags().Bool(FlagStdin, false, "take the bytes of the value from standard input, without <value>")
	multiSet := s.Command(cli.GroupData, "multi_set <hash_key> <sort_key> <value> [sort_key value...]", "write several records of a hash key atomically", multiSet)
	for _, cmd := range []*cobra.Command{set, multiSet} {
		cmd.Flags().String(FlagTTL, "", "time to live, in seconds or with a unit such as 30m")
	}
	del := s.Command(cli.GroupData, "del <hash_key> <sort_key>", "delete a record", del)
	redisFlag(get, redisFlagUsage)
	checkArgs := set.Args
	set.Args = func(cmd *cobra.Command, args []string) error {
		if piped, _ := cmd.Flags().GetBool(FlagStdin); piped { // false for a command without the flag
			args = InsertStdinPlaceholder([]string{"--" + FlagStdin}, args)
		}
		return checkArgs(cmd, args)
	}
	return append(AddKeyFlags(
		cli.Note(set, cli.NoteNoDash, cli.NoteWrites),
		cli.Note(del, cli.NoteNoDash, cli.NoteWrites),
		cli.Note(s.Command(cli.GroupData, "exist <hash_key> <sort_key>", "check whether a record exists; exit code 3 if not", exist), cli.NoteNoDash),
		cli.Note(s.Command(cli.GroupData, "ttl <hash_key> <sort_key>", "show the remaining time to live of a record", ttl), cli.NoteNoDash),
		cli.Note(s.Command(cli.GroupData, "expire <hash_key> <sort_key> <ttl>", "give a record a new time to live, in seconds or such as 30m; 0 removes it", expire), cli.NoteNoDash, cli.NoteWrites),
		cli.Note(s.Command(cli.GroupData, "incr <hash_key> <sort_key> [increment]", "atomically increment a number", incr), cli.NoteNoDash, cli.NoteWrites),
		cli.Note(s.Command(cli.GroupData, "count <hash_key>", "count the records of a hash key", count), cli.NoteNoDash),
		cli.Note(multiSet, cli.NoteNoDash, cli.NoteWrites),
		cli.Note(s.Command(cli.GroupData, "multi_get <hash_key> [sort_key...]", "read records of a hash key; all of them if no sort key is given", multiGet), cli.NoteNoDash),
		cli.Note(s.Command(cli.GroupData, "multi_get_sortkeys <hash_key>", "list the sort keys of a hash key", multiGetSortKeys), cli.NoteNoDash),
		cli.Note(s.Command(cli.GroupData, "multi_del <hash_key> <sort_key> [sort_key...]", "delete several records of a hash key atomically", multiDel), cli.NoteNoDash, cli.NoteWrites),
	), cli.Note(get, cli.NoteNoDash, cli.NoteGreedy))
}

// parseKey reads the first two arguments as a key.
func parseKey(c *cli.Call, args []string) (h, k []byte, err error) {
	b, err := c.AllBytes(args[:2], 1, cli.HashKey, cli.SortKey)
	if err != nil {
		return nil, nil, err
	}
	return b[0], b[1], nil
}

// keyAndBounds parses a hash key and sort keys, n in all. Omitted ones are empty.
func keyAndBounds(c *cli.Call, args []string, n int) ([][]byte, error) {
	b, err := c.AllBytes(args, 1, cli.HashKey, cli.SortKey)
	return append(b, make([][]byte, n-len(args))...), err
}

func get(c *cli.Call, args []string) error {
	b, err := keyAndBounds(c, args, 2)
	if err != nil {
		return err
	}
	v, err := getValue(c, b[0], b[1])
	if err != nil {
		return err
	}
	if wantsRaw(c) {
		return printRaw(c, v)
	}
	return c.Out.Object(c.Quoted(cli.Value, v), "value", c.Shown(cli.Value, v))
}

// printRaw prints a value unescaped. On a terminal it adds a newline, so the prompt starts a line.
func printRaw(c *cli.Call, v []byte) error {
	if c.Opt.Terminal && c.Out.W == c.Opt.Out {
		v = append(v, '\n')
	}
	_, err := c.Out.W.Write(v)
	return err
}

func set(c *cli.Call, args []string) error {
	piped, _ := c.Cmd.Flags().GetBool(FlagStdin)
	if piped {
		args = InsertStdinPlaceholder([]string{"--" + FlagStdin}, args)
	}
	b, err := c.AllBytes(args[:3], 1, cli.HashKey, cli.SortKey, cli.Value)
	if err != nil {
		return err
	}
	if piped {
		if b[2], err = readStdinValue(c); err != nil {
			return err
		}
	}
	ttl, err := ttlOption(c)
	if err != nil {
		return err
	}
	if len(args) > 3 {
		if c.Cmd.Flags().Changed(FlagTTL) {
			return cli.Usagef("the time to live is given twice: as %q and with --%s", args[3], FlagTTL)
		}
		if ttl, err = seconds(args[3]); err != nil {
			return err
		}
	}
	return onRecords(c, b[0], b[1:2], func(ctx context.Context, t records) error {
		if err := t.SetTTL(ctx, b[0], b[1], b[2], ttl); err != nil {
			return err
		}
		return c.Done("OK")
	})
}

// maxStdinBytes bounds a value from standard input. No server accepts a request of this size.
const maxStdinBytes = 64 << 20

func readStdinValue(c *cli.Call) ([]byte, error) {
	if c.InSession {
		return nil, cli.Usagef("--%s: standard input has the commands here; use it with a command of its own, as in pegasus-shell -t TABLE set KEY SORT --%s <FILE",
			FlagStdin, FlagStdin)
	}
	b, err := io.ReadAll(io.LimitReader(c.Opt.In, maxStdinBytes+1))
	if err == nil && len(b) > maxStdinBytes {
		err = cli.Usagef("standard input has more than %d MiB, which no value can have", maxStdinBytes>>20)
	}
	return b, err
}

func seconds(arg string) (time.Duration, error) {
	n, err := strconv.ParseUint(arg, 10, 31)
	if err != nil {
		return 0, cli.Usagef("ttl %q: want seconds", arg)
	}
	return time.Duration(n) * time.Second, nil
}

// ttlOption returns the value of --ttl, or 0 without it.
func ttlOption(c *cli.Call) (time.Duration, error) {
	if f := c.Cmd.Flags().Lookup(FlagTTL); f.Changed {
		return parseTTL(f.Value.String())
	}
	return 0, nil
}

// parseTTL reads a number of seconds, or a duration with a unit.
func parseTTL(text string) (time.Duration, error) {
	if d, err := seconds(text); err == nil {
		return d, nil
	}
	if d, err := units.ParseDuration(text); err == nil && d <= math.MaxInt32*time.Second {
		return d, nil
	}
	return 0, cli.Usagef("ttl %q: want seconds, or a time such as 30m or 12h", text)
}

func del(c *cli.Call, args []string) error {
	h, k, err := parseKey(c, args)
	if err != nil {
		return err
	}
	return onRecords(c, h, [][]byte{k}, func(ctx context.Context, t records) error {
		if err := t.Del(ctx, h, k); err != nil {
			return err
		}
		return c.Done("OK")
	})
}

func exist(c *cli.Call, args []string) error {
	h, k, err := parseKey(c, args)
	if err != nil {
		return err
	}
	return onRecords(c, h, [][]byte{k}, func(ctx context.Context, t records) error {
		exists, err := t.Exist(ctx, h, k)
		if err != nil && !isMissingForType(c, err) {
			return err
		}
		if err := errors.Join(c.Out.Object(strconv.FormatBool(exists), "exist", exists), orNotFound(c, err)); err != nil || exists {
			return err
		}
		return cli.QuietError{Err: cli.ErrNotFound}
	})
}

func ttl(c *cli.Call, args []string) error {
	h, k, err := parseKey(c, args)
	if err != nil {
		return err
	}
	return onRecords(c, h, [][]byte{k}, func(ctx context.Context, t records) error {
		ttl, err := t.TTL(ctx, h, k)
		switch {
		case err != nil:
			return orNotFound(c, err)
		case ttl == clientlib.NotFound:
			return cli.ErrNotFound
		case ttl == clientlib.NoTTL:
			return c.Out.Object("no ttl", "ttl_seconds", nil)
		}
		return c.Out.Object(fmt.Sprintf("%d seconds", ttl), "ttl_seconds", ttl)
	})
}

func expire(c *cli.Call, args []string) error {
	h, k, err := parseKey(c, args)
	if err != nil {
		return err
	}
	ttl, err := parseTTL(args[2])
	if err != nil {
		return err
	}
	return onRecords(c, h, [][]byte{k}, func(ctx context.Context, t records) error {
		switch found, err := t.Expire(ctx, h, k, ttl); {
		case err != nil:
			return orNotFound(c, err)
		case !found:
			return cli.ErrNotFound
		}
		return c.Done("OK")
	})
}

func incr(c *cli.Call, args []string) error {
	h, k, err := parseKey(c, args)
	if err != nil {
		return err
	}
	by := int64(1)
	if len(args) > 2 {
		if by, err = strconv.ParseInt(args[2], 10, 64); err != nil {
			return cli.Usagef("increment %q: want a 64-bit integer", args[2])
		}
	}
	return onRecords(c, h, [][]byte{k}, func(ctx context.Context, t records) error {
		n, err := t.Incr(ctx, h, k, by)
		if err != nil {
			return err
		}
		return c.Out.Object(strconv.FormatInt(n, 10), "value", n)
	})
}

func count(c *cli.Call, args []string) error {
	h, err := c.Bytes(cli.HashKey, args[0])
	if err != nil {
		return err
	}
	return onRecords(c, h, nil, func(ctx context.Context, t records) error {
		n, err := t.SortKeyCount(ctx, h)
		switch {
		case err != nil:
			return err
		case n < 0:
			return errors.New("too many records for one request; use count_data with a hash key filter")
		}
		return c.Out.Object(strconv.FormatInt(n, 10), "count", n)
	})
}

func multiSet(c *cli.Call, args []string) error {
	if len(args)%2 == 0 {
		return cli.Usagef("sort key %q has no value", args[len(args)-1])
	}
	b, err := c.AllBytes(args, 2, cli.HashKey, cli.SortKey, cli.Value)
	if err != nil {
		return err
	}
	ttl, err := ttlOption(c)
	if err != nil {
		return err
	}
	var sortKeys, values [][]byte
	for i := 1; i < len(b); i += 2 {
		sortKeys, values = append(sortKeys, b[i]), append(values, b[i+1])
	}
	return onRecords(c, b[0], sortKeys, func(ctx context.Context, t records) error {
		if err := t.MultiSetOpt(ctx, b[0], sortKeys, values, ttl); err != nil {
			return err
		}
		return c.Done("OK, %s", cli.Counted(len(sortKeys)))
	})
}

func multiGet(c *cli.Call, args []string) error {
	b, err := c.AllBytes(args, 1, cli.HashKey, cli.SortKey)
	if err != nil {
		return err
	}
	return rangeGet(c, &rangeRead{hashKey: b[0], sortKeys: b[1:], limit: -1})
}

func multiGetSortKeys(c *cli.Call, args []string) error {
	h, err := c.Bytes(cli.HashKey, args[0])
	if err != nil {
		return err
	}
	return rangeGet(c, &rangeRead{hashKey: h, limit: -1, o: clientlib.MultiGetOptions{NoValue: true}})
}

// rangeRead selects the records of a hash key that rangeGet prints.
type rangeRead struct {
	hashKey  []byte
	sortKeys [][]byte // If it is empty, the range from start to stop is read.
	// An empty bound is open. rangeGet narrows the bounds and adjusts o as it reads on.
	start, stop []byte
	o           clientlib.MultiGetOptions
	limit       int // It bounds the number of records, unless it is negative.
}

// rangeGet prints records of one hash key. If the server truncates a range at its own limit, the
// next request continues after the last record, until the range or r.limit is exhausted.
func rangeGet(c *cli.Call, r *rangeRead) error {
	if len(r.start) == 0 {
		r.o.StartInclusive = true
	}
	return onRecords(c, r.hashKey, r.sortKeys, func(ctx context.Context, t records) error {
		var rows []*clientlib.KeyValue
		for {
			if r.limit >= 0 {
				r.o.MaxFetchCount = r.limit - len(rows)
			}
			batch, all, err := r.read(ctx, t)
			if err != nil {
				return err
			}
			// A batch is in ascending order, even in a reverse read.
			if r.o.Reverse {
				rows = append(batch, rows...)
			} else {
				rows = append(rows, batch...)
			}
			if all || len(r.sortKeys) > 0 || len(batch) == 0 || r.limit >= 0 && len(rows) >= r.limit {
				return printRows(c, rows, r.o.NoValue, !all)
			}
			if r.o.Reverse {
				r.stop, r.o.StopInclusive = batch[0].SortKey, false
			} else {
				r.start, r.o.StartInclusive = batch[len(batch)-1].SortKey, false
			}
		}
	}, r.start, r.stop)
}

func (r *rangeRead) read(ctx context.Context, t records) ([]*clientlib.KeyValue, bool, error) {
	if len(r.sortKeys) > 0 {
		return t.MultiGetOpt(ctx, r.hashKey, r.sortKeys, &r.o)
	}
	return t.MultiGetRangeOpt(ctx, r.hashKey, r.start, r.stop, &r.o)
}

// printRows prints records of one hash key, as JSON or as lines of `"sort" => "value"`.
func printRows(c *cli.Call, rows []*clientlib.KeyValue, noValue, more bool) error {
	if c.Out.JSON {
		var d report.Doc
		columns := []string{"sort_key", "value"}
		if noValue {
			columns = columns[:1]
		}
		t := d.Table("records", columns...)
		for _, r := range rows {
			if noValue {
				t.Row(c.Shown(cli.SortKey, r.SortKey))
			} else {
				t.Row(c.Shown(cli.SortKey, r.SortKey), c.Shown(cli.Value, r.Value))
			}
		}
		d.Fields("summary").Set("count", len(rows)).Set("complete", !more)
		return c.Print(&d)
	}
	for _, r := range rows {
		line := c.Quoted(cli.SortKey, r.SortKey)
		if !noValue {
			line += " => " + c.Quoted(cli.Value, r.Value)
		}
		if err := c.Out.Object(line); err != nil {
			return err
		}
	}
	end := "\n" + cli.Counted(len(rows))
	if more {
		end += ", and there are more"
	}
	return c.Out.Object(end)
}

func multiDel(c *cli.Call, args []string) error {
	b, err := c.AllBytes(args, 1, cli.HashKey, cli.SortKey)
	if err != nil {
		return err
	}
	return onRecords(c, b[0], b[1:], func(ctx context.Context, t records) error {
		if err := t.MultiDel(ctx, b[0], b[1:]); err != nil {
			return err
		}
		return c.Done("OK")
	})
}

// InsertStdinPlaceholder inserts a placeholder for the value that comes from standard input.
func InsertStdinPlaceholder(options, args []string) []string {
	if len(args) < 2 || !slices.Contains(options, "--"+FlagStdin) {
		return args
	}
	return slices.Insert(slices.Clone(args), 2, "")
}
