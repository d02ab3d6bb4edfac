package redisserver

import (
	"slices"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// A primary that is paused or cut off neither answers nor refuses. So the routes of unanswered
// writes are checked, and a write with an ID is repeated as soon as they show another primary.

// routeCheckInterval is the time between two checks of the routes.
const routeCheckInterval = 100 * time.Millisecond

// routeChecker lists the connections of a loop that have sent writes with an ID or local
// reads. They share a timer.
type routeChecker struct {
	conns    []*Conn
	timerSet bool
}

// add lists a connection until it has neither an active call nor a blocked attempt with an ID.
func (w *routeChecker) add(c *Conn) {
	c.calls.inRouteChecker = true
	w.conns = append(w.conns, c)
	w.schedule()
}

func (w *routeChecker) schedule() {
	if !w.timerSet && len(w.conns) > 0 {
		w.timerSet = true
		w.conns[0].host.After(routeCheckInterval, w.checkAll)
	}
}

func (w *routeChecker) checkAll() {
	for _, c := range w.conns { // a connection that is added meanwhile stays listed
		c.calls.inRouteChecker = c.calls.checkRoutes() || c.blocked.checkRoute()
	}
	w.conns = slices.DeleteFunc(w.conns, func(c *Conn) bool { return !c.calls.inRouteChecker })
	w.timerSet = false
	w.schedule()
}

// enableRouteChecks adds the connection to its loop's routeChecker.
func (l *callList) enableRouteChecks() {
	if l.inRouteChecker {
		return
	}
	if ids := l.conn.host.WriteIDs(); ids != nil {
		ids.routeChecker.add(l.conn)
	}
}

// primaryWasReplaced reports whether a partition has another primary than in the map by which a
// request was sent. It triggers a refresh of the route if the request has long been unanswered.
func (p tablePartition) primaryWasReplaced(sentWith *route.Map, age time.Duration) bool {
	if age < routeCheckInterval {
		return false
	}
	m := p.table.View().Map
	if m == nil || m.App != sentWith.App || int(p.index) >= len(m.Entries) {
		return false
	}
	if primary := m.Entries[p.index].Primary; primary != "" && primary != sentWith.Entries[p.index].Primary {
		return true
	}
	if age >= route.SuspectAfter {
		p.table.Suspect(p.index, m)
	}
	return false
}

// checkRoutes repeats the writes whose primary was replaced, and the reads that are stuck at a
// secondary. It reports whether calls remain.
func (l *callList) checkRoutes() bool {
	now := l.conn.host.Now()
	var lost []*Call
	for _, call := range l.active[l.head:] {
		switch {
		case call == nil, !call.inFlight:
		case l.isStuckAtSecondary(call, now),
			call.retry.Identified() && call.partition().primaryWasReplaced(call.routeMap, time.Duration(now-call.windowEntry.sentAt)):
			lost = append(lost, call)
		}
	}
	for _, call := range lost {
		l.renumber(call)
		if call.Local {
			call.firstAttemptAt = now // a read that is merely slow needs its whole time limit
			l.fallBack(call, proto.ErrTimeout)
			continue
		}
		l.markReturned(call)
		l.retryOrFail(call, route.Lost, proto.ErrOK)
	}
	return l.head < len(l.active)
}

// checkRoute repeats an attempt whose primary was replaced. It reports whether an attempt with an
// ID remains. b may be nil.
func (b *blockedCommand) checkRoute() bool {
	if b == nil || !b.attempt.retry.Identified() {
		return false
	}
	c, r := b.conn, &b.attempt
	if r.inFlight && (tablePartition{c.db.table, r.partition}).primaryWasReplaced(r.routeMap, time.Duration(c.host.Now()-r.dueAt)+c.server.Limits.Reply) {
		b.handleAttemptFailure(route.Lost, proto.ErrOK)
		c.host.Soon()
	}
	return true
}
