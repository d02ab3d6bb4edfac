package redisserver

import (
	"time"

	"pegasus/netcore/resp"
	"pegasus/shard/internal/limits/membudget"
)

// An invalidation must not overtake the reply to the read that it concerns, or the client would
// keep that reply. So it waits for the replies to all commands that had begun when it arrived. A
// flush replaces the invalidations of a client that does not read them.

const (
	// maxUnsentInvalidations is the size of unread output from which invalidations wait.
	maxUnsentInvalidations = 256 << 10
	// maxPendingInvalidations bounds those that wait, in bytes.
	maxPendingInvalidations = 4 << 20
	// invalidationBytes estimates the memory of a key besides its name.
	invalidationBytes = 64
	// invalidationPause is the time between attempts to send them.
	invalidationPause = 10 * time.Millisecond
)

// invalidateChannel is the channel of invalidations in RESP2.
const invalidateChannel = "__redis__:invalidate"

// invalidation is a message about keys, or about all keys if there are none.
type invalidation struct {
	keys     []string
	replyEnd uint64 // the number of the first reply that it may precede
	bytes    int
	// lostTarget, unless 0, makes it the notice that the connection with this ID has closed.
	lostTarget int64
}

// invalidationQueue holds the invalidations that wait for earlier replies or for the client to
// read.
type invalidationQueue struct {
	conn     *Conn
	pending  []invalidation
	memory   membudget.Account
	timerSet bool
	// forward, unless nil, receives the invalidations that are due in place of the client.
	forward func([]invalidation)
}

// add queues an invalidation. The caller calls sendDue, or leaves that to the timer.
func (q *invalidationQueue) add(v invalidation) {
	c := q.conn
	if c.closed {
		return
	}
	v.replyEnd, v.bytes = c.replies.headNumber+uint64(c.replies.size()), invalidationBytes
	for _, key := range v.keys {
		v.bytes += invalidationBytes + len(key)
	}
	if q.memory.Held()+v.bytes > maxPendingInvalidations || !q.memory.Reserve(v.bytes) {
		q.clear()
		v = invalidation{replyEnd: v.replyEnd}
	}
	q.pending = append(q.pending, v)
}

func (q *invalidationQueue) clear() {
	q.pending = nil
	q.memory.Clear()
}

// sendDue sends the invalidations that are due. It must not be called while a reply is written.
func (q *invalidationQueue) sendDue() {
	c, n := q.conn, 0
	for ; n < len(q.pending) && (q.pending[n].replyEnd <= c.replies.headNumber || c.Blocked()); n++ {
		if q.forward == nil && !q.write(&q.pending[n]) {
			break
		}
		q.memory.Release(q.pending[n].bytes)
	}
	if q.forward != nil && n > 0 {
		q.forward(q.pending[:n:n])
	}
	if q.pending = q.pending[n:]; len(q.pending) == 0 {
		q.pending = nil
	}
	q.scheduleSend()
}

// scheduleSend sets the timer for the invalidations that wait.
func (q *invalidationQueue) scheduleSend() {
	if q.timerSet || len(q.pending) == 0 {
		return
	}
	q.timerSet = true
	q.conn.host.After(invalidationPause, func() {
		q.timerSet = false
		q.sendDue()
	})
}

// write adds an invalidation to the output, and reports whether the output was ready for it.
func (q *invalidationQueue) write(v *invalidation) bool {
	c := q.conn
	if !c.replies.isEmpty() && c.replies.at(c.replies.headNumber).isStreaming || c.host.(pubSubHost).Unsent() >= maxUnsentInvalidations {
		return false
	}
	c.host.SetOut(q.encode(c.host.Out(), v))
	return true
}

// encodePending returns the messages of all invalidations that wait, and drops them unless keep is
// set.
func (q *invalidationQueue) encodePending(keep bool) (text []byte) {
	for i := range q.pending {
		text = q.encode(text, &q.pending[i])
	}
	if !keep {
		q.clear()
	}
	return text
}

// encode appends the message of an invalidation. RESP2 has a place for it only on a connection with
// subscriptions, and otherwise drops it as Redis does.
func (q *invalidationQueue) encode(dst []byte, v *invalidation) []byte {
	c := q.conn
	w := resp.Writer{B: dst, V3: c.v3}
	switch {
	case c.v3 && v.lostTarget != 0:
		beginPush(&w, 2)
		w.Text("tracking-redir-broken")
		w.Int(v.lostTarget)
		return w.B
	case c.v3:
		beginPush(&w, 2)
		w.Text("invalidate")
	case c.subscriber.restrictsCommands() && v.lostTarget == 0:
		beginPush(&w, 3)
		w.Text("message")
		w.Text(invalidateChannel)
	default:
		return dst
	}
	if v.keys == nil {
		w.Null()
	} else {
		w.Array(len(v.keys))
	}
	for _, key := range v.keys {
		w.Text(key)
	}
	return w.B
}
