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

// Queue holds the waiting writes of a partition: an atomic operation whose record has not been read
// yet, and all writes after it. The zero value is ready.
type Queue struct {
	Reading bool // its head waits for a lane, usually for records from storage
	Calm    bool // its head waits until nothing is in flight

	paced   bool  // it has held back a plain write for the pace since it was empty
	watched bool  // the timer of review is set
	paused  bool  // see Writer.Pause
	shed    int32 // writes that are marked as shed

	list fairshare.Queue[Queued]
	args []byte // copies of the arguments of all writes but the large ones

	largeBytes int // in Queued.large

	memory membudget.Account // has the size of all arguments
	// interrupted has the Redis connections with a refused write.
	interrupted map[redisClient]refusal

	replies  *session.Replies
	clock    func() int64
	earliest int64  // no write has an earlier deadline; 0: none has any
	review   func() // Writer.review, which would be allocated for each timer
}

// Queued is a write that waits.
type Queued struct {
	Call session.Call
	Code proto.Code
	ID   proto.WriteID

	// The stored state of its record, once that has been read. For a DUPLICATE, which has several
	// records, these are their timetags.
	Resolved bool
	Outcome  engine.Outcome
	Value    []byte
	Timetags []uint64
	Err      error

	command *commandJob // of a write that needs Redis keys and cannot be evaluated on the loop
	task    Task        // until it has ended, or waits for a mutation

	waits bool // it is counted as waiting in the table's account
	shed  bool // it has been refused, but stays listed while a lane refers to the list
	// holdsReads makes reads wait while a lane evaluates it, since they have spoiled an evaluation.
	holdsReads bool

	large []byte // its arguments, if they exceed largeArgs

	off, end int // of its arguments
	until    int // end of its range of prefetched records; see prefetchCommand
}

// maxQueueBytes bounds the arguments of a queue. Large ones count separately, so that they displace
// no other writes, and the first of them may have any size.
const maxQueueBytes = 64 << 20

// largeArgs is the size above which arguments are shared with the caller instead of copied.
const largeArgs = 2 << 20

// maxKeptBytes is the largest buffer that an empty queue keeps.
const maxKeptBytes = 256 << 10

// full reports whether the queue already has most writes, or no room for so many bytes.
func (q *Queue) full(bytes, most int) bool {
	if bytes > largeArgs {
		return q.list.Len() >= most || q.largeBytes > 0 && q.largeBytes+bytes > maxQueueBytes
	}
	return q.list.Len() >= most || len(q.args)+bytes > maxQueueBytes
}

// Add queues a write. It returns false if the queue is full or the server is short of memory.
func (q *Queue) Add(c *session.Call, code proto.Code, args []byte, most int) bool {
	if q.full(len(args), most) || !q.reserve(q.Bytes()+len(args)) {
		return false
	}
	q.expireBy(c.Until)
	off := len(q.args)
	var large []byte
	if len(args) > largeArgs {
		large, q.largeBytes = largebuf.Keep(args), q.largeBytes+len(args)
	} else {
		q.args = append(q.args, args...)
	}
	*q.list.Push() = Queued{Call: *c, Code: code, large: large, off: off, end: len(q.args)}
	return true
}

// reservedStep is the unit of reservations, so that few writes touch the counters of the server.
const reservedStep = 16 << 10

func (q *Queue) reserve(bytes int) bool {
	return q.memory.Resize((bytes + reservedStep - 1) / reservedStep * reservedStep)
}

func (q *Queue) expireBy(until int64) {
	if until != 0 && (q.earliest == 0 || until < q.earliest) {
		q.earliest = until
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
	if w.large != nil {
		return w.large
	}
	return q.args[w.off:w.end]
}

// stableArgs is Args for a lane: the result outlasts changes of the queue.
func (q *Queue) stableArgs(w *Queued) []byte {
	if w.large != nil {
		return w.large
	}
	return bytes.Clone(q.Args(w))
}

// dropLarge releases the large arguments of a write that has been answered or evaluated.
func (q *Queue) dropLarge(w *Queued) {
	if w.large != nil {
		q.largeBytes, w.large = q.largeBytes-len(w.large), nil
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
		if q.args, q.earliest, q.shed = q.args[:0], 0, 0; cap(q.args) > maxKeptBytes {
			q.args = nil
		}
		q.paced = false
		q.memory.Clear()
		return
	}
	cut := q.At(0).off
	if cut < len(q.args)/2 {
		return
	}
	q.args = q.args[:copy(q.args, q.args[cut:])]
	q.reserve(q.Bytes())
	for i := range q.Len() {
		q.At(i).off -= cut
		q.At(i).end -= cut
	}
}

func (q *Queue) beginWait(w *Queued) {
	if !w.waits {
		w.waits = true
		q.list.BeginWait()
	}
}

// endWait counts the delay of a write that leaves the queue.
func (q *Queue) endWait(w *Queued) {
	if w.waits {
		w.waits = false
		now := q.clock()
		q.list.EndWait(w.Call.At, now, w.Call.Expired(now) || q.replies.Abandoned(&w.Call.Dest, w.Call.To.Seq))
	}
}

// Unresolve discards the records that were read from storage. They may have changed, and are read
// again.
func (q *Queue) Unresolve() {
	for i := range q.Len() {
		w := q.At(i)
		w.Resolved, w.Value, w.Timetags, w.Err = false, nil, nil, nil
	}
}
