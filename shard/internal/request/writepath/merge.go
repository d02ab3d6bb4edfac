package writepath

import (
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/session"
)

// Merge accepts a DUPLICATE: writes of another cluster, with the timestamp of the earliest. Writes
// that are newer than all stored records need no comparison, unless they may meet Redis keys.
func (w *Writer) Merge(c *session.Call, args []byte, earliest int64) {
	if w.Queue.Len() == 0 && !w.Queue.paused && earliest > w.maxRecordTimestamp && !w.duplicatesRedisKeys(proto.CodeDuplicate) {
		w.merge(c, args, nil)
		return
	}
	w.enqueue(c, proto.CodeDuplicate, &noID, args)
}

// merge appends the winning writes of a DUPLICATE to the mutation of this turn. The mutation's
// timestamp becomes later than all of them, and so do the timestamps of subsequent local writes,
// also under the next primary.
func (w *Writer) merge(c *session.Call, args []byte, stored []uint64) {
	w.mergeInto(w.mutationWithRoom(len(args)), c, args, stored)
}

func (w *Writer) mergeInto(m *Mutation, c *session.Call, args []byte, stored []uint64) {
	off := m.Builder.Len()
	reply, latest, err := rrdb.Merge(&m.Builder, w.Replica.FreshEnv(), args, stored)
	w.maxRecordTimestamp = max(w.maxRecordTimestamp, latest)
	w.maxNonLoadTimestamp = w.maxRecordTimestamp
	m.Timestamp = max(m.Timestamp, latest+1)
	w.lastTimestamp = max(w.lastTimestamp, m.Timestamp)
	w.addOp(m, c, &noID, off, reply, err)
}

// resolveTimetags finds the stored timetags of the records of a queued multi-record write. Their
// keys are in gets from slot at on, unless the lane has read them. done is false if some must be
// read from storage, or if a read failed with err.
func (w *Writer) resolveTimetags(q *Queued, gets *engine.GetBatch, at int) (err error, done bool) {
	s, env := w.Shard, w.Replica.FreshEnv()
	s.timetags = s.timetags[:0]
	if q.WasRead && q.Err != nil {
		return q.Err, false
	}
	r := rrdb.ReadSeveral(q.Code, w.Queue.Args(q))
	for i := 0; r.Next(); i++ {
		outcome, value, ok := w.Look(r.Record().Key)
		switch {
		case ok:
		case q.WasRead:
			s.timetags = append(s.timetags, q.Timetags[i])
			continue
		default:
			outcome, value, err = gets.Outcome(at+i), gets.Value(at+i), gets.Err(at+i)
		}
		switch outcome {
		case engine.WouldBlock:
			return nil, false
		case engine.Failed:
			return err, false
		}
		s.timetags = append(s.timetags, env.StoredTimetag(outcome, value))
	}
	return nil, true
}

// duplicatesRedisKeys reports whether a write is a DUPLICATE that may conflict with Redis keys. It
// is then evaluated like a Redis command.
func (w *Writer) duplicatesRedisKeys(code proto.Code) bool {
	return code == proto.CodeDuplicate && w.Replica.FreshEnv().RedisHeads
}

// duplicateEvaluation is the evaluation of such a DUPLICATE; see keystore.Tx.Receive.
type duplicateEvaluation struct {
	maxRecordTimestamp int64
	storedTimetags     []uint64
	ready              bool
}

func (r *duplicateEvaluation) evaluate(work *redis.Work, args []byte) {
	r.storedTimetags, r.ready = work.Receive(args, r.maxRecordTimestamp)
}

// evaluateDuplicate is evaluateCommand for a DUPLICATE.
func (w *Writer) evaluateDuplicate(q *Queued) (err error, done bool) {
	work, r := w.workOnLoop(), duplicateEvaluation{maxRecordTimestamp: w.maxRecordTimestamp}
	work.Looked, work.From, work.To = nil, 0, 0
	r.evaluate(work, w.Queue.Args(q))
	if err, done = w.endOnLoop(q, work); done {
		w.addDuplicate(q, work, &r)
	}
	return err, done
}

// addDuplicate is addCommand for a DUPLICATE.
func (w *Writer) addDuplicate(q *Queued, work *redis.Work, r *duplicateEvaluation) {
	args := w.Queue.Args(q)
	m := w.mutationWithRoom(len(args) + work.Size())
	if !work.Idle() {
		_, work.Env = w.beginWrite(0)
		off := m.Builder.Len()
		work.Flush(&m.Builder)
		noClient := session.Call{Dest: session.Dest{Shard: q.Call.Dest.Shard, At: q.Call.Dest.At}, To: proto.ReplyTo{Code: proto.CodeRedisWrite}}
		w.addOp(m, &noClient, &noID, off, rrdb.CommandReply(nil), nil)
	}
	if at := work.NextDue(); at != 0 {
		w.Replica.Due(at)
	}
	if !r.ready {
		w.Shard.Replies.Fail(&q.Call, proto.ErrBusy)
		return
	}
	w.mergeInto(m, &q.Call, args, r.storedTimetags)
}
