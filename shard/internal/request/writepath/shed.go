package writepath

import (
	"maps"
	"time"

	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/request/session"
)

// A queued write is shed, that is, refused with ERR_BUSY before it is evaluated, when its deadline
// has passed or the queue is too long for its clients (fairshare.Queue). A write whose client
// has disconnected still runs until its deadline: clients rely on that.
//
// The later writes of the same Redis connection are shed with it, and its port repeats them all in
// order. So a command that has only waited for its own pipeline does not fail, and other clients
// get their turn.

// reviewInterval is how often a queue that is not empty is checked for expired writes. A write
// counts as waiting from its first review on.
const reviewInterval = 20 * time.Millisecond

func (w *Writer) enqueue(c *session.Call, code proto.Code, id *proto.WriteID, args []byte) {
	q, maxWrites := &w.Queue, w.Shard.MaxQueued
	// A long queue keeps the larger limit between a commit and the next evaluation.
	if !code.IsAtomic() && (q.hasPacedLimit || w.isSaturated()) {
		q.hasPacedLimit = true
		maxWrites *= pacedQueueFactor
	}
	w.endPauseIfFull(len(args), maxWrites)
	w.scheduleReview()
	switch earlier, follows := q.followsRefusal(c, code, args); {
	case follows && earlier.throttled: // a throttle is no overload, so the write is not counted
		q.replies.Fail(c, proto.ErrBusy)
	case follows, q.isFull(len(args), maxWrites):
		q.refuse(c, code, args, fairshare.QueueFull)
	case !q.Add(c, code, args, maxWrites):
		q.refuse(c, code, args, fairshare.NoMemory)
	default:
		q.At(q.Len() - 1).ID = *id
		w.Replica.Pending()
	}
}

// endPauseIfFull ends a pause well before the queue would refuse a write.
func (w *Writer) endPauseIfFull(bytes, maxWrites int) {
	if w.Queue.paused && w.Queue.isFull(bytes, maxWrites/2) {
		w.Pause(false)
		w.Evaluate()
	}
}

// scheduleReview sets the timer of review. The first call connects the queue to its loop.
func (w *Writer) scheduleReview() {
	q := &w.Queue
	if q.review == nil {
		q.replies, q.clock, q.review = w.Shard.Replies, w.Shard.Now, w.review
		q.list.Assign(w.Flow.Account)
		q.memory = w.Shard.Memory.Account(membudget.Requests, w.Flow.Owner)
	}
	if !q.reviewScheduled {
		q.reviewScheduled = true
		w.Shard.After(reviewInterval, q.review)
	}
}

// review sheds writes while the head of the queue is stuck, and has the queue evaluated again.
func (w *Writer) review() {
	q := &w.Queue
	now := q.clock()
	maps.DeleteFunc(q.recentRefusals, func(_ redisClient, r refusal) bool { return r.endsAt <= now })
	q.reviewScheduled = false
	if len(q.recentRefusals) > 0 {
		w.scheduleReview()
	}
	if q.Len() == 0 {
		return
	}
	for i := q.Len() - 1; i >= 0 && !q.At(i).countsAsWaiting; i-- {
		if write := q.At(i); !write.isShed {
			q.beginWait(write)
		}
	}
	if q.list.Exceeded(q.At(0).Call.At, now) {
		q.markExpired(now)
	}
	w.shedExpired()
	w.scheduleReview()
	w.Replica.Pending()
}

// FailQueue rejects all waiting writes.
func (w *Writer) FailQueue(code proto.ErrCode) {
	for i := range w.Queue.Len() {
		if write := w.Queue.At(i); !write.isShed {
			w.Shard.Replies.Fail(&write.Call, code)
			write.endTask(code)
		}
	}
	w.Queue.Drop(w.Queue.Len())
}

// redisClient identifies a connection to a Redis port, which may be that of another server.
type redisClient struct {
	ref        loop.Ref
	shard      proto.ShardID
	connection int64
}

func clientOf(d *session.Dest, args []byte) redisClient {
	var req proto.RedisRequest
	_ = req.DecodeArgs(args) // invalid arguments belong to connection 0
	return redisClient{d.Ref, d.Shard, req.Connection}
}

// refusalPeriod is how long a refusal extends to the writes of its connection that are still on
// their way. A port pauses for longer before it repeats them.
const refusalPeriod = 25 * time.Millisecond

// refusal describes the last refused write of a Redis connection.
type refusal struct {
	endsAt    int64 // the connection's writes are refused before this time
	throttled bool  // the write was rejected by a throttle, not shed
}

// followsRefusal reports whether a write follows a refused write of its Redis connection.
func (q *Queue) followsRefusal(c *session.Call, code proto.Code, args []byte) (refusal, bool) {
	if len(q.recentRefusals) == 0 || code != proto.CodeRedisWrite {
		return refusal{}, false
	}
	r := q.recentRefusals[clientOf(&c.Dest, args)]
	return r, r.endsAt > q.clock()
}

func (q *Queue) recordRefusal(client redisClient, after time.Duration, throttled bool) {
	if client.connection == 0 { // a server of an earlier release does not tell its clients apart
		return
	}
	if q.recentRefusals == nil {
		q.recentRefusals = map[redisClient]refusal{}
	}
	if until := q.clock() + int64(after+refusalPeriod); until > q.recentRefusals[client].endsAt {
		q.recentRefusals[client] = refusal{until, throttled}
	}
}

// Throttled reports a request that a throttle rejects after a delay. A throttle by size would admit
// a smaller write that follows it.
func (w *Writer) Throttled(d session.Dest, req *proto.Request, after time.Duration) {
	if req.Code == proto.CodeRedisWrite {
		w.scheduleReview()
		w.Queue.recordRefusal(clientOf(&d, req.Args), after, true)
	}
}

// refuse sheds a write.
func (q *Queue) refuse(c *session.Call, code proto.Code, args []byte, why fairshare.Reason) {
	if _, follows := q.followsRefusal(c, code, args); code == proto.CodeRedisWrite && c.Until != 0 && !follows {
		q.recordRefusal(clientOf(&c.Dest, args), 0, false)
	}
	q.list.Shed(why)
	q.replies.Fail(c, proto.ErrBusy)
}

// shedExpired refuses the expired writes, and removes them unless a lane refers to the queue.
func (w *Writer) shedExpired() {
	q := &w.Queue
	if q.earliestDeadline != 0 && q.earliestDeadline < q.clock() {
		q.markExpired(q.clock())
	}
	if q.shedCount > 0 && !q.Reading {
		q.list.DeleteFunc(func(write *Queued) bool { return write.isShed })
		q.shedCount = 0
		q.Drop(0)
	}
}

// markExpired refuses the writes that have waited too long, and those that follow them.
func (q *Queue) markExpired(now int64) {
	q.earliestDeadline = 0
	refused := map[redisClient]bool{}
	for i := range q.Len() {
		write := q.At(i)
		if j := write.job; write.isShed || j != nil && (q.Reading || j.isEvaluated) {
			continue
		}
		c, args := &write.Call, q.Args(write)
		tooLong := c.Until != 0 && q.list.Exceeded(c.At, now) && !q.replies.Abandoned(&c.Dest, c.To.Seq)
		follows := len(refused) > 0 && write.Code == proto.CodeRedisWrite && refused[clientOf(&c.Dest, args)]
		if !c.Expired(now) && !tooLong && !follows {
			q.noteDeadline(c.Until)
			continue
		}
		if write.Code == proto.CodeRedisWrite {
			refused[clientOf(&c.Dest, args)] = true
		}
		q.beginWait(write)
		q.endWait(write)
		write.isShed = true
		q.shedCount++
		q.refuse(c, write.Code, args, fairshare.Expired)
		q.dropLarge(write)
		write.endTask(proto.ErrBusy)
	}
}
