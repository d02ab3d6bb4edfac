package writepath

import (
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// The records of a large write are encoded in a lane, by its evaluationJob. Nothing is in flight
// meanwhile, and later writes wait. The records contain their timestamp, so that is reserved when
// the job starts. The mutation is stamped later, as if it had been held.

// largeWriteBytes is the size above which encoding and checksumming a write would hold the loop for
// more than about 2 ms.
const largeWriteBytes = 2 << 20

// isLarge reports whether a write of some size is encoded in a lane. It gets a mutation of its own.
func (s *Shard) isLarge(bytes int) bool { return bytes > max(largeWriteBytes, s.MaxMutation) }

// encodedRecords holds the records that a lane has encoded.
type encodedRecords struct {
	timestamp  int64 // timestamp is reserved for the records when the job starts.
	builder    engine.BatchBuilder
	digest     engine.Digest
	isComplete bool
}

// reservedTimestamp returns the timestamp that the job at the head of the queue has reserved, or 0.
func (w *Writer) reservedTimestamp() int64 {
	if w.Queue.Len() == 0 || w.Queue.At(0).job == nil {
		return 0
	}
	return w.Queue.At(0).job.encoded.timestamp
}

// encode runs in the lane. It lets fill append about size bytes of records.
func (j *evaluationJob) encode(size int, fill func(*engine.BatchBuilder)) {
	e := &j.encoded
	j.env.TimestampUS, j.env.Watches = e.timestamp, nil // the loop ends the watches
	e.builder.Grow(size + receiptHeadroom)
	fill(&e.builder)
	e.digest, e.isComplete = e.builder.Digest(j.hasID), true
}

// receiptHeadroom is kept free behind the records, so that ordinary receipts do not move them.
const receiptHeadroom = 256 << 10

// evaluatePlain runs a native write in the lane, in a partition without Redis collections.
func (j *evaluationJob) evaluatePlain() {
	n := &j.native
	if !j.code.IsAtomic() {
		j.encode(len(j.args), func(b *engine.BatchBuilder) { n.Reply, n.Malformed = rrdb.Encode(b, &j.env, j.code, j.args) })
		return
	}
	outcome, value := engine.NotFound, []byte(nil)
	if key, err := rrdb.AtomicKey(nil, j.code, j.args); err == nil && len(key) > 0 {
		var gets engine.GetBatch
		gets.Add(key)
		j.work.Store.MultiGet(&gets, engine.TierAll)
		if gets.Outcome(0) == engine.Failed {
			j.work.Err = gets.Err(0)
			return
		}
		outcome, value = gets.Outcome(0), gets.Value(0)
		j.work.RelyUntil(keystore.RecordLiveUntil(&j.env, value))
	}
	j.encode(len(j.args), func(b *engine.BatchBuilder) {
		n.Reply, n.Malformed = rrdb.Eval(b, &j.env, j.code, j.args, outcome, value)
	})
}

// usableRecords returns the records of a job, unless there are none, or a later timestamp has been
// used or promised since the reservation.
func (w *Writer) usableRecords(j *evaluationJob) *encodedRecords {
	if e := &j.encoded; e.isComplete && w.Empty() && w.lastTimestamp == e.timestamp && w.promisedTimestamp < e.timestamp {
		return e
	}
	return nil
}

// encodeLargeReply runs in the lane, and encodes the result for a large reply of a command.
func (j *evaluationJob) encodeLargeReply() {
	if text := j.work.Out.B; largebuf.Is(text) {
		j.encodedReply = rrdb.AppendCommandReply(largebuf.Make(len(text)+session.ResultFraming), &j.env, text, nil)
	}
}

// Answer sends the reply to a write of the mutation with a decree.
func Answer(replies *session.Replies, c *session.Call, r *rrdb.Reply, env *rrdb.Env, decree proto.Decree) {
	if result := r.Prepared(); result != nil {
		replies.Pass(c, result)
		return
	}
	buf, mark := replies.Begin(c)
	replies.End(c, r.Append(buf, env, decree), mark)
}

// moveTo gives the records to a new mutation.
func (e *encodedRecords) moveTo(m *Mutation) {
	if e.builder.Len() > 0 { // the pool must not get the buffer
		m.Builder, m.Earliest, m.digest = e.builder, e.timestamp, e.digest
	}
}

// addPlain appends the result of evaluatePlain to a new mutation.
func (w *Writer) addPlain(q *Queued, j *evaluationJob) {
	m, _ := w.beginWrite(0)
	j.encoded.moveTo(m)
	w.noteRawCopy(m)
	if w.addOp(m, &q.Call, &q.ID, 0, j.native.Reply, j.native.Malformed) != nil {
		w.addDependencies(m, q, j.work.LiveUntil())
	}
}
