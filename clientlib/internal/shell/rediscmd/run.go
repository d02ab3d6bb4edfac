package rediscmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/wholekey"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// RunCommand runs a Redis command. It uses the RPC behind the Redis port, so it needs no such port
// and has the shell's login and TLS settings.
func RunCommand(s *cli.Shell) *cobra.Command {
	cmd := s.Command(cli.GroupTables, "redis <command> [argument...]", "run a Redis command on the current table; in capitals it needs no prefix redis",
		func(c *cli.Call, args []string) error {
			// The session's encodings do not apply: any word may be a key, a value or an option.
			words, err := (&cli.Shell{Opt: c.Opt}).AllBytes(args, 1, cli.Value)
			if err != nil {
				return err
			}
			return c.OnTable(func(ctx context.Context, t *clientlib.Table) error {
				reply, err := execute(ctx, t, words)
				if err != nil {
					return err
				}
				return c.Out.Object(formatReply(reply), "reply", jsonReply(reply))
			})
		})
	return cli.Note(cmd, cli.NoteNoDash, cli.NoteLongOptions)
}

// IsCommand reports whether a word names a Redis command, in any case.
func IsCommand(word string) bool { return redis.FindPublic([]byte(word)) != nil }

// needsPort reports whether only the Redis port can execute a command. It holds the state of
// connections, waits, finds loaded scripts, numbers the databases and audits flushes.
func needsPort(cmd *redis.Command, l keystore.Layout, words [][]byte) bool {
	switch {
	case cmd.Name == "ping", cmd.Name == "echo":
		return false
	case cmd.Name == "copy":
		return slices.ContainsFunc(words[3:], func(w []byte) bool { return strings.EqualFold(string(w), "db") })
	case cmd.Route == redis.ToTable:
		return cmd.Write || !l.Single && !l.Spread
	}
	return cmd.Route != redis.ToKeys || cmd.Blocks(words) || strings.HasPrefix(cmd.Name, "evalsha")
}

// execute sends a command as a transaction of its own, in which primaries also execute KEYS and
// number the cursors of scans. An error reply is returned as an error.
func execute(ctx context.Context, t *clientlib.Table, words [][]byte) (reply resp.Reply, err error) {
	cmd, layout := redis.FindPublic(words[0]), keystore.LayoutNamed(t.RedisLayout())
	if problem := redis.Authorize(cmd, words, redis.Context{Layout: true}); problem != "" {
		return reply, cli.Usagef("%s", problem)
	}
	unsupported := cli.Usagef("the shell cannot run this %s: send it with a Redis client, such as redis-cli", strings.ToUpper(cmd.Name))
	if needsPort(cmd, layout, words) {
		return reply, unsupported
	}
	at, problem := cmd.Place(layout, words)
	if problem != "" {
		return reply, cli.Usagef("%s", problem)
	}
	code := proto.CodeRedisRead
	if cmd.Writes(words) {
		code = proto.CodeRedisWrite
	}
	req := proto.RedisRequest{HashKey: at.Hash, Commands: resp.AppendCommand(nil, words...), Together: true, CrossTag: at.Spread && layout.Spread}
	encoded, err := wholekey.Send(ctx, t, code, &req)
	if redis.NeedsCrossTag(encoded) {
		req.CrossTag = true
		encoded, err = wholekey.Send(ctx, t, code, &req)
	}
	if err != nil {
		return reply, err
	}
	if _, asked := redis.QuestionIn(encoded); asked {
		return reply, unsupported
	}
	reply, err = resp.Decode(encoded)
	if len(reply.Items) == 1 { // otherwise the transaction as a whole has failed
		reply = reply.Items[0]
	}
	if reply.IsError() {
		return reply, errors.New(string(reply.Text))
	}
	return reply, err
}

// formatReply returns a RESP2 reply as redis-cli prints it on a terminal.
func formatReply(r resp.Reply) string {
	switch {
	case r.IsNull():
		return "(nil)"
	case r.IsError():
		return "(error) " + string(r.Text)
	case r.IsString():
		return quote(r.Text)
	case r.Kind == ':':
		return "(integer) " + string(r.Text)
	case r.Kind == '+':
		return string(r.Text)
	case len(r.Items) == 0:
		return "(empty array)"
	}
	width := len(strconv.Itoa(len(r.Items)))
	indent := "\n" + strings.Repeat(" ", width+len(") "))
	lines := make([]string, len(r.Items))
	for i, item := range r.Items {
		lines[i] = fmt.Sprintf("%*d) %s", width, i+1, strings.ReplaceAll(formatReply(item), "\n", indent))
	}
	return strings.Join(lines, "\n")
}

// quote differs from strconv.Quote in that it escapes bytes, and has no \v and \f.
func quote(text []byte) string {
	var out strings.Builder
	for _, b := range text {
		if b >= utf8.RuneSelf || b == '\v' || b == '\f' {
			fmt.Fprintf(&out, `\x%02x`, b)
		} else {
			quoted := strconv.Quote(string(rune(b)))
			out.WriteString(quoted[1 : len(quoted)-1])
		}
	}
	return `"` + out.String() + `"`
}

// jsonReply returns a RESP2 reply for encoding/json. Strings have the escapes of other commands.
func jsonReply(r resp.Reply) any {
	switch {
	case r.IsNull():
		return nil
	case r.IsError():
		return map[string]string{"error": proto.ReadableText(r.Text)}
	case r.Kind == ':':
		return r.Int()
	case r.Kind != '*':
		return proto.ReadableText(r.Text)
	}
	items := make([]any, len(r.Items))
	for i, item := range r.Items {
		items[i] = jsonReply(item)
	}
	return items
}
