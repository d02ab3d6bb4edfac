package redisserver

import "pegasus/engine/redis"

// A client may send writes and disconnect without reading the replies. The writes that the window
// holds back are then sent at once, up to the first command that depends on a reply. Server.Most
// bounds them. They are retried only if the cluster has write IDs; see linger.

// maxDiscarded bounds the bytes of replies, and thus the time, that Drain spends on commands that
// the connection answers itself.
const maxDiscarded = 1 << 20

// Drain is called before Closed if the client has disconnected. in is the input that Data has not
// consumed.
func (c *Conn) Drain(in []byte) {
	c.draining, c.replies.discards = true, true
	c.calls.drain()
	if c.wide != nil {
		c.wide.fillWindow()
	}
	_, _, _ = c.Data(in) // the rest is lost
}

// drain sends the waiting calls, except for retries that could undo a later write.
func (l *calls) drain() {
	list, ordered := l.waiting, l.window.requests == 0
	l.waiting = nil
	for _, call := range list {
		switch {
		case l.find(call.place) != call:
		case !call.attempted || call.held || ordered && !call.passed:
			call.waits = false
			l.send(call)
		case l.identifies:
			l.wait(call)
		}
	}
}

// holdsInput reports whether waiting calls stop the input. Drain has no second chance to read it.
func (l *calls) holdsInput() bool { return len(l.waiting) > 0 && (!l.conn.draining || !l.identifies) }

// startsUnrouted reports whether a write starts although the routes of its table are unknown, as on
// a new server. Drain cannot wait for them, but a call can, and then follows the table's layout.
func (c *Conn) startsUnrouted(cmd *command) bool {
	if !c.draining || cmd.Route != redis.ToKeys || cmd.queued || cmd.onPoints || c.host.WriteIDs() == nil {
		return false
	}
	if c.asking != 0 && c.host.Now()-c.asking >= int64(stuckAfter) {
		return false // the client has timed out; see beginLinger
	}
	if at, problem := cmd.Place(c.db.layout, cmd.words); problem != "" || at.Spread {
		return false // the layout decides whether it is atomic
	}
	c.calls.identifies = true
	return true
}

// full reports whether the input has to pause because of the replies.
func (c *Conn) full() bool {
	if c.draining {
		return c.replies.discarded > maxDiscarded
	}
	return c.host.Full()
}

// needsReader reports whether a command is useless without its reply. A blocking command would even
// lose an element.
func (cmd *command) needsReader() bool {
	return !cmd.queued && (cmd.blocks || !cmd.write && cmd.Route == redis.ToKeys)
}
