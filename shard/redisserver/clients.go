package redisserver

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"pegasus/netcore/resp"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/redis/inspect"
)

// Connections belong to different event loops, so each publishes a copy of its state for the other
// goroutines of the server.

// clientState is a connection as other connections see it.
type clientState struct {
	conn                       *Conn // only its own loop may use it
	id                         int64
	address, localAddress      string
	name, user                 string
	libName, libVersion        string
	lastCommandName            string
	openedAt, lastActiveAt     time.Duration // since processStart
	commandCount               uint64
	db                         int
	queuedCommands             int // commands since MULTI; -1 outside a transaction
	channels, patterns, shards int // subscriptions
	v3, isBlocked, isMonitor   bool
	trackingFlags              string
	redirectionID              int64 // the reply to CLIENT GETREDIR
}

// publishedState is the latest state of a connection.
type publishedState struct {
	mu    sync.Mutex
	state clientState
}

// clientRegistry lists the connections of a server. It is safe for concurrent use, and the zero
// value is ready.
type clientRegistry struct {
	mu             sync.Mutex
	open           map[*publishedState]struct{}
	accepted       uint64
	closedCommands uint64 // commands of the closed connections
}

var processStart = time.Now()

func (l *clientRegistry) add(p *publishedState) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil {
		l.open = map[*publishedState]struct{}{}
	}
	l.open[p] = struct{}{}
	l.accepted++
}

func (l *clientRegistry) remove(p *publishedState, commands uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.open, p)
	l.closedCommands += commands
}

// each visits the open connections, and returns the server's totals since its start.
func (l *clientRegistry) each(visit func(*clientState)) (accepted, commands uint64) {
	l.mu.Lock()
	open := slices.Collect(maps.Keys(l.open))
	accepted, commands = l.accepted, l.closedCommands
	l.mu.Unlock()
	for _, p := range open {
		p.mu.Lock()
		commands += p.state.commandCount
		visit(&p.state)
		p.mu.Unlock()
	}
	return accepted, commands
}

// publishState updates the state that other connections see.
func (c *Conn) publishState() {
	queued := -1
	if c.transaction != nil {
		queued = c.transaction.commandCount + len(c.transaction.localCommands)
	}
	c.updateMemoryOwner()
	now, user := time.Since(processStart), c.host.User()
	c.published.mu.Lock()
	defer c.published.mu.Unlock()
	s := &c.published.state
	s.name, s.user, s.libName, s.libVersion = c.name, user, c.lib.name, c.lib.version
	s.channels, s.patterns, s.shards = c.subscriber.counts()
	s.lastCommandName, s.commandCount, s.lastActiveAt = c.lastCommandName, c.commandCount, now
	s.db, s.queuedCommands, s.v3, s.isBlocked = c.db.number, queued, c.v3, c.blocked != nil
	s.isMonitor = c.monitor != nil
	s.trackingFlags, s.redirectionID = c.tracking.flags(), c.tracking.redirectionID()
}

func (s *clientState) isSubscribed() bool { return s.channels+s.patterns+s.shards > 0 }

// writeListLine writes a line of CLIENT LIST, on the connection's loop. Client libraries require
// all fields about Redis' buffers.
func (s *clientState) writeListLine(text *strings.Builder, now time.Duration) {
	flags, version := "N", 2
	switch {
	case s.isMonitor:
		flags = "O"
	case s.isBlocked:
		flags = "b"
	case s.isSubscribed():
		flags = "P"
	case s.queuedCommands >= 0:
		flags = "x"
	}
	if s.trackingFlags != "" {
		flags = strings.TrimPrefix(flags, "N") + s.trackingFlags
	}
	if s.v3 {
		version = 3
	}
	held := func(k membudget.Kind) int64 { return s.conn.owner.Held(uint8(k)) }
	replies := int64(s.conn.host.ReplyBytes())
	unread := replies + int64(s.conn.subscriber.outboxBytes())
	fmt.Fprintf(text, "id=%d addr=%s laddr=%s name=%s age=%d idle=%d flags=%s db=%d sub=%d psub=%d ssub=%d "+
		"multi=%d qbuf=%d qbuf-free=0 argv-mem=%d multi-mem=%d obl=0 oll=0 omem=%d tot-mem=%d cmd=%s user=%s redir=%d resp=%d "+
		"lib-name=%s lib-ver=%s\n",
		s.id, s.address, s.localAddress, s.name, (now-s.openedAt)/time.Second, max(now-s.lastActiveAt, 0)/time.Second, flags,
		s.db, s.channels, s.patterns, s.shards, s.queuedCommands,
		held(membudget.Input), held(membudget.Requests), s.conn.txMemory.Held(), unread, s.conn.owner.Total()+replies,
		cmp.Or(s.lastCommandName, "NULL"), cmp.Or(s.user, defaultUser), s.redirectionID, version, s.libName, s.libVersion)
}

// defaultUser is the name that Redis clients know for a connection without a login.
const defaultUser = "default"

func (c *Conn) userName() string { return cmp.Or(c.host.User(), defaultUser) }

// inspectedConn implements inspect.Client. It runs on the loop that writes the published state, and
// so needs no lock.
type inspectedConn struct{ conn *Conn }

func (i inspectedConn) State() inspect.ClientState {
	s := &i.conn.published.state
	return inspect.ClientState{
		Address: s.address, LocalAddress: s.localAddress, User: s.user, Opened: processStart.Add(s.openedAt),
		Subscribed: s.isSubscribed(), Blocked: s.isBlocked, Tracking: i.conn.tracking.isOn(),
	}
}

func (i inspectedConn) Describe() string {
	var text strings.Builder
	i.conn.published.state.writeListLine(&text, time.Since(processStart))
	return text.String()
}

func (i inspectedConn) Kill() { i.conn.ensureSubscriber().disconnect(errKilled) }

// runClient runs or queues CLIENT.
func runClient(c *Conn, cmd *command) verdict {
	switch {
	case isSubcommand(cmd.words, "list"):
		return listClients(c, cmd)
	case isSubcommand(cmd.words, "kill"):
		return killClients(c, cmd)
	case isSubcommand(cmd.words, "unblock"):
		return unblockClient(c, cmd)
	case isSubcommand(cmd.words, "reply"):
		return setReplyMode(c, cmd)
	case isTrackingSubcommand(cmd.words) && !cmd.inTransaction:
		return runTracking(c, cmd)
	}
	return respondNow(c, cmd)
}

// listClients answers CLIENT LIST with the connections that match and that the caller may see.
func listClients(c *Conn, cmd *command) verdict {
	filter, problem := parseClientFilter(cmd.words[2:])
	if problem != proceed {
		var w resp.Writer // as in Redis, it does not abort a transaction
		w.Error(string(problem))
		c.replyEncoded(c.transaction.deferReply(w.B))
		return proceed
	}
	if c.inquiryMustWait(cmd) {
		return postpone
	}
	user := c.host.User()
	if !c.host.MayMonitor() {
		filter.User = &user
	}
	in := c.newInquiry(c.seesAllServers())
	in.ask(&inspect.Query{Clients: &filter}, func(reports []inspect.Report) {
		var text strings.Builder
		for _, client := range sortedClients(reports) {
			text.WriteString(client.Line)
		}
		in.reply(func(w *resp.Writer) { w.Verbatim(text.String()) })
	})
	return proceed
}

// sortedClients returns the clients of reports, ordered by ID.
func sortedClients(reports []inspect.Report) (all []inspect.ListedClient) {
	for i := range reports {
		all = append(all, reports[i].Clients...)
	}
	slices.SortFunc(all, func(a, b inspect.ListedClient) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// parseClientFilter parses the options of CLIENT LIST.
func parseClientFilter(options [][]byte) (f inspect.ClientFilter, problem verdict) {
	switch {
	case len(options) == 0:
	case len(options) == 2 && strings.EqualFold(string(options[0]), "type"):
		f.Type, problem = parseClientType(string(options[1]))
	case len(options) > 1+maxListedIDs:
		problem = verdict("ERR CLIENT LIST takes at most " + strconv.Itoa(maxListedIDs) + " IDs")
	case len(options) >= 2 && strings.EqualFold(string(options[0]), "id"):
		for _, word := range options[1:] {
			id, err := strconv.ParseInt(string(word), 10, 64)
			if err != nil {
				return f, "ERR Invalid client ID"
			}
			f.IDs = append(f.IDs, id)
		}
		slices.Sort(f.IDs)
		f.IDs = slices.Compact(f.IDs)
	default:
		problem = "ERR syntax error"
	}
	return f, problem
}

// maxListedIDs bounds the work that CLIENT LIST causes on every loop.
const maxListedIDs = 100_000

func parseClientType(word string) (string, verdict) {
	if kind := strings.ToLower(word); slices.Contains([]string{"normal", "pubsub", "master", "replica", "slave"}, kind) {
		return kind, proceed
	}
	return "", verdict("ERR Unknown client type '" + word + "'")
}
