package redisserver

import (
	"strings"

	"pegasus/netcore/access"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/redis/inspect"
)

// A table with the single layout presents all servers as one Redis, so the commands that describe
// the server ask all of them. For other tables they describe the client's own server.

// Inspector is the part of a Host for the commands that describe the server.
type Inspector interface {
	// Inspection returns the clients and counters of the connection's loop.
	Inspection() *inspect.Loop
	// Inquire passes a query to all loops of this server, or of the cluster. It calls done on the
	// loop, possibly at once, without the reports of servers that do not answer in time.
	Inquire(q *inspect.Query, everywhere bool, done func([]inspect.Report))
	// Recent is the loop's latest reading of a monotonic clock, in nanoseconds.
	Recent() int64
	// LocalAddress is the address of this server's Redis port.
	LocalAddress() string
	// MayMonitor reports whether the client may see the connections of other users.
	MayMonitor() bool
	Rights(access.Table) proto.Right
	// AuditKill records a CLIENT KILL.
	AuditKill(filter, outcome, detail string)
}

// seesAllServers reports whether CLIENT LIST and INFO cover the cluster. During an upgrade they
// cover one server, as in earlier releases.
func (c *Conn) seesAllServers() bool {
	return c.db.appearsAsOneServer() && c.server.hasVersion(clusterversion.Inquiries)
}

// inquiryMustWait reports whether a command that describes the server must be postponed, until it
// can see the effects of earlier commands and knows which servers to ask.
func (c *Conn) inquiryMustWait(cmd *command) bool {
	return !cmd.inTransaction && (!c.replies.isEmpty() || !c.db.knowsLayout() && c.awaitMetadata(routingTimeout))
}

// inquiry is a command that waits for reports. The connection processes no other command
// meanwhile. In a transaction it asks when it is queued, and has its effect with EXEC.
type inquiry struct {
	conn        *Conn
	clusterWide bool
	sendReply   func(text []byte)
}

func (c *Conn) newInquiry(clusterWide bool) *inquiry {
	c.publishState()
	return &inquiry{conn: c, clusterWide: clusterWide, sendReply: c.replyLater()}
}

// inquire starts a command that needs reports from the event loops. clusterWide decides whether it
// asks all servers, which is refused until the cluster version allows it.
func (c *Conn) inquire(cmd *command, name string, clusterWide func(*database) bool, start func(*inquiry)) verdict {
	if c.inquiryMustWait(cmd) {
		return postpone
	}
	all := clusterWide(&c.db)
	if v := c.server.gateCommand(clusterversion.Inquiries, name); all && v != proceed {
		return v
	}
	start(c.newInquiry(all))
	return proceed
}

func (in *inquiry) ask(q *inspect.Query, done func([]inspect.Report)) {
	in.conn.host.Inquire(q, in.clusterWide, done)
}

// reply ends the command.
func (in *inquiry) reply(write func(*resp.Writer)) {
	if c := in.conn; !c.closed {
		w := c.newReply(nil)
		write(&w)
		in.sendReply(c.transaction.deferReply(c.endReply(&w)))
	}
}

// applyChange ends the command with a query that has an effect. A transaction cannot wait for the
// reports, so it replies with expected. applied, if not nil, is called with the reports.
func (in *inquiry) applyChange(q *inspect.Query, expected []byte, applied func([]inspect.Report) (reply []byte)) {
	c, t := in.conn, in.conn.transaction
	if applied == nil {
		applied = func([]inspect.Report) []byte { return expected }
	}
	if t == nil {
		in.ask(q, func(reports []inspect.Report) { in.sendReply(applied(reports)) })
		return
	}
	if c.closed {
		return
	}
	size := wordBytes * (len(q.Kill) + len(q.ResetSlowLog) + len(q.ResetLatency))
	if v := t.reserveLocal(size); v != proceed {
		t.isAborted = true
		in.sendReply([]byte("-" + v + "\r\n"))
		return
	}
	in.sendReply(t.addLocal(func(w *resp.Writer) {
		w.B = append(w.B, expected...)
		c.host.After(0, func() { in.ask(q, func(reports []inspect.Report) { applied(reports) }) })
	}))
}

// respondNow runs or queues a subcommand that handler.respond answers.
func respondNow(c *Conn, cmd *command) verdict {
	if cmd.inTransaction {
		return queueLocal(c, cmd)
	}
	c.replyWith(func(w *resp.Writer) { cmd.handler.respond(c, cmd.words, w) })
	return proceed
}

// subcommands has the smallest and the largest number of arguments of each subcommand.
type subcommands map[string][2]int

// check is the handler.check of a command with these subcommands.
func (s subcommands) check(_ *Conn, cmd *command) verdict {
	name, args := strings.ToLower(string(cmd.words[1])), len(cmd.words)-2
	switch counts, known := s[name]; {
	case !known:
		return verdict("ERR unknown subcommand '" + string(cmd.words[1]) + "'. Try " + strings.ToUpper(cmd.Name) + " HELP.")
	case args < counts[0] || args > counts[1]:
		return verdict("ERR wrong number of arguments for '" + cmd.Name + "|" + name + "' command")
	}
	return proceed
}

func isSubcommand(words [][]byte, name string) bool { return strings.EqualFold(string(words[1]), name) }

func writeHelp(w *resp.Writer, lines ...string) {
	w.Array(len(lines))
	for _, line := range lines {
		w.Status(line)
	}
}
