package writepath

import (
	"slices"
	"time"

	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/fairshare"
	"pegasus/shard/internal/membudget"
	"pegasus/shard/internal/session"
)

// A queued write is shed, that is, refused with ERR_BUSY before it is evaluated, when its deadline
// has passed. A write whose client has disconnected still runs: clients rely on that.

// reviewInterval is how often a queue that is not empty is checked for expired writes. A write
// counts as waiting from its first review on.
const reviewInterval = 20 * time.Millisecond

func (w *Writer) enqueue(c *session.Call, code proto.Code, args []byte) {
	q := &w.Queue
	if q.review == nil {
		q.account, q.clock, q.review = w.Flow.Account, w.Shard.Now, w.review
		q.memory = w.Shard.Memory.Account(membudget.Requests)
	}
	if !q.Add(c, code, args, w.Shard.MaxQueued) {
		why := fairshare.NoMemory
		if q.full(len(args), w.Shard.MaxQueued) {
			why = fairshare.QueueFull
		}
		w.Flow.Shed(why)
		w.Shard.Replies.Fail(c, proto.ErrBusy)
		return
	}
	w.watch()
	w.Replica.Pending()
}

func (w *Writer) watch() {
	if q := &w.Queue; !q.watched {
		q.watched = true
		w.Shard.After(reviewInterval, q.review)
	}
}

// review sheds writes while the head of the queue is stuck, and has the queue evaluated again.
func (w *Writer) review() {
	q := &w.Queue
	if q.watched = false; q.Len() == 0 {
		return
	}
	for i := q.Len() - 1; i >= 0 && !q.At(i).waits; i-- {
		if write := q.At(i); !write.shed {
			write.waits = true
			q.account.Enqueued()
		}
	}
	w.shedExpired()
	w.watch()
	w.Replica.Pending()
}

// FailQueue rejects all waiting writes.
func (w *Writer) FailQueue(code proto.ErrCode) {
	for i := range w.Queue.Len() {
		if write := w.Queue.At(i); !write.shed {
			w.Shard.Replies.Fail(&write.Call, code)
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

func (q *Queue) clientOf(write *Queued) redisClient {
	var req proto.RedisRequest
	_ = req.DecodeArgs(q.Args(write)) // invalid arguments belong to connection 0
	return redisClient{write.Call.Ref, write.Call.Shard, req.Connection}
}

// shedExpired refuses the expired writes, and removes them unless a lane refers to the queue.
func (w *Writer) shedExpired() {
	q := &w.Queue
	if q.earliest != 0 && q.earliest < q.clock() {
		w.markExpired(q.clock())
	}
	if q.shed > 0 && !q.Reading {
		q.list, q.shed = slices.DeleteFunc(q.list, func(write Queued) bool { return write.shed }), 0
		q.Drop(0)
	}
}

// markExpired refuses the expired writes. With a Redis command it also refuses the later commands
// of its connection, whose port then repeats them all in order. So a command that has only waited
// for its own pipeline does not fail, and other clients get their turn.
func (w *Writer) markExpired(now int64) {
	q := &w.Queue
	q.earliest = 0
	var interrupted map[redisClient]bool
	for i := range q.list {
		write := q.At(i)
		if j := write.command; write.shed || j != nil && (q.Reading || j.evaluated) {
			continue
		}
		expired := write.Call.Expired(now)
		if write.Code == proto.CodeRedisWrite && write.Call.Until != 0 && (expired || interrupted != nil) {
			if interrupted == nil {
				interrupted = map[redisClient]bool{}
			}
			client := q.clientOf(write)
			if expired = expired || interrupted[client]; expired {
				interrupted[client] = true
			}
		}
		if !expired {
			q.expireBy(write.Call.Until)
			continue
		}
		if !write.waits {
			write.waits = true
			q.account.Enqueued()
		}
		q.endWait(write)
		write.shed = true
		q.shed++
		q.account.Shed(fairshare.Expired)
		w.Shard.Replies.Fail(&write.Call, proto.ErrBusy)
	}
}
