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
// it, and they are sent as one transaction. If that fails as a whole, it has had no effect, and
// they are sent one by one.

// The limits of a queue.
const (
	maxQueuedWrites = 1000
	maxQueuedBytes  = 256 << 10
)

// writeQueue holds the writes that wait for all earlier commands of their connection, in command
// order. Each has its reply reserved, and counts in callList.crossTagUses until it is answered.
type writeQueue struct {
	writes []queuedWrite
	bytes  int // bytes is the total size of the texts in writes.
	// unbatched is the number of leading writes that are sent one by one, after their batch failed.
	unbatched int
	// batchIsActive is true while the call of a batch is active. No other batch starts meanwhile.
	batchIsActive bool
}

type queuedWrite struct {
	scope
	replyNumber  uint64
	text         []byte
	firstHashKey []byte // firstHashKey is the hash key of hashes[0].
	hashes       []uint64
	isCrossTag   bool // The write has several hash keys by itself.
}

// accepts reports whether a write can be queued. One with a handler needs more than its reply.
func (q *writeQueue) accepts(cmd *command) bool {
	size := 0
	for _, word := range cmd.words {
		size += wordBytes + len(word)
	}
	return cmd.handler.run == nil && len(q.writes) < maxQueuedWrites && q.bytes+size <= maxQueuedBytes
}

// enqueueWrite queues the command whose hash keys are in Conn.currentTags.
func (c *Conn) enqueueWrite(cmd *command) {
	q := &c.writeQueue
	w := queuedWrite{
		scope: c.db.scope, replyNumber: c.replies.reserve(), text: bytes.Clone(cmd.encoded()),
		firstHashKey: bytes.Clone(c.currentTags.firstHashKey), hashes: slices.Clone(c.currentTags.hashes), isCrossTag: c.currentTags.hasSeveral,
	}
	c.latestWrites.addForAllHashes(w.replyNumber)
	c.calls.crossTagUses.count(w.hashes, true, 1)
	c.countQueuedWriteBytes(len(w.text))
	q.writes = append(q.writes, w)
}

func (c *Conn) countQueuedWriteBytes(bytes int) {
	c.writeQueue.bytes += bytes
	if bytes > 0 {
		c.calls.memory.Force(bytes)
	} else {
		c.calls.memory.Release(-bytes)
	}
}

// writeQueueIsDue reports whether all commands before the queued writes are answered.
func (c *Conn) writeQueueIsDue() bool {
	q := &c.writeQueue
	return len(q.writes) > 0 && !q.batchIsActive && !c.closed && q.writes[0].replyNumber == c.replies.headNumber
}

// sendQueuedWrites starts the call of the queued writes if they are due.
func (c *Conn) sendQueuedWrites() {
	if !c.writeQueueIsDue() {
		return
	}
	q, n := &c.writeQueue, 1
	for q.unbatched == 0 && n < len(q.writes) && q.writes[n].scope == q.writes[0].scope {
		n++
	}
	q.unbatched = max(q.unbatched-1, 0)
	batch := q.writes[:n:n]
	q.writes, q.batchIsActive = q.writes[n:], true
	req, home := proto.RedisRequest{Together: n > 1}, batch[0].firstHashKey
	for _, w := range batch {
		req.Commands = append(req.Commands, w.text...)
		req.CrossTag = req.CrossTag || w.isCrossTag || !bytes.Equal(w.firstHashKey, home)
	}
	c.countQueuedWriteBytes(-len(req.Commands))
	call := c.prepareCall(&batch[0].scope, batch[0].replyNumber, 0, true, home, &req)
	if req.CrossTag {
		call.crossTag = &crossTagRequest{isWrite: true}
		c.replies.at(call.replyNumber).markCrossTagWrite()
	}
	call.convertReply = func(call *Call, text []byte) ([]byte, bool) {
		q.batchIsActive = false
		if n == 1 || failsEveryWrite(text) || text[0] != '-' {
			return c.answerBatch(batch, text), true
		}
		for i := 0; plantedbug.Is(ResendToSelectedTable) && i < n; i++ {
			batch[i].scope = c.db.scope
		}
		c.countQueuedWriteBytes(len(req.Commands))
		q.writes, q.unbatched, call.isSuperseded = append(batch, q.writes...), n, true
		c.host.Soon()
		return nil, true
	}
	c.calls.start(call)
	c.resumeInput()
}

// answerBatch answers all writes of a batch except the first, and returns the reply to the first.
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
			c.fillReply(w.replyNumber, 0, reply)
		}
	}
	return first
}

// failsEveryWrite reports whether an error is about the cluster, and not about a command.
func failsEveryWrite(text []byte) bool {
	return string(text) == unknownOutcomeReply || string(text) == timedOutReply || string(text) == overloadedReply
}
