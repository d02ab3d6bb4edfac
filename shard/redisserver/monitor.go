package redisserver

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"pegasus/engine/redis"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/redis/inspect"
)

func init() { registerHandlers(map[string]handler{"monitor": {run: startMonitor}}) }

const (
	// maxMonitors limits the monitors of a user on a server, because each polls all loops.
	maxMonitors = 16
	// A monitor polls after idlePollInterval, or after busyPollInterval if the previous poll has
	// found commands.
	idlePollInterval = 50 * time.Millisecond
	busyPollInterval = 5 * time.Millisecond
	// rightsInterval is how often the permissions of a monitor are checked again.
	rightsInterval = time.Second

	monitorUsesKeys = "ERR a connection that has sent MONITOR cannot use keys"
)

var (
	errSlowMonitor    = errors.New("the monitor cannot keep up with the commands")
	errMonitorRevoked = errors.New("the monitor has lost its permissions")
)

// monitor shows a connection the commands of others. Package inspect describes the polls.
type monitor struct {
	conn        *Conn
	id          int64 // not that of the client, whose next monitor may have other rights
	clusterWide bool
	user        string
	// readable is nil if the user may read everything. Otherwise it has the tables that are not
	// known to be forbidden, with true for those that are known to be readable.
	readable     map[string]bool
	received     map[int64]int64 // the acknowledged position in each feed; never modified
	lastReportAt map[int64]int64 // the loop time of each feed's latest report
}

func startMonitor(c *Conn, cmd *command) verdict {
	if c.monitor != nil {
		c.replyEncoded(okReply)
		return proceed
	}
	m, others := &monitor{conn: c, id: rand.Int64(), user: c.host.User(), lastReportAt: map[int64]int64{}}, 0
	c.server.clients.each(func(s *clientState) {
		if s.isMonitor && s.user == m.user {
			others++
		}
	})
	if others >= maxMonitors {
		return verdict(fmt.Sprintf("ERR a user may have %d monitors on a server", maxMonitors))
	}
	return c.inquire(cmd, "monitor", (*database).appearsAsOneServer, func(in *inquiry) {
		c.monitor, m.clusterWide = m, in.clusterWide
		c.publishState()
		begin := func() { m.poll(func() { in.sendReply(okReply) }) }
		if !c.host.(pubSubHost).Restricted() {
			begin()
			return
		}
		m.readable = map[string]bool{c.db.table.Name: false}
		for _, t := range numberedTables(c) {
			m.readable[t.Name] = false
		}
		m.checkRights(func(failure []byte) {
			if len(m.readableTables()) == 0 {
				c.monitor = nil
				in.sendReply(failure)
				return
			}
			begin()
			m.keepCheckingRights()
		})
	})
}

func (m *monitor) hasEnded() bool {
	return m.conn.monitor != m || m.conn.closed || m.conn.closeReason != nil
}

func (m *monitor) readableTables() (names []string) {
	for name, readable := range m.readable {
		if readable {
			names = append(names, name)
		}
	}
	return names
}

// checkRights asks a primary of each table, since only replicas know who may read it. A table that
// does not answer keeps its state. done gets the error of the selected table, or else NOPERM.
func (m *monitor) checkRights(done func(failure []byte)) {
	c, left, refusal := m.conn, len(m.readable), errorText(proto.ErrACLDeny)
	for _, name := range slices.Sorted(maps.Keys(m.readable)) {
		call := c.preparePartitionCall(0, 0, false, []byte(redis.NotifyFlags))
		call.table = c.server.Routes.Table(name)
		call.onResult = func(_, failure []byte) {
			if failure == nil {
				m.readable[name] = true
			} else if bytes.HasPrefix(failure, []byte("-NO")) { // NOPERM or NOAUTH
				delete(m.readable, name)
			} else if name == c.db.table.Name {
				refusal = bytes.Clone(failure)
			}
			if left--; left == 0 {
				c.host.After(0, func() { // no request can be sent while a reply is delivered
					if !c.closed { // a connection that is ending still waits for the reply to MONITOR
						done(refusal)
					}
				})
			}
		}
		c.calls.start(call)
	}
}

func (m *monitor) keepCheckingRights() {
	m.after(rightsInterval, func() {
		m.checkRights(func([]byte) {
			if len(m.readableTables()) == 0 && !m.hasEnded() {
				m.conn.ensureSubscriber().disconnect(errMonitorRevoked)
			}
			m.keepCheckingRights()
		})
	})
}

// after calls fn later, unless the monitor has ended by then.
func (m *monitor) after(d time.Duration, fn func()) {
	m.conn.host.After(d, func() {
		if !m.hasEnded() {
			fn()
		}
	})
}

// poll asks the loops for their commands, and schedules the next poll. It calls onReports, unless
// it is nil, before it shows the commands.
func (m *monitor) poll(onReports func()) {
	c := m.conn
	w := &inspect.Watch{Monitor: m.id, All: m.readable == nil, Tables: m.readableTables(), User: m.user, Received: m.received}
	c.host.Inquire(&inspect.Query{Watch: w}, m.clusterWide, func(reports []inspect.Report) {
		if onReports != nil {
			onReports()
		}
		switch {
		case m.hasEnded():
		case c.host.User() != m.user || w.All && c.host.(pubSubHost).Restricted():
			c.ensureSubscriber().disconnect(errMonitorRevoked)
		default:
			m.after(m.sendLines(reports), func() { m.poll(nil) })
		}
	})
}

// sendLines sends the commands of a poll to the client, and returns the pause before the next poll.
func (m *monitor) sendLines(reports []inspect.Report) (pause time.Duration) {
	c, out := m.conn, m.conn.ensureSubscriber()
	if !c.replies.isEmpty() { // the loops keep the commands, which are thus not confirmed
		return busyPollInterval
	}
	lines, more, overrun := m.acknowledgeFeeds(reports)
	slices.SortStableFunc(lines, func(a, b inspect.Line) int { return cmp.Compare(a.At, b.At) })
	for _, line := range lines {
		if !out.admitMessage(len(line.Text)) {
			overrun = c.closeReason == nil
			break
		}
		c.host.SetOut(append(c.host.Out(), line.Text...))
	}
	switch {
	case overrun:
		out.disconnect(errSlowMonitor)
	case more:
		return 0
	case len(lines) > 0:
		return busyPollInterval
	}
	return idlePollInterval
}

// acknowledgeFeeds records that the feeds of some reports were received, and returns their
// contents.
func (m *monitor) acknowledgeFeeds(reports []inspect.Report) (lines []inspect.Line, more, overrun bool) {
	now, received := m.conn.host.Now(), map[int64]int64{}
	for id, at := range m.lastReportAt {
		if now-at < int64(feedRetention) {
			received[id] = m.received[id]
		} else {
			delete(m.lastReportAt, id)
		}
	}
	for i := range reports {
		if f := reports[i].Feed; f != nil {
			received[f.ID], m.lastReportAt[f.ID] = f.End, now
			lines, more, overrun = append(lines, f.Lines...), more || f.More, overrun || f.Overrun
		}
	}
	m.received = received
	return lines, more, overrun
}

// feedRetention is how long a monitor remembers a feed that has fallen silent.
const feedRetention = 20 * inspect.WatchLease

// unmonitoredCommands are the commands that MONITOR leaves out. Their arguments may be secrets.
var unmonitoredCommands = []string{"acl", "config", "latency", "module", "monitor", "sentinel", "slowlog"}

// feedMonitors passes a command that the connection has accepted to the monitors.
func (c *Conn) feedMonitors(cmd *redis.Command, words [][]byte) {
	if slices.Contains(unmonitoredCommands, cmd.Name) {
		return
	}
	origin := inspect.Origin{User: c.host.User()}
	if cmd.Route != redis.ToConnection {
		origin.Table = c.db.table.Name
	}
	c.stats.Record(origin, func() inspect.Line {
		at := c.host.Time().UnixMicro()
		text := fmt.Appendf(nil, "+%d.%06d [%d %s]", at/1e6, at%1e6, c.db.number, c.host.Address())
		return inspect.Line{At: at, Text: string(append(appendMonitored(text, cmd, words), "\r\n"...))}
	})
}

// A line of MONITOR shows maxMonitoredWord bytes of a word, and ends after maxMonitoredLine bytes.
const (
	maxMonitoredWord = 4 << 10
	maxMonitoredLine = 32 << 10
)

// appendMonitored appends the quoted words of a command, without user names and passwords.
func appendMonitored(text []byte, cmd *redis.Command, words [][]byte) []byte {
	secret := false
	for i, word := range words {
		switch {
		case len(text) > maxMonitoredLine:
			return appendQuoted(text, redis.MoreArguments(len(words)-i))
		case secret:
			text = appendQuoted(text, "(redacted)")
		default:
			text = appendQuoted(text, redis.Abbreviate(word[:min(len(word), maxMonitoredWord)], len(word)))
			secret = cmd.Has(redis.BeforeLogin) && strings.EqualFold(string(word), "auth")
		}
	}
	return text
}

// appendQuoted appends a space and a word in the notation of redis-cli.
func appendQuoted(text []byte, word string) []byte {
	const special, escaped, digits = "\\\"\n\r\t\a\b", `\"nrtab`, "0123456789abcdef"
	text = append(text, ' ', '"')
	for _, b := range []byte(word) {
		if b >= ' ' && b <= '~' && b != '\\' && b != '"' {
			text = append(text, b)
		} else if i := strings.IndexByte(special, b); i >= 0 {
			text = append(text, '\\', escaped[i])
		} else {
			text = append(text, '\\', 'x', digits[b>>4], digits[b&15])
		}
	}
	return append(text, '"')
}
