package redisserver

import "slices"

// maxLingering bounds the calls that the closed connections of a loop keep for retries.
const maxLingering = 1 << 16

// linger is the state of a closed connection whose writes have IDs. It still gets their replies,
// because an earlier acknowledgement could cancel a write, and a later one would hold back those of
// the whole loop. If the client has disconnected, refused writes are retried as usual.
type linger struct {
	until   int64
	ids     *WriteIDs // nil: nothing is sent any more
	counted int       // in ids.lingering
	done    func()
}

// Linger is called after Closed, and reports whether the connection still needs its replies. If so,
// done is called when that ends.
func (c *Conn) Linger(done func()) bool {
	c.calls.linger.done = done
	return c.calls.next < len(c.calls.list)
}

// beginLinger ends the calls that a closed connection has no use for. The others keep their memory
// reserved, unless there is too little of it for retries.
func (l *calls) beginLinger() {
	now := l.conn.host.Now()
	l.linger.until = now + int64(l.conn.server.Limits.Failover)
	// A client that leaves after a long wait has timed out. It may send its writes again, or newer
	// ones, which a retry would repeat or undo.
	preventsRetries := func(call *Call) bool {
		return call != nil && (call.overdrawn || call.attempted && now-call.began >= int64(stuckAfter))
	}
	open, ids := l.list[l.next:], l.conn.host.WriteIDs()
	if l.conn.draining && ids != nil && ids.lingering+len(open) <= maxLingering && !slices.ContainsFunc(open, preventsRetries) {
		l.linger.ids, l.linger.counted = ids, len(open)
		ids.lingering += len(open)
	}
	l.forgetAll(func(call *Call) bool {
		return !l.identifies || !l.stillSends(call) && (!call.sent || !call.attempts.Identified())
	})
	if l.linger.ids == nil || l.next == len(l.list) {
		for _, call := range l.list[l.next:] {
			if call != nil {
				call.Args, call.reserved = nil, 0
			}
		}
		l.endLinger()
	}
}

// stillSends reports whether a call of a closed connection gets further attempts.
func (l *calls) stillSends(call *Call) bool {
	return l.linger.ids != nil && call.write && !l.conn.replies.drops(call.answer)
}

// forget ends a call of a closed connection.
func (l *calls) forget(call *Call) {
	l.returned(call)
	*l.busyWith(call)--
	l.end(call)
}

func (l *calls) forgetAll(selected func(*Call) bool) {
	for _, call := range slices.Clone(l.list[l.next:]) {
		if call != nil && selected(call) {
			l.forget(call)
		}
	}
}

// endLinger releases all that a closed connection has kept for retries.
func (l *calls) endLinger() {
	l.memory.Clear()
	l.conn.large.clear()
	if l.linger.ids != nil {
		l.linger.ids.lingering -= l.linger.counted
	}
	if l.linger.done != nil {
		l.linger.done()
	}
	l.linger = linger{until: l.linger.until}
}
