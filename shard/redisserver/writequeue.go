package redisserver

import (
	"bytes"
	"slices"

	"pegasus/engine/redis"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
	"pegasus/netcore/resp"
	"pegasus/shard/internal/redis/order"
)

// In the spread layout, a pipeline of pushes or scripts on different keys would take one
// replication for each, since each waits for the one before. So a write that has to wait is queued
// with the requests behind it, and they are sent as one transaction. If that batch fails as a
// whole, it has had no effect, and they are sent one by one.

// The limits of a queue.
const (
	maxQueuedRequests = 1000
	maxQueuedBytes    = 256 << 10
)

// writeQueue holds the contents of the requests that Conn.order has queued, in the same order. Each
// has its reply reserved.
type writeQueue struct {
	requests []batchEntry
	bytes    int // bytes is the total size of the requests.
}

// batchEntry is a command, or a transaction without watched keys and local commands.
type batchEntry struct {
	scope
	replyNumber uint64
	text        []byte
	hashKey     []byte // hashKey is the hash key of the first key.
	scripts     scriptUse
	execCount   int // execCount is the number of commands of a transaction, or 0.
	isWrite     bool
	isCrossTag  bool // The request has several hash keys by itself.
}

func (r *batchEntry) size() int { return len(r.text) + len(r.scripts.answers) }

func (q *writeQueue) hasRoom(bytes int) bool {
	return len(q.requests) < maxQueuedRequests && q.bytes+bytes <= maxQueuedBytes
}

// mayQueueCommand reports whether a command can be part of a batch. A read must be quick and small,
// because the batch holds locks meanwhile, and the window does not limit its replies.
func (c *Conn) mayQueueCommand(cmd *command) bool {
	q := &c.writeQueue
	isQuick := cmd.Cost == redis.Constant || cmd.Cost == redis.Logarithmic || cmd.Split != redis.Whole
	isSmall := len(q.requests)*c.calls.window.meanReplyBytes <= maxExpectedReplyBytes
	return (cmd.isWrite || isQuick && isSmall) && (cmd.handler.run == nil || cmd.handler.mayBatch) && q.hasRoom(cmd.size())
}

// mayQueueTransaction reports whether a transaction writes, and needs nothing but its commands.
func (c *Conn) mayQueueTransaction(t *transaction) bool {
	needsPort := len(t.localCommands) > 0 || t.hasFlush || t.scripts.mayAsk || t.scripts.changesLibraries || len(t.scripts.functions) > 0
	return t.hasWrite && !needsPort && len(c.watchedKeys) == 0 && c.writeQueue.hasRoom(t.commands.bytes)
}

// enqueue completes and queues the request that Conn.request describes.
func (c *Conn) enqueue(r batchEntry) {
	r.scope, r.replyNumber = c.db.scope, c.replies.reserve()
	r.text, r.hashKey = bytes.Clone(r.text), bytes.Clone(r.hashKey)
	r.isWrite, r.isCrossTag = c.request.Kind != order.Read, c.request.CrossTag
	c.writeQueue.requests = append(c.writeQueue.requests, r)
	c.countQueuedBytes(r.size())
	c.order.Enqueue(&c.request, r.replyNumber)
	if c.order.Due() == 1 {
		c.host.Soon()
	}
}

func (c *Conn) countQueuedBytes(bytes int) {
	c.writeQueue.bytes += bytes
	if bytes > 0 {
		c.calls.memory.Force(bytes)
	} else {
		c.calls.memory.Release(-bytes)
	}
}

// firstBatch returns the requests that are sent together, of those that are due.
func firstBatch(due []batchEntry) []batchEntry {
	n, hasLaterWrite := 1, false
	for ; n < len(due) && due[n].scope == due[0].scope; n++ {
		hasLaterWrite = hasLaterWrite || due[n].isWrite
	}
	// A transaction across partitions costs more than two replications.
	if due[0].isWrite && !hasLaterWrite || n == 2 && !bytes.Equal(due[0].hashKey, due[1].hashKey) {
		n = 1
	}
	return due[:n:n]
}

// sendBatch starts the call of the queued requests if they are due.
func (c *Conn) sendBatch() {
	q, due := &c.writeQueue, c.order.Due()
	if due == 0 || c.closed {
		return
	}
	batch := firstBatch(q.requests[:due])
	c.order.Take(len(batch))
	q.requests = q.requests[len(batch):]
	if len(q.requests) == 0 {
		q.requests = nil
	}
	first, isWrite, size := &batch[0], false, 0
	req := proto.RedisRequest{Together: len(batch) > 1 || first.execCount > 0}
	for i := range batch {
		r := &batch[i]
		req.Commands = append(req.Commands, r.text...)
		req.CrossTag = req.CrossTag || r.isCrossTag || !bytes.Equal(r.hashKey, first.hashKey)
		isWrite, size = isWrite || r.isWrite, size+r.size()
		// The first answer to a question counts, and no call may run an older library than its own.
		if answers := batch[len(batch)-1-i].scripts.answers; !bytes.Contains(req.Answers, answers) {
			req.Answers = append(req.Answers, answers...)
		}
	}
	c.countQueuedBytes(-size)
	call := c.prepareCall(&first.scope, first.replyNumber, 0, isWrite, first.hashKey, &req)
	if len(batch) > 1 {
		call.convertReply = func(call *Call, text []byte) ([]byte, bool) { return c.endBatch(call, batch, text), true }
		c.calls.start(call)
	} else {
		if first.scripts.runsScript && !req.Together {
			addScriptRetries(c, call, false)
		}
		first.scripts.start(c, call, false)
	}
	c.resumeInput()
}

// endBatch answers all requests of a batch except the first, and returns the reply to the first. If
// the batch has failed as a whole, it queues them again instead.
func (c *Conn) endBatch(call *Call, batch []batchEntry, text []byte) (first []byte) {
	if text[0] == '-' && !failsEveryRequest(text) {
		for i := range batch {
			c.countQueuedBytes(batch[i].size())
			if plantedbug.Is(ResendToSelectedTable) {
				batch[i].scope = c.db.scope
			}
		}
		c.writeQueue.requests, call.isSuperseded = slices.Concat(batch, c.writeQueue.requests), true
		c.order.Requeue()
		c.host.Soon()
		return nil
	}
	_, replies, _ := resp.Cut(text)
	for i := range batch {
		reply := text
		if text[0] != '-' {
			reply, replies = batch[i].cutReply(replies)
		}
		if i == 0 {
			first = reply
		} else {
			c.fillReply(batch[i].replyNumber, 0, reply)
		}
	}
	return first
}

// cutReply takes the reply to a request from those to the commands of its batch.
func (r *batchEntry) cutReply(replies []byte) (reply, rest []byte) {
	n := 0
	for range max(r.execCount, 1) {
		n += resp.Size(replies[n:])
	}
	if r.execCount == 0 {
		return replies[:n], replies[n:]
	}
	var w resp.Writer
	w.Array(r.execCount)
	return append(w.B, replies[:n]...), replies[n:]
}

// failsEveryRequest reports whether an error is about the cluster, and not about a command.
func failsEveryRequest(text []byte) bool {
	return string(text) == unknownOutcomeReply || string(text) == timedOutReply || string(text) == overloadedReply
}
