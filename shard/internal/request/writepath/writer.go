package writepath

import (
	"time"

	"pegasus/engine"
	"pegasus/engine/receipt"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/engine/watch"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/request/readlane"
	"pegasus/shard/internal/request/session"
)

// Replica is the replica that a Writer writes for.
type Replica interface {
	// Propose hands the mutation of this turn to consensus.
	Propose()
	// Pending schedules the writer for the end of the turn.
	Pending()
	// Evaluable reports whether all committed writes are visible in the store, so that operations
	// can be evaluated. If not, waiting writes are retried later, or rejected with an error.
	Evaluable() (bool, proto.ErrCode)
	// Stalled reports whether the store takes no committed writes at present.
	Stalled() bool
	// Applied reports whether every later read sees a committed decree.
	Applied(proto.Decree) bool
	Store() engine.Store
	// Cached returns a reader of the store with the caches of the loop, for one evaluation there.
	Cached(engine.Store) engine.Reader
	// FreshEnv is the environment of the table with the time of this turn.
	FreshEnv() *rrdb.Env
	// Timestamp returns the timestamp of the newest mutation that consensus knows.
	Timestamp() int64
	// Reign changes whenever the replica stops being the primary.
	Reign() int
	StoreFailed(error)
	// LacksSpace reports whether a disk is too full for the writes of clients.
	LacksSpace() bool
	// Fits reports whether the log accepts a mutation of this size.
	Fits(bytes int) bool
	// Tell answers, like a read, an operation that wrote nothing while nothing was in flight. It
	// returns false if reads may not be answered now. The request is nil unless it reads Redis
	// keys.
	Tell(*session.Call, *rrdb.Reply, *proto.RedisRequest, ...redis.Event) bool
	// TrackReads takes the reads of an operation that Tell has answered.
	TrackReads(*redis.Access)
	// Due says that redis.Reap has work from a time on, in Unix milliseconds.
	Due(at int64)
	// Skipped takes the locked keys that redis.Reap has left out.
	Skipped([]redis.DueHash)
	Hold()
	Release()
}

// Shard holds the scratch memory and free lists that the writers of a loop share, so that the
// steady state allocates nothing.
type Shard struct {
	Pool
	Replies *session.Replies
	Wall    func() int64 // microseconds
	Lane    func(readlane.Job)
	// Yield has Writer.Resume called in a later turn. served says that writes were evaluated.
	Yield  func(w *Writer, served bool)
	Now    func() int64 // the clock of session.Dest
	After  func(time.Duration, func())
	Memory *membudget.Budget

	MaxMutation int // bytes per mutation; a larger turn makes several
	MaxWindow   int // consensus.Limits.Bytes; 0: unknown
	MaxQueued   int // waiting writes per partition

	ColdReads uint64 // how often records were read from storage
	Keyspace  keystore.Tally
	Repeats   Repeats
	Budget    receipt.Budget // of the receipts of all partitions

	watches       watch.Table
	gets          engine.GetBatch
	prefetchSlots []int
	key           []byte
	timetags      []uint64 // stored timetags for a multi-record write
	work          redis.Work
	native        redis.NativeWrite
	flight        observedFlight
	lastKey       []byte // lastKey is the latest key of the Redis commands being prefetched.
	receiptBuffer []byte // receiptBuffer backs the result of receiptReply.
	spentMicros   int    // spentMicros estimates the work of the current Evaluate.
}

// Writer makes mutations of the writes of one partition. Plain writes are encoded straight from the
// frame. An atomic operation, and whatever follows it in the same turn, is queued, so that all of
// them share one read of the store.
//
// A Writer belongs to the loop of its partition. Writes are executed in the order of their arrival,
// because a write bypasses the queue only while that is empty. Each mutation has a later timestamp
// than the one before it. Timestamps are in microseconds.
type Writer struct {
	Window
	Queue   Queue
	Shard   *Shard
	Replica Replica
	Flow    *fairshare.Flow // of the table's writes

	lastTimestamp     int64 // This is the latest timestamp that was used, reserved or restored.
	promisedTimestamp int64 // New mutations get later timestamps. It is 0 without a promise.
	// maxRecordTimestamp is an upper bound of all records' timestamps, so a later DUPLICATE needs
	// no comparison. maxNonLoadTimestamp leaves out the bulk loads, except those of clients.
	maxRecordTimestamp  int64
	maxNonLoadTimestamp int64

	copies  keystore.RawCopies
	watches *watch.Set // as in the replica's rrdb.Env

	Receipts receipt.Table
	// followsRejection is set by Reject, and cleared when mutationWithRoom begins. After that call
	// it means that the write being added was evaluated after a mutation that is now rejected.
	followsRejection bool
	// mayHoldReads is set whenever reads may have to wait for a fence, a lane or a mutation that
	// depends on an expiry. Only MayLimitReads clears it, when it finds none of them.
	mayHoldReads bool
}

// WarmSelf prefetches every cache line of the writer itself.
func (w *Writer) WarmSelf() uint64 {
	sum := uint64(w.maxRecordTimestamp + w.pacer.sampledAt + w.Queue.earliestDeadline + w.Receipts.Horizon())
	for _, there := range [...]bool{w.Current != nil, w.Queue.Reading, w.Queue.Len() > 0, w.Queue.args != nil, w.Shard != nil} {
		if there {
			sum++
		}
	}
	return sum
}

// Restore records the timestamp of an earlier mutation; later mutations get later timestamps.
func (w *Writer) Restore(timestamp int64) { w.lastTimestamp = max(w.lastTimestamp, timestamp) }

// Lead is called when the replica becomes primary, with an upper bound of all records' timestamps.
func (w *Writer) Lead(timestamp int64) {
	w.maxRecordTimestamp, w.maxNonLoadTimestamp = timestamp, timestamp
}

// Stamp is the timestamp of the next mutation. A former primary's clock may have been ahead of this
// one.
func (w *Writer) Stamp() int64 {
	w.lastTimestamp = max(w.Shard.Wall(), w.lastTimestamp+1, w.promisedTimestamp+1, w.Replica.Timestamp()+1)
	return w.lastTimestamp
}

// StampedUntil returns a time such that every uncommitted mutation has a later timestamp, as has
// each of its records that was written in this cluster. It does not follow the clock.
func (w *Writer) StampedUntil() int64 {
	if m := w.Oldest(); m != nil {
		return m.Earliest - 1
	}
	if stamp := w.reservedTimestamp(); stamp != 0 {
		return stamp - 1
	}
	return max(w.lastTimestamp, w.Replica.Timestamp())
}

// CompleteUntil is StampedUntil, except that an idle partition promises the present time.
func (w *Writer) CompleteUntil() int64 {
	if w.Oldest() != nil || w.reservedTimestamp() != 0 {
		return w.StampedUntil()
	}
	w.Promise(w.Shard.Wall())
	return max(w.promisedTimestamp, w.StampedUntil())
}

// Promise makes later mutations get timestamps after until, unless Retract is called first.
func (w *Writer) Promise(until int64) { w.promisedTimestamp = max(w.promisedTimestamp, until) }

// Retract withdraws the promises, which were made by a wrong clock.
func (w *Writer) Retract() { w.promisedTimestamp = 0 }

// Floor returns the time that the next timestamp exceeds, whatever the clock says.
func (w *Writer) Floor() int64 {
	return max(w.lastTimestamp, w.promisedTimestamp, w.Replica.Timestamp())
}

// Quiet reports whether nothing waits and nothing is in flight.
func (w *Writer) Quiet() bool { return w.Empty() && w.Queue.Len() == 0 }

// Write takes a write without an ID.
func (w *Writer) Write(c *session.Call, code proto.Code, args []byte) {
	w.WriteOnce(c, code, &noID, args)
}

// WriteOnce takes a write, whose ID may be zero. Its arguments are copied unless they are large.
func (w *Writer) WriteOnce(c *session.Call, code proto.Code, id *proto.WriteID, args []byte) {
	if code.IsAtomic() || w.Queue.Len() > 0 || w.meetsRedisKeys(code) || w.isSaturated() || w.Shard.isLarge(len(args)) {
		w.enqueue(c, code, id, args)
		return
	}
	switch w.checkReceipt(c, id) {
	case receipt.Execute:
		w.encodePlain(c, code, id, args)
	case receipt.Behind:
		w.enqueue(c, code, id, args)
	default: // answered
	}
}

// Reject removes a mutation that consensus has rejected, with its receipts; see Window.Refuse.
func (w *Writer) Reject(token uint64) *Mutation {
	m := w.Refuse(token)
	w.Receipts.Withdraw(m.Receipts)
	w.followsRejection = true
	return m
}

// mutationWithRoom returns the mutation that this turn builds, a new one when there is none or when
// it has no room for about size bytes more. A write that is too large for the log is thus refused
// alone.
func (w *Writer) mutationWithRoom(size int) *Mutation {
	w.followsRejection = false
	if m := w.Current; m != nil && m.Size() > 0 && m.Size()+size > w.Shard.MaxMutation {
		w.Replica.Propose()
	}
	if w.Current == nil {
		w.Current = w.Shard.Get()
		w.Current.Timestamp = w.Stamp()
		w.Current.Earliest = w.Current.Timestamp
		w.Replica.Pending()
	}
	return w.Current
}

// encodePlain appends a plain write to the mutation of this turn.
func (w *Writer) encodePlain(c *session.Call, code proto.Code, id *proto.WriteID, args []byte) {
	m, env := w.beginWrite(len(args))
	off := m.Builder.Len()
	reply, err := rrdb.Encode(&m.Builder, env, code, args)
	w.noteRawCopy(m)
	w.addOp(m, c, id, off, reply, err)
}

// evaluateAtomic runs an atomic operation on the record that it was given and appends its effects.
func (w *Writer) evaluateAtomic(q *Queued, args []byte, outcome engine.Outcome, value []byte) {
	m, env := w.beginWrite(len(args))
	off := m.Builder.Len()
	reply, err := rrdb.Eval(&m.Builder, env, q.Code, args, outcome, value)
	w.noteRawCopy(m)
	if w.addOp(m, &q.Call, &q.ID, off, reply, err) != nil {
		w.addDependencies(m, q, keystore.RecordLiveUntil(env, value))
	}
}

func (w *Writer) beginWrite(size int) (*Mutation, *rrdb.Env) {
	m, env := w.mutationWithRoom(size), w.Replica.FreshEnv()
	env.TimestampUS = m.Timestamp
	w.maxRecordTimestamp = max(w.maxRecordTimestamp, m.Timestamp)
	w.maxNonLoadTimestamp = w.maxRecordTimestamp
	return m, env
}

// addOp completes a write whose records begin at off. It returns nil if the write was dropped.
func (w *Writer) addOp(m *Mutation, c *session.Call, id *proto.WriteID, off int, reply rrdb.Reply, err error) *Op {
	if err != nil {
		// Undecodable arguments of a write: nothing is written and, as recorded, nothing is
		// answered.
		w.Shard.Replies.Silence(&c.Dest)
		return nil
	}
	if w.followsRejection && (c.To.Code.TakesID() || !id.IsZero()) && (w.Tracked() || id.After != 0) {
		m.Builder.Reset() // the mutation was begun for this write
		w.Shard.Replies.Fail(c, proto.ErrBusy)
		return nil
	}
	if !id.IsZero() {
		w.addReceipt(m, c, id, &reply)
	}
	m.Ops = append(m.Ops, Op{Call: *c, Reply: reply, Off: int32(off), End: int32(m.Builder.Len())})
	if m.Builder.HasRedisKeys() {
		w.Replica.FreshEnv().NoteRedisHead()
	}
	w.indexNewRecords()
	op := &m.Ops[len(m.Ops)-1]
	if w.watches.Active() {
		w.endWatches(m, op)
	}
	return op
}
