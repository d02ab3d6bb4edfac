package redisserver

import (
	"errors"
	"io"
	"slices"
	"time"

	"pegasus/clientlib/route"
	"pegasus/netcore/plantedbug"
)

// A client that ends its input may still read the replies, or it may have timed out and be sending
// newer writes on another connection. The server cannot see which. So the connection goes on as
// before while the partitions serve, and stops when it would have to wait out an outage: it then
// sends no further request, and closes after the replies to those in flight. The coordinator of a
// write across hash keys would keep waiting, so that request is cancelled.

// ErrStoppedByOutage is why such a connection is closed.
var ErrStoppedByOutage = errors.New("the client has ended its input, and a partition does not serve")

const (
	// minClientTimeout is the wait for a reply after which the end of the input may be a timeout.
	// A client that only half-closes ends its input right after its last command.
	minClientTimeout = 40 * time.Millisecond
	// abandonedAfter is the wait after which a connection that only reads is closed with its input,
	// so that overloaded primaries can shed its requests.
	abandonedAfter = 200 * time.Millisecond
)

// departure is the state of a connection whose client has ended its input.
type departure struct {
	inputEnded      bool
	endedAt         int64         // endedAt is the loop time at which the input ended.
	waitAtEnd       time.Duration // The client had waited this long for its next reply by then.
	routesAtTimeout *route.Map    // The oldest call used it; nil unless mayHaveTimedOut.
	isStopped       bool          // No further request is sent.

	abandonedWait   time.Duration // Calls abandoned since endedAt have waited this long in all.
	lastAbandonedAt int64
}

// mayHaveTimedOut reports whether the client may have given up on its commands.
func (d *departure) mayHaveTimedOut() bool { return d.waitAtEnd >= minClientTimeout }

// forbidsWait reports whether a request that began at a time must not wait for a route any longer.
// A second is enough to refresh a stale route, and too short for a failover.
func (d *departure) forbidsWait(began, now int64) bool {
	return d.inputEnded && (d.mayHaveTimedOut() || now-began >= int64(stuckAfter-d.abandonedWait)) && !plantedbug.Is(WaitOutFailover)
}

// countAbandonedWait counts the wait of a call that is abandoned. Several short ones would outlast
// a failover.
func (c *Conn) countAbandonedWait(call *Call) {
	d, now := &c.departure, c.host.Now()
	if d.inputEnded && call.wasAttempted {
		d.abandonedWait += time.Duration(now - max(call.firstAttemptAt, d.lastAbandonedAt))
		d.lastAbandonedAt = now
	}
	if d.abandonedWait >= stuckAfter {
		c.stopIfInputEnded()
	}
}

// Idle and the next two methods implement loop.HalfCloser.
func (c *Conn) Idle() bool { return c.replies.isEmpty() }

// PeerEnded is called when the client has ended its input. Data still gets the rest of it.
func (c *Conn) PeerEnded() {
	d, l := &c.departure, &c.calls
	d.inputEnded, d.endedAt = true, c.host.Now()
	if plantedbug.Is(DropInputAtHalfClose) {
		c.stopIfInputEnded()
	}
	switch {
	case c.blocked != nil:
		d.waitAtEnd = time.Duration(d.endedAt - c.blocked.startedAt)
	case l.head < len(l.active) && l.active[l.head].wasAttempted:
		oldest := l.active[l.head]
		d.waitAtEnd = l.waitTime(oldest, d.endedAt)
		if d.mayHaveTimedOut() {
			d.routesAtTimeout = oldest.routeMap
		}
	case c.metadataWaitStart != 0:
		d.waitAtEnd = time.Duration(d.endedAt - c.metadataWaitStart)
	}
	if !l.window.isBackingOff(d.endedAt) {
		l.window.limit = maxWindow // so that the writes arrive before those of the next connection
	}
	// The end of a long pipeline also finds commands waiting, but it follows their input at once.
	h, knowsSilence := c.host.(interface{ Silence() time.Duration })
	silent := knowsSilence && h.Silence() >= minClientTimeout
	limit := stuckAfter
	if d.mayHaveTimedOut() && (!knowsSilence || silent) {
		limit = minClientTimeout
	}
	c.host.After(0, func() { c.cancelSlowCrossTagWrites(limit) })
	if d.mayHaveTimedOut() || silent {
		c.host.After(0, c.stopIfStuck)
	}
	c.host.Soon()
}

// cancelSlowCrossTagWrites cancels the writes across hash keys that have been unanswered for some
// time. Only their coordinators know whether they wait for a lock or a failover. The others still
// get their replies.
func (c *Conn) cancelSlowCrossTagWrites(limit time.Duration) {
	if c.closed || plantedbug.Is(WaitOutFailover) {
		return
	}
	before := c.host.Now() - int64(limit)
	for _, call := range c.calls.active[c.calls.head:] {
		if call != nil && call.isCrossTag && call.isWrite && call.inFlight && call.firstAttemptAt+int64(call.transferTime()) <= before {
			c.host.Cancel(call.Seq)
		}
	}
	if b := c.blocked; b != nil && b.attemptIsCrossTag && b.attempt.inFlight && b.attemptSentAt <= before {
		c.host.Cancel(b.attempt.seq)
	}
	c.host.After(minClientTimeout, func() { c.cancelSlowCrossTagWrites(limit) })
}

// stopIfStuck stops the connection of a client that may have timed out as soon as any request stays
// unanswered. Its partition may be waiting for the failover of a secondary, which no refusal
// reveals.
func (c *Conn) stopIfStuck() {
	if c.closed {
		return
	}
	l, left := &c.calls, stuckAfter
	if l.head < len(l.active) && l.active[l.head].wasAttempted {
		left += l.active[l.head].transferTime() - l.waitTime(l.active[l.head], c.host.Now())
	}
	if left > 0 {
		c.host.After(left, c.stopIfStuck)
	} else {
		c.stopIfInputEnded()
	}
}

// waitTime returns how long a call has waited, not counting the time behind its predecessors.
func (l *callList) waitTime(call *Call, now int64) time.Duration {
	return time.Duration(now - max(call.firstAttemptAt, l.progress.restartedAt(call.firstSeq)))
}

// InputConsumed is called when Data has consumed the last command.
func (c *Conn) InputConsumed() {
	switch {
	case c.replies.pipeline.pendingWrites == 0 && c.calls.allSentBefore(c.departure.endedAt-int64(abandonedAfter)):
		c.host.Close(io.EOF)
	case c.closeReason == nil:
		c.closeAfterReplies(io.EOF)
	}
}

// allSentBefore reports whether there are calls, and all have begun before a time.
func (l *callList) allSentBefore(at int64) bool {
	return l.head < len(l.active) && !slices.ContainsFunc(l.active[l.head:], func(call *Call) bool {
		return call != nil && (!call.wasAttempted || call.firstAttemptAt > at)
	})
}

// stopIfInputEnded makes a connection send no further request, if its client has ended its input.
func (c *Conn) stopIfInputEnded() {
	if d := &c.departure; !d.inputEnded || d.isStopped || plantedbug.Is(WaitOutFailover) {
		return
	}
	c.departure.isStopped = true
	if c.closeReason == nil || c.closeReason == io.EOF {
		c.closeReason = ErrStoppedByOutage
	}
	c.host.After(0, func() { // a reply may be half written
		if !c.closed {
			c.Resume()
			c.flushReplies()
		}
	})
}

// mayAttempt reports whether a call gets another attempt.
func (c *Conn) mayAttempt(call *Call, now int64) bool {
	d := &c.departure
	if !d.inputEnded {
		return true
	}
	if call.wasRerouted && d.forbidsWait(call.firstAttemptAt, now) || d.primaryChanged(call) {
		c.stopIfInputEnded()
	}
	return !d.isStopped
}

// primaryChanged reports whether a call would go to another primary than when the client timed out.
// A call across hash keys may involve any partition.
func (d *departure) primaryChanged(call *Call) bool {
	old, m := d.routesAtTimeout, call.table.View().Map
	if old == nil || m == nil || old.App != m.App {
		return false
	}
	changed := func(hash uint64) bool {
		return old.Entries[old.Partition(hash)].Primary != m.Entries[m.Partition(hash)].Primary
	}
	for part := 0; call.isCrossTag && part < len(m.Entries); part++ {
		if changed(uint64(part)) {
			return true
		}
	}
	return changed(call.Hash)
}

// awaitCluster is awaitMetadata with the time limit of a request, for information that only the
// meta servers or the primaries have.
func (c *Conn) awaitCluster() (waits bool) {
	if c.metadataWaitStart != 0 && c.departure.forbidsWait(c.metadataWaitStart, c.host.Now()) {
		c.stopIfInputEnded()
		return true
	}
	return c.awaitMetadata(c.server.Limits.Reply)
}

// isAbandoned reports whether a blocking command must make no further attempt, because no client
// may be left to take the element. As in Redis, the end of the input ends a command that waits.
func (b *blockedCommand) isAbandoned(now int64) bool {
	c, d := b.conn, &b.conn.departure
	return d.inputEnded && (b.allKeysWereEmpty || d.isStopped || d.mayHaveTimedOut() || c.host.Departed() || b.lastAttemptFailed && d.forbidsWait(b.startedAt, now))
}
