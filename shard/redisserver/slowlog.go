package redisserver

import (
	"cmp"
	"slices"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/redis/inspect"
)

func init() {
	subs := subcommands{"get": {0, 1}, "len": {}, "reset": {}, "help": {}}
	registerHandlers(map[string]handler{"slowlog": {check: subs.check, run: slowLog, queue: slowLog, respond: slowLogHelp}})
}

func slowLogHelp(_ *Conn, _ [][]byte, w *resp.Writer) {
	writeHelp(w,
		"SLOWLOG shows the slow commands on the tables that you may read. Subcommands:",
		"GET [count]", "    The latest entries: 10 by default, all for -1.",
		"LEN", "    The number of entries.",
		"RESET", "    Forgets the entries of the tables that you may write.")
}

// slowLog runs SLOWLOG. An entry is on the server that answered, and only the clients of a table
// with the slot layout ask each of those.
func slowLog(c *Conn, cmd *command) verdict {
	count, ok := int64(10), true
	if len(cmd.words) == 3 {
		count, ok = resp.ParseInt(cmd.words[2])
	}
	gets, resets := isSubcommand(cmd.words, "get"), isSubcommand(cmd.words, "reset")
	switch {
	case isSubcommand(cmd.words, "help"):
		return respondNow(c, cmd)
	case !ok || count < -1:
		return "ERR count should be greater than or equal to -1"
	}
	return c.inquire(cmd, "slowlog", func(d *database) bool { return !d.layout.BySlot }, func(in *inquiry) {
		in.ask(&inspect.Query{SlowLog: true}, func(reports []inspect.Report) {
			switch {
			case resets:
				resetSlowLog(in, slowCommands(c, reports, proto.RightWrite))
			case gets:
				in.reply(func(w *resp.Writer) { writeSlowCommands(w, slowCommands(c, reports, proto.RightRead), count) })
			default:
				in.reply(func(w *resp.Writer) { w.Int(int64(len(slowCommands(c, reports, proto.RightRead)))) })
			}
		})
	})
}

// slowCommands returns the entries of the tables on which the client has a right, newest first.
func slowCommands(c *Conn, reports []inspect.Report, right proto.Right) (found []inspect.SlowCommand) {
	for i := range reports {
		for _, e := range reports[i].Slow {
			if c.host.Rights(access.Table{Name: e.Table, Allowed: e.Allowed, Original: e.Original})&right != 0 {
				found = append(found, e)
			}
		}
	}
	slices.SortFunc(found, func(a, b inspect.SlowCommand) int { return cmp.Compare(b.ID, a.ID) })
	return found
}

func resetSlowLog(in *inquiry, entries []inspect.SlowCommand) {
	q := new(inspect.Query)
	for _, e := range entries {
		if !slices.Contains(q.ResetSlowLog, e.Table) {
			q.ResetSlowLog = append(q.ResetSlowLog, e.Table)
		}
	}
	in.applyChange(q, okReply, nil)
}

func writeSlowCommands(w *resp.Writer, entries []inspect.SlowCommand, count int64) {
	if count >= 0 && count < int64(len(entries)) {
		entries = entries[:count]
	}
	w.Array(len(entries))
	for _, e := range entries {
		w.Array(6)
		w.Int(e.ID)
		w.Int(time.UnixMicro(e.ID).Unix())
		w.Int(time.Duration(e.Nanos).Microseconds())
		w.Array(len(e.Words))
		for _, word := range e.Words {
			w.Text(word)
		}
		w.Text("") // a primary knows neither the client's address nor its name
		w.Text("")
	}
}
