package writepath

import (
	"bytes"

	"pegasus/engine"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/request/session"
)

// Queue holds the waiting writes of a partition in the order of their arrival: one that cannot be
// executed yet, such as an atomic operation whose record has not been read, and all writes after
// it. The zero value is ready.
type Queue struct {
	// Reading is set while the head waits for a lane, or for its table's next time on the loop.
	// Nothing is evaluated then, and shed writes stay listed, because a lane refers to positions.
	Reading           bool
	awaitsEmptyWindow bool // The head is not evaluated until nothing is in flight.

	// hasPacedLimit multiplies the limit for plain writes by pacedQueueFactor. It is set when one
	// arrives while the Writer is saturated, and cleared when the queue becomes empty.
	hasPacedLimit   bool
	reviewScheduled bool
	paused          bool  // Writer.Pause makes new writes wait.
	shedCount       int32 // shedCount is positive while a listed write has isShed.

	list fairshare.Queue[Queued]
	args []byte // args has copies of the arguments of all writes but the large ones.

	largeBytes int // largeBytes is the total size of all Queued.largeArgs.

	memory membudget.Account // memory has Bytes, rounded up to a multiple of reservationUnit.
	// recentRefusals has the Redis connections with a refused write, until a review after its end.
	recentRefusals map[redisClient]refusal

	replies          *session.Replies // The first scheduleReview sets replies, clock and review.
	clock            func() int64
	earliestDeadline int64  // No write expires before this clock value; 0 means none expires.
	review           func() // review is Writer.review, which would be allocated for each timer.
}

// Queued is a write that waits in a Queue.
type Queued struct {
	Call session.Call
	Code proto.Code
	ID   proto.WriteID

	// WasRead means that a queueRead has put the stored state of its record into Outcome, Value and
	// Err. For a write of several records it is set when that read starts, which then fills in
	// Timetags and Err. discardReads clears it.
	WasRead  bool
	Outcome  engine.Outcome
	Value    []byte
	Timetags []uint64
	Err      error

	// job is set when the write must be evaluated in a lane, and cleared by finishJob.
	job  *evaluationJob
	task Task // task is set by Submit, and cleared when it ends or moves to a mutation.

	countsAsWaiting bool // It is counted as waiting in the table's account.
	isShed          bool // It has been refused, but stays listed while Queue.Reading is set.
	// holdsReads makes reads wait while a lane evaluates it, because an expiry that was observed
	// has forced a repetition.
	holdsReads bool

	largeArgs []byte // largeArgs has its arguments if they exceed maxCopiedArgBytes, or is nil.

	argsStart, argsEnd int // Other arguments are this range of Queue.args.
	prefetchEnd        int // prefetchEnd is the end of a Redis command's slots in Shard.gets.
}

// maxQueueBytes bounds the arguments of a queue. Large ones count separately, so that they displace
// no other writes, and the first of them may have any size.
const maxQueueBytes = 64 << 20

// maxCopiedArgBytes is the size above which arguments are shared with the caller instead of copied.
const maxCopiedArgBytes = 2 << 20

// maxKeptBytes is the largest buffer that an empty queue keeps.
const maxKeptBytes = 256 << 10

// isFull reports whether the queue already has maxWrites writes, or no room for so many bytes.
func (q *Queue) isFull(bytes, maxWrites int) bool {
	if bytes > maxCopiedArgBytes {
		return q.list.Len() >= maxWrites || q.largeBytes > 0 && q.largeBytes+bytes > maxQueueBytes
	}
	return q.list.Len() >= maxWrites || len(q.args)+bytes > maxQueueBytes
}

// Add queues a write. It returns false if the queue is full or the server is short of memory.
func (q *Queue) Add(c *session.Call, code proto.Code, args []byte, maxWrites int) bool {
	if q.isFull(len(args), maxWrites) || !q.reserve(q.Bytes()+len(args)) {
		return false
	}
	q.noteDeadline(c.Until)
	off := len(q.args)
	var large []byte
	if len(args) > maxCopiedArgBytes {
		large, q.largeBytes = largebuf.Keep(args), q.largeBytes+len(args)
	} else {
		q.args = append(q.args, args...)
	}
	*q.list.Push() = Queued{Call: *c, Code: code, largeArgs: large, argsStart: off, argsEnd: len(q.args)}
	return true
}

// reservationUnit is the unit of reservations, so that few writes touch the counters of the server.
const reservationUnit = 16 << 10

func (q *Queue) reserve(bytes int) bool {
	return q.memory.Resize((bytes + reservationUnit - 1) / reservationUnit * reservationUnit)
}

func (q *Queue) noteDeadline(until int64) {
	if until != 0 && (q.earliestDeadline == 0 || until < q.earliestDeadline) {
		q.earliestDeadline = until
	}
}

// Len is the number of writes that wait.
func (q *Queue) Len() int { return q.list.Len() }

// Bytes returns the size of the retained arguments.
func (q *Queue) Bytes() int { return len(q.args) + q.largeBytes }

// At returns the write at index i.
func (q *Queue) At(i int) *Queued { return q.list.At(i) }

// Args are the arguments of a write of this queue.
func (q *Queue) Args(w *Queued) []byte {
	if w.largeArgs != nil {
		return w.largeArgs
	}
	return q.args[w.argsStart:w.argsEnd]
}

// stableArgs is Args for a lane: the result outlasts changes of the queue.
func (q *Queue) stableArgs(w *Queued) []byte {
	if w.largeArgs != nil {
		return w.largeArgs
	}
	return bytes.Clone(q.Args(w))
}

// dropLarge releases the large arguments of a write that has been answered or evaluated.
func (q *Queue) dropLarge(w *Queued) {
	if w.largeArgs != nil {
		q.largeBytes, w.largeArgs = q.largeBytes-len(w.largeArgs), nil
		q.reserve(q.Bytes())
	}
}

// Drop removes the first n writes. It compacts the arguments once most of them are unused, so that
// a queue that never empties does not grow without bound.
func (q *Queue) Drop(n int) {
	for range n {
		q.endWait(q.At(0))
		q.dropLarge(q.At(0))
		*q.At(0) = Queued{}
		q.list.Advance()
	}
	if q.Len() == 0 {
		if q.args, q.earliestDeadline, q.shedCount = q.args[:0], 0, 0; cap(q.args) > maxKeptBytes {
			q.args = nil
		}
		q.hasPacedLimit = false
		q.memory.Clear()
		return
	}
	cut := q.At(0).argsStart
	if cut < len(q.args)/2 {
		return
	}
	q.args = q.args[:copy(q.args, q.args[cut:])]
	q.reserve(q.Bytes())
	for i := range q.Len() {
		q.At(i).argsStart -= cut
		q.At(i).argsEnd -= cut
	}
}

func (q *Queue) beginWait(w *Queued) {
	if !w.countsAsWaiting {
		w.countsAsWaiting = true
		q.list.BeginWait()
	}
}

// endWait counts the delay of a write that leaves the queue.
func (q *Queue) endWait(w *Queued) {
	if w.countsAsWaiting {
		w.countsAsWaiting = false
		now := q.clock()
		q.list.EndWait(w.Call.At, now, w.Call.Expired(now) || q.replies.Abandoned(&w.Call.Dest, w.Call.To.Seq))
	}
}

// discardReads discards the records that were read from storage. They may have changed, and are
// read again.
func (q *Queue) discardReads() {
	for i := range q.Len() {
		w := q.At(i)
		w.WasRead, w.Value, w.Timetags, w.Err = false, nil, nil, nil
	}
}
