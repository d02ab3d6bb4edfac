package redisserver

import (
	"bytes"
	"slices"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
)

// In the spread layout, a pipeline of pushes to different keys would take one replication for each,
// since each waits for the one before. So a write that has to wait is queued with the writes behind
// it, and they are sent as one transaction. If that fails as a whole, it has had no effect, and they
// are sent one by one.

// The limits of a queue.
const (
	maxQueuedWrites = 1000
	maxQueuedBytes  = 256 << 10
)

// writeQueue holds the writes that wait for all earlier commands of their connection.
type writeQueue struct {
	list  []queuedWrite
	bytes int
	// singly is the number of first writes that are sent one by one.
	singly int
	sent   bool // the writes before those in list are in flight
}

type queuedWrite struct {
	scope
	answer uint64
	text   []byte
	first  []byte   // see tagSet
	hashes []uint64 // counted in callList.crossTagUses
	// several says that it has several hash keys by itself.
	several bool
}

// admits reports whether a write can be queued. One with a handler needs more than its reply.
func (q *writeQueue) admits(cmd *command) bool {
	size := 0
	for _, word := range cmd.words {
		size += wordBytes + len(word)
	}
	return cmd.handler.run == nil && len(q.list) < maxQueuedWrites && q.bytes+size <= maxQueuedBytes
}

// enqueue queues the command whose hash keys are in Conn.tags.
func (c *Conn) enqueue(cmd *command) {
	q := &c.queue
	w := queuedWrite{
		scope: c.db.scope, answer: c.replies.reserve(), text: bytes.Clone(cmd.encoded()),
		first: bytes.Clone(c.tags.first), hashes: slices.Clone(c.tags.hashes), several: c.tags.several,
	}
	c.stores.addSpread(w.answer)
	c.calls.crossTagUses.count(w.hashes, true, 1)
	c.countQueued(len(w.text))
	q.list = append(q.list, w)
}

func (c *Conn) countQueued(bytes int) {
	c.queue.bytes += bytes
	if bytes > 0 {
		c.calls.memory.Force(bytes)
	} else {
		c.calls.memory.Release(-bytes)
	}
}

// queueIsDue reports whether all commands before the queued writes are answered.
func (c *Conn) queueIsDue() bool {
	q := &c.queue
	return len(q.list) > 0 && !q.sent && !c.closed && q.list[0].answer == c.replies.headNumber
}

// sendQueue starts the call of the queued writes if it is their turn.
func (c *Conn) sendQueue() {
	if !c.queueIsDue() {
		return
	}
	q, n := &c.queue, 1
	for q.singly == 0 && n < len(q.list) && q.list[n].scope == q.list[0].scope {
		n++
	}
	q.singly = max(q.singly-1, 0)
	batch := q.list[:n:n]
	q.list, q.sent = q.list[n:], true
	req, home := proto.RedisRequest{Together: n > 1}, batch[0].first
	for _, w := range batch {
		req.Commands = append(req.Commands, w.text...)
		req.CrossTag = req.CrossTag || w.several || !bytes.Equal(w.first, home)
	}
	c.countQueued(-len(req.Commands))
	call := c.prepareCall(&batch[0].scope, batch[0].answer, 0, true, home, &req)
	if req.CrossTag {
		call.crossTag = &crossing{write: true}
		c.replies.at(call.replyNumber).markCrossTagWrite()
	}
	call.convertReply = func(call *Call, text []byte) ([]byte, bool) {
		q.sent = false
		if n == 1 || failsEveryWrite(text) || text[0] != '-' {
			return c.answerBatch(batch, text), true
		}
		for i := 0; plantedbug.Is(ResendToSelectedTable) && i < n; i++ {
			batch[i].scope = c.db.scope
		}
		c.countQueued(len(req.Commands))
		q.list, q.singly, call.isSuperseded = append(batch, q.list...), n, true
		c.host.Soon()
		return nil, true
	}
	c.calls.start(call)
	c.resumeInput()
}

// answerBatch answers the writes of a batch but the first, and returns the reply to that.
func (c *Conn) answerBatch(batch []queuedWrite, text []byte) (first []byte) {
	_, replies, _ := resp.Cut(text)
	for i, w := range batch {
		reply := text
		if len(batch) > 1 && text[0] != '-' {
			n := resp.Size(replies)
			reply, replies = replies[:n], replies[n:]
		}
		c.calls.crossTagUses.count(w.hashes, true, -1)
		if i == 0 {
			first = reply
		} else {
			c.fillReply(w.answer, 0, reply)
		}
	}
	return first
}

// failsEveryWrite reports whether an error is about the cluster, and not about a command.
func failsEveryWrite(text []byte) bool {
	return string(text) == unknownOutcomeReply || string(text) == timedOutReply || string(text) == overloadedReply
}
