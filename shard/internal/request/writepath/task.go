package writepath

import (
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/request/session"
)

// Task is a step of a transaction. It takes its place among the partition's writes, and is
// evaluated like a Redis command.
type Task interface {
	// Evaluate reads, and buffers writes in work. It may be repeated, and may run in a lane.
	Evaluate(work *redis.Work, copies *keystore.RawCopies) TaskResult
	// AppendRecords appends the records that follow those of work. It may run in a lane.
	AppendRecords(*engine.BatchBuilder)
	// End is called once, and must not use the Writer. proto.ErrOK means that the task's mutation
	// is committed, or that it needed none and the writes that it has seen are. proto.ErrTimeout
	// means that the outcome is unknown. Its client has been answered in any case.
	End(proto.ErrCode)
}

// TaskResult is the result of an evaluation.
type TaskResult struct {
	Reply   []byte // nil: there is no client
	Records int    // bytes for AppendRecords
	Mutates bool   // it needs a mutation even if it writes nothing
	After   int64  // that mutation must have a later timestamp
	// Recovery gives it a mutation of its own, which a group that lacks members commits too. The
	// evaluation must not depend on the writes in flight.
	Recovery bool
	// Reserved says that the task holds the memory of Reply until it ends. NoRoom says that the
	// evaluation has got no memory, so the task is refused without an effect.
	Reserved, NoRoom bool

	// The following are those of Redis commands, and may be nil.

	Request *proto.RedisRequest
	Events  []redis.Event
	Lookups *keystore.Lookups
	Access  *redis.Access
}

// Submit queues a task, whose caller accounts for its memory. A task without a client has a call
// without a session. Only an optional one is refused by a full queue.
func (w *Writer) Submit(c *session.Call, id *proto.WriteID, t Task, optional bool) {
	q := &w.Queue
	w.endPauseIfFull(0, w.Shard.MaxQueued)
	w.scheduleReview()
	if optional && q.isFull(0, w.Shard.MaxQueued) {
		q.refuse(c, proto.CodeTransaction, nil, fairshare.QueueFull)
		t.End(proto.ErrBusy)
		return
	}
	q.noteDeadline(c.Until)
	*q.list.Push() = Queued{Call: *c, Code: proto.CodeTransaction, ID: *id, task: t, argsStart: len(q.args), argsEnd: len(q.args)}
	w.Replica.Pending()
}

// endTask ends the task of a queued write, if it has one.
func (q *Queued) endTask(code proto.ErrCode) {
	if t := q.task; t != nil {
		q.task = nil
		t.End(code)
	}
}

// EndTasks ends the tasks that wait for a mutation.
func (m *Mutation) EndTasks(code proto.ErrCode) {
	for i, t := range m.tasks {
		m.tasks[i] = nil
		t.End(code)
	}
	m.tasks = m.tasks[:0]
}

// observedFlight notes whether an evaluation depends on a mutation in flight.
type observedFlight struct {
	*Window
	sawInFlight bool
}

func (f *observedFlight) Look(key []byte) (outcome engine.Outcome, value []byte, ok bool) {
	outcome, value, ok = f.Window.Look(key)
	f.sawInFlight = f.sawInFlight || ok
	return outcome, value, ok
}

func (f *observedFlight) Keys() *keystore.KeyIndex {
	keys := f.Window.Keys()
	f.sawInFlight = f.sawInFlight || keys != nil
	return keys
}

// evaluateTask is evaluateCommand for a task.
func (w *Writer) evaluateTask(q *Queued) (err error, done bool) {
	work, flight := w.workOnLoop(), &w.Shard.flight
	*flight = observedFlight{Window: &w.Window}
	work.Flight, work.Looked, work.From, work.To = flight, nil, 0, 0
	r := q.task.Evaluate(work, &w.copies)
	if w.Shard.isLarge(work.Size()+r.Records) || largebuf.Is(r.Reply) {
		work.LeaveLoop()
	}
	if err, done = w.endOnLoop(q, work); done {
		w.addTask(q, work, r, flight.sawInFlight, nil, nil)
	} else if q.job != nil {
		q.job.task = q.task
	}
	return err, done
}

// runTask evaluates a task in the lane.
func (j *evaluationJob) runTask() {
	r := j.task.Evaluate(&j.work, &j.copies)
	j.taskResult = r
	if j.work.Err != nil {
		return
	}
	if largebuf.Is(r.Reply) {
		j.encodedReply = rrdb.AppendCommandReply(largebuf.Make(len(r.Reply)+session.ResultFraming), &j.env, r.Reply, nil)
	}
	if size := j.work.Size() + r.Records; j.writer.Shard.isLarge(size) {
		j.encode(size, func(b *engine.BatchBuilder) {
			j.work.Flush(b)
			j.task.AppendRecords(b)
		})
	}
}

// addTask is addCommand for a task. uncommitted says that it has seen a mutation in flight.
func (w *Writer) addTask(q *Queued, work *redis.Work, r TaskResult, uncommitted bool, e *encodedRecords, result []byte) {
	if r.NoRoom {
		if r.Reply != nil {
			w.Shard.Replies.Fail(&q.Call, proto.ErrCapacityExceeded)
		}
		q.endTask(proto.ErrBusy)
		return
	}
	// It may have seen an expiry, which no client may learn of before an overdue write is visible.
	uncommitted = uncommitted || w.isOverdue(work.Now())
	idle := work.Idle() && r.Records == 0 && !r.Mutates
	if idle && r.Reply == nil {
		if r.Access != nil {
			w.Replica.TrackReads(r.Access)
		}
		w.endAfterFlight(q, uncommitted)
		return
	}
	answer, id := rrdb.NoReply(), &q.ID
	if r.Reply != nil {
		answer = rrdb.CommandReply(r.Reply)
		if result != nil {
			answer.Prepare(result)
		}
		if !r.Reserved && !w.Shard.Replies.Reserve(&q.Call, len(r.Reply)) {
			q.endTask(proto.ErrBusy)
			return
		}
	}
	if r.Lookups != nil {
		w.Shard.Keyspace.Add(r.Lookups)
	}
	// The reply to a write with a predecessor must wait for that, like one that has seen a write.
	local := idle && (id.IsZero() || len(r.Events) == 0 && !w.Receipts.NeedsMutation(userOf(&q.Call), id))
	if escaping := answer; local && (w.Empty() || !uncommitted && id.After == 0) && w.Replica.Tell(&q.Call, &escaping, r.Request, r.Events...) {
		w.noteLocalReceipt(q, &answer)
		q.endTask(proto.ErrOK)
		return
	}
	if at := work.NextDue(); at != 0 {
		w.Replica.Due(at)
	}
	if r.Recovery {
		w.Replica.Propose()
		defer w.Replica.Propose()
	}
	m, env := w.beginWrite(work.Size() + r.Records + len(r.Reply))
	m.Recovery = r.Recovery
	work.Env = env
	off := m.Builder.Len()
	if e != nil {
		e.moveTo(m)
	} else {
		work.Flush(&m.Builder)
		q.task.AppendRecords(&m.Builder)
	}
	m.Timestamp = max(m.Timestamp, r.After+1)
	w.lastTimestamp = max(w.lastTimestamp, m.Timestamp)
	if w.followsRejection { // addOp would let a task without an ID pass
		m.Builder.Reset()
		w.Shard.Replies.Fail(&q.Call, proto.ErrBusy)
		q.endTask(proto.ErrBusy)
		return
	}
	if op := w.addOp(m, &q.Call, id, off, answer, nil); op != nil {
		w.addDependencies(m, q, work.LiveUntil())
		op.Events, op.Access = r.Events, r.Access
		if r.Request != nil {
			op.Waiter = r.Request.Waiter
			m.keepExcerpt(op, r.Request)
			w.endWatchesOfRecords(m, op) // its commands have run elsewhere
		}
	}
	m.tasks, q.task = append(m.tasks, q.task), nil
}

// endAfterFlight ends a task that has only read, without a mutation of its own.
func (w *Writer) endAfterFlight(q *Queued, uncommitted bool) {
	m := w.Current
	if m == nil || len(m.Ops) == 0 {
		m = w.Newest()
	}
	if m == nil || !uncommitted {
		q.endTask(proto.ErrOK)
		return
	}
	m.tasks, q.task = append(m.tasks, q.task), nil
}
