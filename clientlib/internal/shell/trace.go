package shell

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/clustercmd"
	"pegasus/clientlib/internal/shell/datacmd"
	"pegasus/clientlib/rediskey"
	"pegasus/netcore/proto"
)

// traced is a data command whose request a server can make itself. The arguments are those of the command, what options are there
// being arguments here.
type traced struct {
	operation, use string
	loop           int // of parts, that repeat at the end
	parts          []cli.Part
}

var tracedCommands = map[string]traced{
	"get":       {"get", "<hash_key> <sort_key>", 1, []cli.Part{cli.HashKey, cli.SortKey}},
	"set":       {"set", "<hash_key> <sort_key> <value> [ttl_in_seconds]", 1, []cli.Part{cli.HashKey, cli.SortKey, cli.Value, cli.Verbatim}},
	"del":       {"remove", "<hash_key> <sort_key>", 1, []cli.Part{cli.HashKey, cli.SortKey}},
	"ttl":       {"ttl", "<hash_key> <sort_key>", 1, []cli.Part{cli.HashKey, cli.SortKey}},
	"exist":     {"ttl", "<hash_key> <sort_key>", 1, []cli.Part{cli.HashKey, cli.SortKey}},
	"incr":      {"incr", "<hash_key> <sort_key> [increment]", 1, []cli.Part{cli.HashKey, cli.SortKey, cli.Verbatim}},
	"count":     {"sortkey_count", "<hash_key>", 1, []cli.Part{cli.HashKey}},
	"multi_get": {"multi_get", "<hash_key> [sort_key...]", 1, []cli.Part{cli.HashKey, cli.SortKey}},
	"batch_get": {"batch_get", "<hash_key> <sort_key> [sort_key...]", 1, []cli.Part{cli.HashKey, cli.SortKey}},
	"multi_set": {"multi_set", "<hash_key> <sort_key> <value> [sort_key value...]", 2, []cli.Part{cli.HashKey, cli.SortKey, cli.Value}},
	"multi_del": {"multi_remove", "<hash_key> <sort_key> [sort_key...]", 1, []cli.Part{cli.HashKey, cli.SortKey}},
	"hash_scan": {"scan", "<hash_key> [start_sort_key] [stop_sort_key]", 1, []cli.Part{cli.HashKey, cli.SortKey}},
	"check_and_set": {"check_and_set", "<hash_key> <check_sort_key> <check_type> <check_operand> <set_sort_key> <set_value> [ttl_in_seconds]", 1,
		[]cli.Part{cli.HashKey, cli.SortKey, cli.Verbatim, cli.Value, cli.SortKey, cli.Value, cli.Verbatim}},
	checkAndMutate: {checkAndMutate, "<hash_key> <check_sort_key> <check_type> <check_operand> <set|del> <sort_key> [value] [set|del...]", 1,
		[]cli.Part{cli.HashKey, cli.SortKey, cli.Verbatim, cli.Value}},
}

const checkAndMutate = "check_and_mutate"

// tracedNames are the names of requests in the metrics and logs of servers, where those of the shell are others.
var tracedNames = map[string]string{"remove": "del", "sortkey_count": "count", "scan": "hash_scan", "multi_remove": "multi_del", "put": "set", "multi_put": "multi_set"}

// traceCommands explain where the time of requests goes; the servers do the measuring.
func traceCommands(s *cli.Shell) []*cobra.Command {
	trace := cli.Note(s.Command(cli.GroupData, "trace <command> <hash_key> [argument...]",
		"run one request and show where the time was spent", trace), cli.NoteNoDash)
	datacmd.AddKeyFlags(trace)
	trace.ValidArgs = cli.SortedKeys(tracedCommands)
	var long strings.Builder
	long.WriteString("Run one request and show where the time was spent. The request is real: a traced set does write.\n")
	for _, name := range trace.ValidArgs {
		fmt.Fprintf(&long, "\n  trace %s %s", name, tracedCommands[name].use)
	}
	trace.Long = long.String()
	var t clustercmd.Targets
	slow := s.Command(cli.GroupCluster, "slow_log [count]", "list slow requests and where the time was spent",
		func(c *cli.Call, args []string) error {
			t.Kind = "replica-server"
			return clustercmd.RunRemote(c, &t, "slow-log", args)
		})
	slow.Flags().StringVarP(&t.List, "node_list", "l", "", "only these servers, HOST:PORT,HOST:PORT")
	clustercmd.ResolveFlag(slow, &t.Names)
	cli.FlagWords(slow, "node_list", s.CompleteNodes)
	return []*cobra.Command{trace, cli.Note(slow, cli.NoteWatch)}
}

// trace asks the primary of the key to perform a request.
func trace(c *cli.Call, args []string) error {
	name := args[0]
	if other, ok := tracedNames[name]; ok {
		name = other
	}
	t, ok := tracedCommands[name]
	if !ok {
		return cli.Usagef("trace %q: want one of %s", args[0], strings.Join(cli.SortedKeys(tracedCommands), ", "))
	}
	if least, most := cli.CountArgs("trace " + t.use); len(args)-1 < least || most >= 0 && len(args)-1 > most {
		return cli.Usagef("usage: trace %s %s", name, t.use)
	}
	if name == "incr" && len(args) == 3 {
		args = append(args, "1")
	}
	b, err := tracedWords(c, name, args[1:])
	if err != nil {
		return err
	}
	return c.Ask(func(ctx context.Context, a admin.Admin) error {
		cfg, err := c.Configured(ctx, a)
		if err != nil {
			return err
		}
		if err := locateRedisKey(ctx, c, cfg.RedisLayout(), name, b); err != nil {
			return err
		}
		raw, err := clientlib.RawKey(nil, b[0], append(b, nil)[1])
		if err != nil {
			return cli.UsageError{Err: err}
		}
		p := &cfg.Partitions[proto.RawKeyHash(raw)%uint64(len(cfg.Partitions))]
		primary := clustercmd.PrimaryOf(p)
		if primary == "" {
			return fmt.Errorf("partition %v has no primary", p.PID)
		}
		line := []string{t.operation, p.PID.String()}
		for _, x := range b {
			line = append(line, string(x))
		}
		text, err := a.Command(ctx, primary, "trace", line...)
		if err != nil {
			return err
		}
		text = strings.TrimSpace(text)
		if why, refused := strings.CutPrefix(text, "ERR: "); refused {
			return fmt.Errorf("%s: %s", primary, why)
		}
		return c.Out.Object(fmt.Sprintf("partition %v on %s\n%s", p.PID, primary, text), "gpid", p.PID.String(), "node", primary, "trace", text)
	})
}

// locateRedisKey replaces the Redis key and fields of a lookup with their stored keys. It refuses
// other requests for a Redis key, because servers trace only native requests.
func locateRedisKey(ctx context.Context, c *cli.Call, layout, name string, words [][]byte) error {
	key, sortKeys := words[0], words[1:]
	lookup := len(sortKeys) > 0 && slices.Contains([]string{"get", "exist", "ttl", "multi_get", "batch_get"}, name)
	if !lookup {
		sortKeys = sortKeys[:min(len(sortKeys), 1)]
	}
	if !datacmd.IsRedisKey(c, layout, key, sortKeys...) {
		return nil
	}
	t, err := c.Open(ctx)
	if err != nil {
		return err
	}
	if byKey, err := datacmd.ActsOnRedisKey(ctx, c, t, key, sortKeys); !byKey || err != nil {
		return err
	} else if !lookup {
		return cli.Usagef("trace %s cannot act on a Redis key, because only native requests are traced: "+
			"see `slow_log` for Redis commands, or pass --raw to act on stored records", name)
	}
	for i := range sortKeys {
		words[0], sortKeys[i] = rediskey.StoredKey(layout, key, sortKeys[i])
	}
	return nil
}

// tracedWords reads the arguments of a traced command: keys and values in their encodings, the rest as it is.
func tracedWords(c *cli.Call, name string, args []string) ([][]byte, error) {
	t := tracedCommands[name]
	if name != checkAndMutate {
		return c.AllBytes(args, t.loop, t.parts...)
	}
	n := len(t.parts)
	out, err := c.AllBytes(args[:n], t.loop, t.parts...)
	for rest := args[n:]; err == nil && len(rest) > 0; rest = rest[n:] {
		if n = min(2, len(rest)); rest[0] == "set" {
			n = min(3, len(rest))
		}
		var more [][]byte
		more, err = c.AllBytes(rest[:n], 1, cli.Verbatim, cli.SortKey, cli.Value)
		out = append(out, more...)
	}
	return out, err
}
