package redisserver

import (
	"slices"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// A primary that is paused or cut off neither answers nor refuses. So the routes of unanswered
// writes are watched, and a write with an ID is repeated as soon as they show another primary.

// watchInterval is the time between two looks at the routes.
const watchInterval = 100 * time.Millisecond

// routeWatch lists the connections of a loop that have sent writes with an ID. They share a timer.
type routeWatch struct {
	conns []*Conn
	timed bool
}

// add watches a connection until it has no such write in flight.
func (w *routeWatch) add(c *Conn) {
	c.calls.watched = true
	w.conns = append(w.conns, c)
	w.schedule()
}

func (w *routeWatch) schedule() {
	if !w.timed && len(w.conns) > 0 {
		w.timed = true
		w.conns[0].host.After(watchInterval, w.look)
	}
}

func (w *routeWatch) look() {
	for _, c := range w.conns { // a connection that is added meanwhile stays listed
		c.calls.watched = c.calls.checkRoutes() || c.blocked.checkRoute()
	}
	w.conns = slices.DeleteFunc(w.conns, func(c *Conn) bool { return !c.calls.watched })
	w.timed = false
	w.schedule()
}

// watch is called for an attempt with an ID.
func (l *calls) watch() {
	if l.watched {
		return
	}
	if ids := l.conn.host.WriteIDs(); ids != nil {
		ids.watch.add(l.conn)
	}
}

// replaced reports whether a partition has another primary than in the map by which a request was
// sent. It has the route refreshed if the request is unanswered for long.
func (p partitionOf) replaced(seen *route.Map, age time.Duration) bool {
	if age < watchInterval {
		return false
	}
	m := p.table.View().Map
	if m == nil || m.App != seen.App || int(p.index) >= len(m.Entries) {
		return false
	}
	if primary := m.Entries[p.index].Primary; primary != "" && primary != seen.Entries[p.index].Primary {
		return true
	}
	if age >= route.SuspectAfter {
		p.table.Suspect(p.index, m)
	}
	return false
}

// checkRoutes repeats the writes whose primary was replaced. It reports whether calls remain.
func (l *calls) checkRoutes() bool {
	now := l.conn.host.Now()
	var lost []*Call
	for _, call := range l.list[l.next:] {
		if call != nil && call.sent && call.attempts.Identified() &&
			call.partition().replaced(call.seen, time.Duration(now-call.flight.sentAt)) {
			lost = append(lost, call)
		}
	}
	for _, call := range lost {
		l.returned(call)
		l.renumber(call)
		l.retryOrFail(call, route.Lost, proto.ErrOK)
	}
	return l.next < len(l.list)
}

// checkRoute repeats an attempt whose primary was replaced. It reports whether an attempt with an
// ID remains. b may be nil.
func (b *blocked) checkRoute() bool {
	if b == nil || !b.trying.attempts.Identified() {
		return false
	}
	c, r := b.conn, &b.trying
	if r.sent && (partitionOf{c.db.table, r.part}).replaced(r.seen, time.Duration(c.host.Now()-r.at)+c.server.Limits.Reply) {
		b.attemptFailed(route.Lost, proto.ErrOK)
		c.host.Soon()
	}
	return true
}
