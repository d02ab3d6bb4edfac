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
	// maxIDAge is how long, in failover timeouts, a write may keep its ID while its connection
	// makes no progress.
	maxIDAge = 2
)

// WriteIDs issues the write IDs of a loop, and only that loop may use it. Its connections share the
// IDs, so that a short connection leaves no record on the replicas. Every ID must be released, or
// it holds back the acknowledgements of its whole stream. The zero value is ready for use.
type WriteIDs struct {
	// streams has the sequence of IDs for each partition. All are replaced at maxStreams.
	streams map[proto.GPID]*route.Stream
	// clusterMicros caches the cluster time, in microseconds, as read at the loop time clockReadAt.
	clockReadAt   int64
	clusterMicros int64
	routeChecker  routeChecker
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

// retryState is the history of a request's attempts, with its ID if it is a write. The zero value
// is a request without an attempt or an ID.
type retryState struct {
	route.Attempts
	link     route.Link
	app      int32 // app is the table for which the ID was issued.
	issuedAt int64 // issuedAt is the loop time at which the ID was issued.
}

// hasHadID reports whether the write has had an ID.
func (r *retryState) hasHadID() bool { return r.link.Stream() != nil }

// issueID gives a write an ID, if it has had none and the cluster accepts one.
func (r *retryState) issueID(host Host, g proto.GPID, now int64) {
	if r.hasHadID() {
		return
	}
	if w := host.WriteIDs(); w != nil {
		if now != w.clockReadAt || w.clusterMicros == 0 {
			w.clockReadAt, w.clusterMicros = now, host.Time().UnixMicro()
		}
		r.link.Begin(w.stream(g), &r.Attempts, time.Duration(now), w.clusterMicros)
		r.app, r.issuedAt = g.App, now
	}
}

// classifyFailure is Attempts.Judge for an attempt that has returned.
func (r *retryState) classifyFailure(l *callList, write bool, outcome route.Outcome, code proto.ErrCode, left time.Duration) route.Verdict {
	v := r.Judge(write, outcome, code, left, &l.rand)
	r.link.Judged(&r.Attempts, time.Duration(l.conn.host.Now()))
	return v
}

// releaseID releases the ID of a write and resets the state. Without an ID it does nothing.
func (r *retryState) releaseID() {
	if r.hasHadID() {
		r.link.End()
		*r = retryState{}
	}
}

// assignWriteID sets the ID for the next attempt of a write. It returns false if the write has to
// wait for its predecessor instead.
func (l *callList) assignWriteID(call *Call, g proto.GPID, now int64) (ok bool) {
	if !call.isOvertaken && call.Code.TakesID() {
		call.retry.issueID(l.conn.host, g, now)
	}
	var prev *route.Link
	before := l.predecessor(call, g.Part)
	if before != nil {
		prev = &before.retry.link
	}
	if call.ID, ok = call.retry.link.Send(prev, route.Destination{}, route.OrderAll); !ok {
		l.noteRefusal(call, before.lastRefusal)
		l.addWaiting(call)
	}
	return ok
}

// predecessor returns the connection's latest unfinished write before a call that belongs to the
// same partition, by the call's routes. It returns nil in a cluster without write IDs.
func (l *callList) predecessor(call *Call, partition int32) *Call {
	if !l.conn.order.UsesWriteIDs || call.isCrossTag {
		return nil
	}
	if first := l.unroutedWrite(); first != nil && first.table == call.table {
		return first // its partition is not known yet
	}
	for i := l.predecessorSearchStart(call, partition); i >= l.head; i-- {
		if earlier := l.active[i]; earlier.writtenPartition(call.table, call.routeMap) == partition {
			return earlier
		}
	}
	return nil
}

// unroutedWrite returns the oldest call if it is a write whose attempt has found no routes. They
// arrive from another goroutine, so the next call may find them.
func (l *callList) unroutedWrite() *Call {
	if l.head < len(l.active) {
		if first := l.active[l.head]; first.isWrite && first.wasAttempted && first.routeMap == nil {
			return first
		}
	}
	return nil
}

// writtenPartition returns the partition of a write to a table, or -1 for any other call and for
// nil.
func (c *Call) writtenPartition(table *routes.Table, m *route.Map) int32 {
	switch {
	case c == nil || !c.isWrite || c.table != table || c.isCrossTag:
		return -1
	case c.fixedPartition >= 0:
		return c.fixedPartition
	}
	return m.Partition(c.Hash)
}

// maxLinearSearch is the number of earlier calls that predecessor searches without a writeIndex.
const maxLinearSearch = 16

// writeIndex saves a long pipeline a search of about one step per partition for each write.
type writeIndex struct {
	// routeMap is the routing table for which the index was built. nil forces a rebuild.
	routeMap *route.Map
	// endSeq is the firstSeq of the first call that is not indexed.
	endSeq int32
	// latestByPartition holds, by partition, a firstSeq after which no indexed write belongs to it.
	latestByPartition []int32
}

// predecessorSearchStart returns the index in active at which the search for a predecessor begins.
func (l *callList) predecessorSearchStart(call *Call, partition int32) int {
	x, own := &l.writeIndex, l.indexOf(call.firstSeq)
	if own-l.head <= maxLinearSearch || call.routeMap == nil || int(partition) >= len(call.routeMap.Entries) {
		return own - 1
	}
	from := max(l.head, l.indexOf(x.endSeq))
	n := len(call.routeMap.Entries)
	if x.routeMap != call.routeMap {
		from = l.head
		if len(x.latestByPartition) < n {
			x.latestByPartition = make([]int32, n)
		}
	} else if from > own { // a retry
		return own - 1
	}
	for _, earlier := range l.active[from:own] {
		if p := earlier.writtenPartition(call.table, call.routeMap); p >= 0 && int(p) < len(x.latestByPartition) {
			x.latestByPartition[p] = earlier.firstSeq
		}
	}
	x.routeMap, x.endSeq = call.routeMap, call.firstSeq
	return min(l.indexOf(x.latestByPartition[partition]), own-1)
}

// isForOtherTable reports whether the ID was issued for another table.
func (r *retryState) isForOtherTable(app int32) bool { return r.hasHadID() && r.app != app }

// resetWriteID makes a call a new write, for another table or with other arguments. It returns
// false if the call has ended instead, because an earlier attempt may have been executed.
func (l *callList) resetWriteID(call *Call) bool {
	if call.retry.InDoubt() {
		l.finishWithUnknownOutcome(call)
		return false
	}
	call.retry.releaseID()
	return true
}

// releaseOldWriteIDs releases the IDs of writes that have waited long, for example because the
// client does not read. Those IDs hold back the acknowledgements of all connections of the loop.
func (l *callList) releaseOldWriteIDs(now int64) {
	if l.window.inFlight > 0 { // a successor in flight could pass them
		return
	}
	for _, call := range slices.Clone(l.waiting) {
		if a := &call.retry; a.hasHadID() && now-a.issuedAt > int64(maxIDAge*l.conn.server.Limits.Failover) {
			l.resetWriteID(call)
		}
	}
}
