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
)

// Connections belong to different event loops, so each publishes a copy of its state for CLIENT
// LIST and INFO.

// clientState is a connection as other connections see it.
type clientState struct {
	id                         int64
	address, name, user        string
	libName, libVersion        string
	command                    string // the latest one
	opened, active             time.Duration
	commands                   uint64
	db                         int
	queued                     int // commands since MULTI; -1 outside a transaction
	channels, patterns, shards int // subscriptions
	v3, blocked                bool
}

// published is the latest state of a connection.
type published struct {
	mu    sync.Mutex
	state clientState
}

// clients lists the connections of a server. It is safe for concurrent use, and the zero value is
// ready.
type clients struct {
	mu       sync.Mutex
	open     map[*published]struct{}
	accepted uint64
	commands uint64 // of closed connections
}

var processStart = time.Now()

func (l *clients) add(p *published) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil {
		l.open = map[*published]struct{}{}
	}
	l.open[p] = struct{}{}
	l.accepted++
}

func (l *clients) remove(p *published, commands uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.open, p)
	l.commands += commands
}

// each visits the open connections, and returns the server's totals since its start.
func (l *clients) each(visit func(*clientState)) (accepted, commands uint64) {
	l.mu.Lock()
	open := slices.Collect(maps.Keys(l.open))
	accepted, commands = l.accepted, l.commands
	l.mu.Unlock()
	for _, p := range open {
		p.mu.Lock()
		commands += p.state.commands
		visit(&p.state)
		p.mu.Unlock()
	}
	return accepted, commands
}

// publish updates the state that other connections see.
func (c *Conn) publish() {
	queued := -1
	if c.transaction != nil {
		queued = c.transaction.count + len(c.transaction.local)
	}
	now, user := time.Since(processStart), c.host.User()
	c.shown.mu.Lock()
	defer c.shown.mu.Unlock()
	s := &c.shown.state
	s.name, s.user, s.libName, s.libVersion = c.name, user, c.lib.name, c.lib.version
	s.channels, s.patterns, s.shards = c.subscribed.counts()
	s.command, s.commands, s.active = c.latest, c.commands, now
	s.db, s.queued, s.v3, s.blocked = c.db.number, queued, c.v3, c.blocked != nil
}

func (s *clientState) subscribed() bool { return s.channels+s.patterns+s.shards > 0 }

// describe writes a line of CLIENT LIST. Client libraries require the fields about Redis' buffers.
func (s *clientState) describe(text *strings.Builder, now time.Duration) {
	flags, version := "N", 2
	switch {
	case s.blocked:
		flags = "b"
	case s.subscribed():
		flags = "P"
	case s.queued >= 0:
		flags = "x"
	}
	if s.v3 {
		version = 3
	}
	fmt.Fprintf(text, "id=%d addr=%s name=%s age=%d idle=%d flags=%s db=%d sub=%d psub=%d ssub=%d "+
		"multi=%d qbuf=0 qbuf-free=0 argv-mem=0 obl=0 oll=0 omem=0 tot-mem=0 cmd=%s user=%s resp=%d "+
		"lib-name=%s lib-ver=%s\n",
		s.id, s.address, s.name, (now-s.opened)/time.Second, max(now-s.active, 0)/time.Second, flags,
		s.db, s.channels, s.patterns, s.shards, s.queued, cmp.Or(s.command, "NULL"),
		cmp.Or(s.user, "default"), version, s.libName, s.libVersion)
}

// monitor is a Host that can check the permission to see other users' connections.
type monitor interface {
	MayMonitor() bool
}

// listClients answers CLIENT LIST with the connections that match and that the caller may see.
func (c *Conn) listClients(w *resp.Writer, match func(*clientState) bool) {
	c.publish()
	m, ok := c.host.(monitor)
	all, user := ok && m.MayMonitor(), c.host.User()
	var found []clientState
	c.server.clients.each(func(s *clientState) {
		if (all || s.user == user) && match(s) {
			found = append(found, *s)
		}
	})
	slices.SortFunc(found, func(a, b clientState) int { return cmp.Compare(a.id, b.id) })
	var text strings.Builder
	now := time.Since(processStart)
	for i := range found {
		found[i].describe(&text, now)
	}
	w.Verbatim(text.String())
}

// clientFilter parses the options of CLIENT LIST, or returns an error reply.
func clientFilter(options [][]byte) (match func(*clientState) bool, problem string) {
	switch {
	case len(options) == 0:
		return func(*clientState) bool { return true }, ""
	case len(options) == 2 && strings.EqualFold(string(options[0]), "type"):
		switch kind := strings.ToLower(string(options[1])); kind {
		case "normal", "pubsub":
			return func(s *clientState) bool { return s.subscribed() == (kind == "pubsub") }, ""
		case "master", "replica", "slave":
			return func(*clientState) bool { return false }, ""
		}
		return nil, "ERR Unknown client type '" + string(options[1]) + "'"
	case len(options) >= 2 && strings.EqualFold(string(options[0]), "id"):
		ids := map[int64]bool{}
		for _, word := range options[1:] {
			id, err := strconv.ParseInt(string(word), 10, 64)
			if err != nil {
				return nil, "ERR Invalid client ID"
			}
			ids[id] = true
		}
		return func(s *clientState) bool { return ids[s.id] }, ""
	}
	return nil, "ERR syntax error"
}
