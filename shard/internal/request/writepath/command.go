package writepath

import (
	"bytes"
	"time"

	"pegasus/engine"
	"pegasus/engine/receipt"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
)

// A Redis command may read any number of records, and their keys may depend on other records. It is
// first evaluated on the loop, against memory and with a budget. If that fails it is evaluated in a
// lane, while nothing is in flight and the partition's later writes wait in the queue, so that the
// store does not change.

const (
	// commandBudget limits one command on the loop, in the microsecond units of keystore.Stored.
	commandBudget = 3000
	// maxVisitedRecords limits the records that a write command may visit, because later writes
	// wait.
	maxVisitedRecords = keystore.MaxRecords
	// maxTrackedRecords is the number of records above which a command's writes are not indexed in
	// the overlay, which would hold the loop. Later commands wait for their commit instead.
	maxTrackedRecords = 2000
)

// Keys implements keystore.Flight.
func (w *Window) Keys() *keystore.KeyIndex {
	if w.overlay == nil {
		return nil
	}
	return w.overlay.keys()
}

// prefetchCommand adds the records that a command certainly needs to the batch, and returns the
// index of the first.
func (w *Writer) prefetchCommand(q *Queued, gets *engine.GetBatch) int {
	at := gets.Len()
	w.Shard.lastKey = redis.Reads(w.Queue.Args(q), w.Shard.lastKey, &w.Shard.work, func(key []byte) { gets.Add(key) })
	q.prefetchEnd = gets.Len()
	return at
}

// evaluateCommand runs a REDIS_WRITE on the loop. done is false if it must be evaluated in a lane,
// or if a read failed with err.
func (w *Writer) evaluateCommand(q *Queued, gets *engine.GetBatch, at int) (err error, done bool) {
	var req proto.RedisRequest
	if req.DecodeArgs(w.Queue.Args(q)) != nil {
		w.Shard.Replies.Silence(&q.Call.Dest)
		return nil, true
	}
	work := w.workOnLoop()
	work.Looked, work.From, work.To = gets, at, q.prefetchEnd
	work.Evaluate(&req)
	if w.Shard.isLarge(work.Size()) {
		work.LeaveLoop()
	}
	if err, done = w.endOnLoop(q, work); done {
		w.addCommand(q, work, &req, nil, nil)
	}
	return err, done
}

// workOnLoop prepares the loop's Work for an evaluation.
func (w *Writer) workOnLoop() *redis.Work {
	work := &w.Shard.work
	work.Env, work.Store, work.Flight = w.Replica.FreshEnv(), w.Replica.Cached(w.Replica.Store()), &w.Window
	work.Tier, work.Budget = engine.TierCache, commandBudget
	if w.Flow.Restricted() {
		work.Budget = int(fairshare.RestrictedStep / time.Microsecond)
	}
	return work
}

// endOnLoop reports whether that evaluation has a result, and creates its job if it was blocked.
func (w *Writer) endOnLoop(q *Queued, work *redis.Work) (err error, done bool) {
	w.Shard.spentMicros += work.Spent
	if work.Blocked {
		q.job = &evaluationJob{writer: w, isHeavy: work.Long, code: q.Code}
		q.job.work.Repeat(work)
		return nil, false
	}
	return work.Err, work.Err == nil
}

// addCommand appends the results of an evaluation to the mutation of this turn. e and result are
// its records and its reply, if a lane has encoded them.
func (w *Writer) addCommand(q *Queued, work *redis.Work, req *proto.RedisRequest, e *encodedRecords, result []byte) {
	if size := work.Size(); size > w.Shard.MaxMutation && !w.Replica.Fits(size) {
		work.Refuse(redis.TooLarge)
		e, result = nil, nil
	}
	if !w.Shard.Replies.Reserve(&q.Call, len(work.Out.B)) {
		return // the evaluation has had no effect yet
	}
	w.Shard.Keyspace.Add(work.Lookups())
	if at := work.NextDue(); at != 0 {
		w.Replica.Due(at)
	}
	if skipped := work.Skipped(); skipped != nil {
		w.Replica.Skipped(skipped)
	}
	answer, events := rrdb.CommandReply(takeReply(work)), work.TakeEvents()
	if result != nil {
		answer.Prepare(result)
	}
	access := work.TakeAccess()
	// Published messages are an effect too, which only a replicated receipt keeps from recurring.
	local := work.Idle() && (q.ID.IsZero() || len(events) == 0 && !w.Receipts.NeedsMutation(userOf(&q.Call), &q.ID))
	if local && w.Empty() {
		if escaping := answer; w.Replica.Tell(&q.Call, &escaping, nil, events...) {
			if access != nil {
				w.Replica.TrackReads(access)
			}
			w.noteLocalReceipt(q, &answer)
			return
		}
	}
	m, env := w.beginWrite(work.Size() + answer.ValueLen())
	work.Env = env
	off := m.Builder.Len()
	if e != nil {
		work.EndWatches()
		e.moveTo(m)
	} else {
		if size := work.Size(); size > w.Shard.MaxMutation {
			m.Builder.Grow(size + min(answer.ValueLen(), receipt.MaxReply) + receiptOverhead)
		}
		work.Flush(&m.Builder)
	}
	id := &q.ID
	if local && !w.followsRejection { // addOp decides about such a write by its ID
		id = &noID
		w.noteLocalReceipt(q, &answer)
	}
	if op := w.addOp(m, &q.Call, id, off, answer, nil); op != nil {
		op.Events, op.Waiter, op.Access = events, req.Waiter, access
		op.keepsWatches = !work.Modifies()
		m.keepExcerpt(op, req)
		w.addDependencies(m, q, work.LiveUntil())
		w.supersede(m, op)
	}
}

// internedReplies interns the most frequent replies, so that they need no allocation.
var internedReplies = map[string][]byte{}

func init() {
	for _, r := range []string{"+OK\r\n", ":0\r\n", ":1\r\n", ":2\r\n", "$-1\r\n", "_\r\n"} {
		internedReplies[r] = []byte(r)
	}
}

func takeReply(work *redis.Work) []byte {
	b := work.Out.B
	if largebuf.Is(b) {
		work.Out.B = nil
		return b
	}
	if r, ok := internedReplies[string(b)]; ok {
		return r
	}
	return bytes.Clone(b)
}

// evaluationJob evaluates the write at the head of a queue in a lane. It starts only when nothing
// is in flight, and later writes wait, so the records that it reads do not change.
type evaluationJob struct {
	writer      *Writer
	isHeavy     bool // It is known to take long, so a script gets no trial.
	code        proto.Code
	args        []byte
	request     proto.RedisRequest  // request is that of a REDIS_WRITE.
	duplicate   duplicateEvaluation // duplicate is the evaluation of a DUPLICATE.
	native      redis.NativeWrite   // native is the evaluation of a native write.
	copies      keystore.RawCopies
	env         rrdb.Env
	work        redis.Work
	reign       int   // The result is discarded if Replica.Reign has changed from this value.
	isEvaluated bool  // The lane has finished, and finishJob may take the result.
	wasShed     bool  // The lane has shed it, so Refuse leaves the write in its queue.
	deadline    int64 // deadline is the write's session.Dest.Until.

	store engine.Store
	// dependencies assumes that the write's keys expire right after the evaluation's time.
	// latestReadTime is the latest time, in Unix milliseconds, by which a read has judged the
	// expiry of those keys since then, or 0.
	dependencies   []expiryDependency
	latestReadTime int64

	task       Task
	taskResult TaskResult

	isPlain      bool // It is a large native write that needs no Redis keys.
	hasID        bool // Its write has an ID, and so a receipt.
	encoded      encodedRecords
	encodedReply []byte // encodedReply is the encoded result for a large reply, or nil.
}

// evaluateOffLoop starts the job of the head of the queue, once no mutation is in flight.
func (w *Writer) evaluateOffLoop() {
	w.Queue.discardReads() // the mutations in flight will invalidate earlier reads
	if !w.Empty() {
		w.Queue.awaitsEmptyWindow = true
		return
	}
	q := w.Queue.At(0)
	j := q.job
	j.args, j.copies = w.Queue.stableArgs(q), w.copies
	if j.code == proto.CodeRedisWrite {
		_ = j.request.DecodeArgs(j.args) // evaluateCommand has decoded them
	}
	j.env, j.reign = *w.Replica.FreshEnv(), w.Replica.Reign()
	j.duplicate.maxRecordTimestamp, j.deadline = w.maxRecordTimestamp, q.Call.Until
	j.store, j.dependencies = w.Replica.Store(), w.appendDependencies(nil, q, j.env.Now()+1)
	j.work.Env, j.work.Store = &j.env, j.store
	j.work.Tier, j.work.MaxRecords = engine.TierAll, maxVisitedRecords
	j.hasID = !q.ID.IsZero()
	if j.code != proto.CodeDuplicate {
		j.encoded.timestamp = w.Stamp()
	}
	w.Queue.Reading, w.mayHoldReads = true, true
	w.Shard.ColdReads++
	w.Shard.Lane(j)
}

// finishJob takes the results of the head of the queue, if a lane has evaluated it. It reports
// whether the evaluation of the queue ends for this turn.
func (w *Writer) finishJob() (stop bool) {
	q := w.Queue.At(0)
	j := q.job
	if j == nil || !j.isEvaluated {
		return false
	}
	q.job = nil
	if j.reign != w.Replica.Reign() {
		return false // another primary may have written meanwhile
	}
	if err := j.work.Err; err != nil {
		w.FailQueue(ReadFailure(err))
		w.Replica.StoreFailed(err)
		return true
	}
	if j.code != proto.CodeDuplicate && w.expiryWasObserved(j) {
		q.holdsReads = true
		return false // it is evaluated again
	}
	e := w.usableRecords(j)
	if j.isPlain && e == nil {
		return false // it is encoded again
	}
	large := (j.work.Writes() > maxTrackedRecords || e != nil && e.builder.Count() > maxTrackedRecords) && w.Empty()
	if large && w.Tracked() {
		w.Untrack()
	}
	switch {
	case j.task != nil:
		w.addTask(q, &j.work, j.taskResult, false, e, j.encodedReply)
	case j.code == proto.CodeRedisWrite:
		w.addCommand(q, &j.work, &j.request, e, j.encodedReply)
	case j.code == proto.CodeDuplicate:
		w.addDuplicate(q, &j.work, &j.duplicate)
	case j.isPlain:
		w.addPlain(q, j)
	default:
		if e != nil {
			w.copies = j.copies
		}
		w.addNative(q, &j.work, &j.native, e)
	}
	w.Queue.Drop(1)
	w.Queue.awaitsEmptyWindow = large && !w.Empty()
	return w.Queue.awaitsEmptyWindow || w.Queue.Len() == 0
}

// Flow implements readlane.Owned.
func (j *evaluationJob) Flow() *fairshare.Flow { return j.writer.Flow }

// Heavy implements readlane.Heavy.
func (j *evaluationJob) Heavy() bool { return j.isHeavy }

// Hold and the following methods implement readlane.Job.
func (j *evaluationJob) Hold() { j.writer.Replica.Hold() }

// Release ends what Hold began.
func (j *evaluationJob) Release() { j.writer.Replica.Release() }

// Run evaluates in the lane.
func (j *evaluationJob) Run(limit time.Duration) bool {
	isLarge := j.writer.Shard.isLarge
	switch {
	case j.task != nil:
		j.runTask()
	case j.code == proto.CodeRedisWrite:
		j.work.Trial = limit > 0 && !j.isHeavy
		j.work.Evaluate(&j.request)
		if j.work.Trial && j.work.Blocked {
			j.isHeavy = true
			j.work.Repeat(&j.work)
			return false
		}
		j.encodeLargeReply()
		if j.work.Err == nil && isLarge(j.work.Size()) {
			j.encode(j.work.Size()+min(len(j.work.Out.B), receipt.MaxReply), j.work.Flush)
		}
	case j.code == proto.CodeDuplicate:
		j.duplicate.evaluate(&j.work, j.args)
	case j.isPlain:
		j.evaluatePlain()
	default:
		j.native.Evaluate(&j.work, j.code, j.args, &j.copies)
		if size := j.native.Size(&j.work); j.work.Err == nil && isLarge(size) {
			j.encode(size+j.work.Size(), func(b *engine.BatchBuilder) { j.native.Flush(&j.work, b, &j.copies) })
		}
	}
	return true
}

// Finish resumes the queue.
func (j *evaluationJob) Finish() (bytes int) {
	j.isEvaluated = true
	j.writer.Queue.Reading = false
	j.writer.Replica.Pending()
	return 0
}

// Bytes and the following methods implement readlane.Sheddable. The queue has reserved the memory
// of the write, and also counts it if it is shed.
func (j *evaluationJob) Bytes() int { return 0 }

// Continues is true, because the write has waited in its partition's queue.
func (j *evaluationJob) Continues() bool { return true }

// Obsolete reports whether the write has expired.
func (j *evaluationJob) Obsolete(now int64) (fairshare.Reason, bool) {
	return fairshare.Expired, j.deadline != 0 && now > j.deadline
}

// CountShed returns the write to its queue, which sheds it in order with the later writes.
func (j *evaluationJob) CountShed(fairshare.Reason) { j.wasShed = true }

// Refuse fails the queue, unless only its head has expired.
func (j *evaluationJob) Refuse(code proto.ErrCode) {
	w := j.writer
	w.Queue.Reading = false
	if !j.wasShed {
		w.FailQueue(code)
		return
	}
	w.Queue.noteDeadline(j.deadline)
	w.Replica.Pending()
}

// Drop has nothing to release.
func (j *evaluationJob) Drop() {}

// yield suspends the queue until its table has time on the loop again.
func (w *Writer) yield(served bool) {
	w.Queue.Reading = true
	w.Replica.Hold()
	w.Shard.Yield(w, served)
}

// Resume ends the suspension of the queue.
func (w *Writer) Resume() {
	w.Queue.Reading = false
	w.Replica.Pending()
	w.Replica.Release()
}
