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
	// returns false if reads may not be answered now. The request is nil unless it reads Redis keys.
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

	watches  watch.Table
	gets     engine.GetBatch
	index    []int
	key      []byte
	timetags []uint64 // stored timetags for a multi-record write
	work     redis.Work
	native   redis.NativeWrite
	flight   watchedFlight
	lastKey  []byte // of the Redis commands that are being prefetched
	receipt  []byte // see receiptReply
	spent    int    // by the Redis commands of the current Evaluate
}

// Writer makes mutations of the writes of one partition. Plain writes are encoded straight from the
// frame. An atomic operation, and whatever follows it in the same turn, is queued, so that all of
// them share one read of the store.
type Writer struct {
	Window
	Queue   Queue
	Shard   *Shard
	Replica Replica
	Flow    *fairshare.Flow // of the table's writes

	last     int64 // timestamp of the newest mutation, microseconds
	promised int64 // later mutations have later timestamps; see Promise
	newest   int64 // upper bound of all records' timestamps
	others   int64 // likewise, without the records of bulk loads

	copies  keystore.RawCopies
	watches *watch.Set // as in the replica's rrdb.Env

	Receipts receipt.Table
	// orphaned is set if the write that is being added was evaluated after a mutation that has been
	// rejected since.
	orphaned bool
	// relies is set when a write may rely on a deadline, and cleared by a read that finds none.
	relies bool
}

// WarmSelf prefetches every cache line of the writer itself.
func (w *Writer) WarmSelf() uint64 {
	sum := uint64(w.newest + w.pace.sampledAt + w.Queue.earliest + w.Receipts.Horizon())
	for _, there := range [...]bool{w.Current != nil, w.Queue.Reading, w.Queue.Len() > 0, w.Queue.args != nil, w.Shard != nil} {
		if there {
			sum++
		}
	}
	return sum
}

// Restore records the timestamp of an earlier mutation; later mutations get later timestamps.
func (w *Writer) Restore(timestamp int64) { w.last = max(w.last, timestamp) }

// Lead is called when the replica becomes primary, with an upper bound of all records' timestamps.
func (w *Writer) Lead(timestamp int64) { w.newest, w.others = timestamp, timestamp }

// Stamp is the timestamp of the next mutation. A former primary's clock may have been ahead of this
// one.
func (w *Writer) Stamp() int64 {
	w.last = max(w.Shard.Wall(), w.last+1, w.promised+1, w.Replica.Timestamp()+1)
	return w.last
}

// StampedUntil returns a time such that every uncommitted mutation has a later timestamp, as has
// each of its records that was written in this cluster. It does not follow the clock.
func (w *Writer) StampedUntil() int64 {
	if m := w.Oldest(); m != nil {
		return m.Earliest - 1
	}
	if stamp := w.reserved(); stamp != 0 {
		return stamp - 1
	}
	return max(w.last, w.Replica.Timestamp())
}

// CompleteUntil is StampedUntil, except that an idle partition promises the present time.
func (w *Writer) CompleteUntil() int64 {
	if w.Oldest() != nil || w.reserved() != 0 {
		return w.StampedUntil()
	}
	w.Promise(w.Shard.Wall())
	return max(w.promised, w.StampedUntil())
}

// Promise makes later mutations get timestamps after until, unless Retract is called first.
func (w *Writer) Promise(until int64) { w.promised = max(w.promised, until) }

// Retract withdraws the promises, which were made by a wrong clock.
func (w *Writer) Retract() { w.promised = 0 }

// Floor returns the time that the next timestamp exceeds, whatever the clock says.
func (w *Writer) Floor() int64 { return max(w.last, w.promised, w.Replica.Timestamp()) }

// Quiet reports whether nothing waits and nothing is in flight.
func (w *Writer) Quiet() bool { return w.Empty() && w.Queue.Len() == 0 }

// Write takes a write without an ID.
func (w *Writer) Write(c *session.Call, code proto.Code, args []byte) {
	w.WriteOnce(c, code, &noID, args)
}

// WriteOnce takes a write, whose ID may be zero. Its arguments are copied unless they are large.
func (w *Writer) WriteOnce(c *session.Call, code proto.Code, id *proto.WriteID, args []byte) {
	if code.IsAtomic() || w.Queue.Len() > 0 || w.meetsRedisKeys(code) || w.saturated() || w.Shard.isLarge(len(args)) {
		w.enqueue(c, code, id, args)
		return
	}
	switch w.check(c, id) {
	case receipt.Execute:
		w.encode(c, code, id, args)
	case receipt.Behind:
		w.enqueue(c, code, id, args)
	default: // answered
	}
}

// Reject removes a mutation that consensus has rejected, with its receipts; see Window.Refuse.
func (w *Writer) Reject(token uint64) *Mutation {
	m := w.Refuse(token)
	w.Receipts.Withdraw(m.Receipts)
	w.orphaned = true
	return m
}

// mutation returns the mutation that this turn builds, a new one when there is none or when it has
// no room for about size bytes more. A write that is too large for the log is thus refused alone.
func (w *Writer) mutation(size int) *Mutation {
	w.orphaned = false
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

// encode appends a plain write to the mutation of this turn.
func (w *Writer) encode(c *session.Call, code proto.Code, id *proto.WriteID, args []byte) {
	m, env := w.begin(len(args))
	off := m.Builder.Len()
	reply, err := rrdb.Encode(&m.Builder, env, code, args)
	w.noteRawCopy(m)
	w.add(m, c, id, off, reply, err)
}

// evaluate runs an atomic operation on the record that it was given and appends its effects.
func (w *Writer) evaluate(q *Queued, args []byte, outcome engine.Outcome, value []byte) {
	m, env := w.begin(len(args))
	off := m.Builder.Len()
	reply, err := rrdb.Eval(&m.Builder, env, q.Code, args, outcome, value)
	w.noteRawCopy(m)
	if w.add(m, &q.Call, &q.ID, off, reply, err) != nil {
		w.rely(m, q, keystore.RecordLiveUntil(env, value))
	}
}

func (w *Writer) begin(size int) (*Mutation, *rrdb.Env) {
	m, env := w.mutation(size), w.Replica.FreshEnv()
	env.TimestampUS = m.Timestamp
	w.newest = max(w.newest, m.Timestamp)
	w.others = w.newest
	return m, env
}

// add completes a write whose records begin at off. It returns nil if the write was dropped.
func (w *Writer) add(m *Mutation, c *session.Call, id *proto.WriteID, off int, reply rrdb.Reply, err error) *Op {
	if err != nil {
		// Undecodable arguments of a write: nothing is written and, as recorded, nothing is
		// answered.
		w.Shard.Replies.Silence(&c.Dest)
		return nil
	}
	if w.orphaned && (c.To.Code.TakesID() || !id.IsZero()) && (w.Tracked() || id.After != 0) {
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
	w.Written()
	op := &m.Ops[len(m.Ops)-1]
	if w.watches.Active() {
		w.endWatches(m, op)
	}
	return op
}
