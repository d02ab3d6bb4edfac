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
// sends no further request, and closes after the replies to those in flight. The home of a write
// across hash keys waits by itself, so that request is cancelled.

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
	ended   bool
	at      int64         // loop time of the end
	waited  time.Duration // by then, for the next reply
	routes  *route.Map    // by which that command was sent, if it has timed out
	stopped bool

	forgone   time.Duration // spent on calls that were abandoned since the end
	forgoneAt int64         // loop time of the latest of them
}

// timedOutReply reports whether the client may have given up on its commands.
func (d *departure) timedOut() bool { return d.waited >= minClientTimeout }

// forbidsWait reports whether a request that began at a time must not wait for a route any longer.
// A second is enough to refresh a stale route, and too short for a failover.
func (d *departure) forbidsWait(began, now int64) bool {
	return d.ended && (d.timedOut() || now-began >= int64(stuckAfter-d.forgone)) && !plantedbug.Is(WaitOutFailover)
}

// forgo counts the wait of a call that is abandoned. Several short ones would outlast a failover.
func (c *Conn) forgo(call *Call) {
	d, now := &c.departure, c.host.Now()
	if d.ended && call.attempted {
		d.forgone += time.Duration(now - max(call.began, d.forgoneAt))
		d.forgoneAt = now
	}
	if d.forgone >= stuckAfter {
		c.stop()
	}
}

// Idle and the next two methods implement loop.HalfCloser.
func (c *Conn) Idle() bool { return c.replies.isEmpty() }

// PeerEnded is called when the client has ended its input. Data still gets the rest of it.
func (c *Conn) PeerEnded() {
	d, l := &c.departure, &c.calls
	d.ended, d.at = true, c.host.Now()
	if plantedbug.Is(DropInputAtHalfClose) {
		c.stop()
	}
	switch {
	case c.blocked != nil:
		d.waited = time.Duration(d.at - c.blocked.started)
	case l.next < len(l.list) && l.list[l.next].attempted:
		oldest := l.list[l.next]
		d.waited = l.waited(oldest, d.at)
		if d.timedOut() {
			d.routes = oldest.seen
		}
	case c.metadataWaitStart != 0:
		d.waited = time.Duration(d.at - c.metadataWaitStart)
	}
	if !l.window.cautious(d.at) {
		l.window.limit = maxWindow // so that the writes arrive before those of the next connection
	}
	// The end of a long pipeline also finds commands waiting, but it follows their input at once.
	h, knowsSilence := c.host.(interface{ Silence() time.Duration })
	silent := knowsSilence && h.Silence() >= minClientTimeout
	patience := stuckAfter
	if d.timedOut() && (!knowsSilence || silent) {
		patience = minClientTimeout
	}
	c.host.After(0, func() { c.watchCrossings(patience) })
	if d.timedOut() || silent {
		c.host.After(0, c.stopIfStuck)
	}
	c.host.Soon()
}

// watchCrossings cancels the writes across hash keys that have been unanswered for some time. Only
// their homes know whether they wait for a lock or a failover. The others still get their replies.
func (c *Conn) watchCrossings(patience time.Duration) {
	if c.closed || plantedbug.Is(WaitOutFailover) {
		return
	}
	before := c.host.Now() - int64(patience)
	for _, call := range c.calls.list[c.calls.next:] {
		if call != nil && call.crossing != nil && call.write && call.sent && call.began+int64(call.transferTime()) <= before {
			c.host.Cancel(call.Seq)
		}
	}
	if b := c.blocked; b != nil && b.crosses && b.trying.sent && b.triedAt <= before {
		c.host.Cancel(b.trying.seq)
	}
	c.host.After(minClientTimeout, func() { c.watchCrossings(patience) })
}

// stopIfStuck stops the connection of a client that may have timed out as soon as any request stays
// unanswered. Its partition may be waiting for the failover of a secondary, which no refusal
// reveals.
func (c *Conn) stopIfStuck() {
	if c.closed {
		return
	}
	l, left := &c.calls, stuckAfter
	if l.next < len(l.list) && l.list[l.next].attempted {
		left += l.list[l.next].transferTime() - l.waited(l.list[l.next], c.host.Now())
	}
	if left > 0 {
		c.host.After(left, c.stopIfStuck)
	} else {
		c.stop()
	}
}

// waited does not count the time in which a call of a long pipeline has waited for its predecessors.
func (l *calls) waited(call *Call, now int64) time.Duration {
	return time.Duration(now - max(call.began, l.progress.before(call.place)))
}

// InputConsumed is called when Data has had all commands.
func (c *Conn) InputConsumed() {
	switch {
	case c.replies.pipeline.pendingWrites == 0 && c.calls.allSentBefore(c.departure.at-int64(abandonedAfter)):
		c.host.Close(io.EOF)
	case c.closeReason == nil:
		c.closeAfterReplies(io.EOF)
	}
}

// allSentBefore reports whether there are calls, and all have begun before a time.
func (l *calls) allSentBefore(at int64) bool {
	return l.next < len(l.list) && !slices.ContainsFunc(l.list[l.next:], func(call *Call) bool {
		return call != nil && (!call.attempted || call.began > at)
	})
}

// stop makes a connection send no further request, if its client has ended its input.
func (c *Conn) stop() {
	if d := &c.departure; !d.ended || d.stopped || plantedbug.Is(WaitOutFailover) {
		return
	}
	c.departure.stopped = true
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

// maySend reports whether a call gets another attempt.
func (c *Conn) maySend(call *Call, now int64) bool {
	d := &c.departure
	if !d.ended {
		return true
	}
	if call.rerouted && d.forbidsWait(call.began, now) || d.primaryChanged(call) {
		c.stop()
	}
	return !d.stopped
}

// primaryChanged reports whether a call would go to another primary than when the client timed out.
// A call across hash keys may involve any partition.
func (d *departure) primaryChanged(call *Call) bool {
	old, m := d.routes, call.table.View().Map
	if old == nil || m == nil || old.App != m.App {
		return false
	}
	changed := func(hash uint64) bool {
		return old.Entries[old.Partition(hash)].Primary != m.Entries[m.Partition(hash)].Primary
	}
	for part := 0; call.crossing != nil && part < len(m.Entries); part++ {
		if changed(uint64(part)) {
			return true
		}
	}
	return changed(call.Hash)
}

// awaitCluster is await for information that only the meta servers or the primaries have.
func (c *Conn) awaitCluster() (waits bool) {
	if c.metadataWaitStart != 0 && c.departure.forbidsWait(c.metadataWaitStart, c.host.Now()) {
		c.stop()
		return true
	}
	return c.awaitMetadata(c.server.Limits.Reply)
}

// abandoned reports whether a blocking command must make no further attempt, because no client may
// be left to take the element. As in Redis, the end of the input ends a command that waits.
func (b *blocked) abandoned(now int64) bool {
	c, d := b.conn, &b.conn.departure
	return d.ended && (b.waited || d.stopped || d.timedOut() || c.host.Departed() || b.failed && d.forbidsWait(b.started, now))
}
