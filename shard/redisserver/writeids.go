package redisserver

import (
	"math/rand/v2"
	"slices"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/network/routes"
)

// Every write gets an ID, with which a primary recognizes a repeated attempt. So a write whose
// reply is lost is sent again, and a fail-over is a pause for the client. The ID also names the
// connection's previous write to the partition: these form a chain with route.OrderAll.

const (
	// maxStreams bounds the streams of a loop, because tables come and go.
	maxStreams = 1 << 16
	// maxIDAge is how long, in failover timeouts, a write may keep its ID while its connection makes
	// no progress.
	maxIDAge = 2
)

// WriteIDs issues the write IDs of a loop. Its connections share them, so that a short connection
// leaves no record on the replicas. The zero value is ready for use.
type WriteIDs struct {
	streams map[proto.GPID]*route.Stream
	readAt  int64 // loop time at which issued was read
	issued  int64 // cluster time in microseconds
	watch   routeWatch
}

func (w *WriteIDs) stream(g proto.GPID) *route.Stream {
	s := w.streams[g]
	if s == nil {
		if w.streams == nil || len(w.streams) >= maxStreams {
			w.streams = map[proto.GPID]*route.Stream{}
		}
		s = route.NewStream(rand.Uint64() | 1)
		w.streams[g] = s
	}
	return s
}

// retryState is the history of a request's attempts, with its ID if it is a write.
type retryState struct {
	route.Attempts
	link route.Link
	app  int32 // the table of the ID
	at   int64 // loop time of its issue
}

// numbered reports whether the write has had an ID.
func (r *retryState) numbered() bool { return r.link.Stream() != nil }

// identify gives a write an ID, if it has had none and the cluster accepts one.
func (r *retryState) identify(host Host, g proto.GPID, now int64) {
	if r.numbered() {
		return
	}
	if w := host.WriteIDs(); w != nil {
		if now != w.readAt || w.issued == 0 {
			w.readAt, w.issued = now, host.Time().UnixMicro()
		}
		r.link.Begin(w.stream(g), &r.Attempts, time.Duration(now), w.issued)
		r.app, r.at = g.App, now
	}
}

// judge is Attempts.Judge for an attempt that has returned.
func (r *retryState) judge(l *calls, write bool, outcome route.Outcome, code proto.ErrCode, left time.Duration) route.Verdict {
	v := r.Judge(write, outcome, code, left, &l.rand)
	r.link.Judged(&r.Attempts, time.Duration(l.conn.host.Now()))
	return v
}

// release ends a write that has had an ID.
func (r *retryState) release() {
	if r.numbered() {
		r.link.End()
		*r = retryState{}
	}
}

// chain sets the ID for the next attempt of a write. It returns false if the write has to wait for
// its predecessor instead.
func (l *calls) chain(call *Call, g proto.GPID, now int64) (ok bool) {
	if !call.passed && call.Code.TakesID() {
		call.attempts.identify(l.conn.host, g, now)
	}
	var prev *route.Link
	before := l.predecessor(call, g.Part)
	if before != nil {
		prev = &before.attempts.link
	}
	if call.ID, ok = call.attempts.link.Send(prev, route.Destination{}, route.OrderAll); !ok {
		l.noteRefusal(call, before.refusal)
		l.wait(call)
	}
	return ok
}

// predecessor returns the connection's latest unfinished write before a call that belongs to the
// same partition, by the call's routes. It returns nil in a cluster without write IDs.
func (l *calls) predecessor(call *Call, part int32) *Call {
	if !l.identifies || call.crossing != nil {
		return nil
	}
	if first := l.unrouted(); first != nil && first.table == call.table {
		return first // its partition is not known yet
	}
	for i := l.searchFrom(call, part); i >= l.next; i-- {
		if earlier := l.list[i]; earlier.writesTo(call.table, call.seen) == part {
			return earlier
		}
	}
	return nil
}

// unrouted returns the oldest call if it is a write whose attempt has found no routes. They arrive
// from another goroutine, so the next call may find them.
func (l *calls) unrouted() *Call {
	if l.next < len(l.list) {
		if first := l.list[l.next]; first.write && first.attempted && first.seen == nil {
			return first
		}
	}
	return nil
}

// writesTo returns the partition of a write to a table, or -1 for any other call and for nil.
func (c *Call) writesTo(table *routes.Table, m *route.Map) int32 {
	switch {
	case c == nil || !c.write || c.table != table || c.crossing != nil:
		return -1
	case c.part >= 0:
		return c.part
	}
	return m.Partition(c.Hash)
}

// shortSearch is the number of earlier calls that predecessor searches without a writeIndex.
const shortSearch = 16

// writeIndex saves a long pipeline a search of about one step per partition for each write.
type writeIndex struct {
	routes *route.Map // nil: the index has to be rebuilt
	end    int32      // the calls before this place are indexed
	latest []int32    // by partition, a place after which no indexed write belongs to it
}

// searchFrom returns the index in list at which the search for a predecessor begins.
func (l *calls) searchFrom(call *Call, part int32) int {
	x, own := &l.index, l.indexOf(call.place)
	if own-l.next <= shortSearch || call.seen == nil || int(part) >= len(call.seen.Entries) {
		return own - 1
	}
	from := max(l.next, l.indexOf(x.end))
	n := len(call.seen.Entries)
	if x.routes != call.seen {
		from = l.next
		if len(x.latest) < n {
			x.latest = make([]int32, n)
		}
	} else if from > own { // a retry
		return own - 1
	}
	for _, earlier := range l.list[from:own] {
		if p := earlier.writesTo(call.table, call.seen); p >= 0 && int(p) < len(x.latest) {
			x.latest[p] = earlier.place
		}
	}
	x.routes, x.end = call.seen, call.place
	return min(l.indexOf(x.latest[part]), own-1)
}

// otherTable reports whether the ID was issued for another table.
func (r *retryState) otherTable(app int32) bool { return r.numbered() && r.app != app }

// startOver makes a call a new write, for another table or with other arguments. It returns false
// if the call has ended instead, because an earlier attempt may have been executed.
func (l *calls) startOver(call *Call) bool {
	if call.attempts.InDoubt() {
		l.giveUp(call)
		return false
	}
	call.attempts.release()
	return true
}

// releaseStuck takes the IDs from writes that have waited for long, as for a client that does not
// read. They hold back the acknowledgements of all connections of the loop.
func (l *calls) releaseStuck(now int64) {
	if l.window.requests > 0 { // a successor in flight could pass them
		return
	}
	for _, call := range slices.Clone(l.waiting) {
		if a := &call.attempts; a.numbered() && now-a.at > int64(maxIDAge*l.conn.server.Limits.Failover) {
			l.startOver(call)
		}
	}
}
