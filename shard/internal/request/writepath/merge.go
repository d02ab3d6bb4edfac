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
	if w.Queue.Len() == 0 && !w.Queue.paused && earliest > w.newest && !w.receivesKeys(proto.CodeDuplicate) {
		w.merge(c, args, nil)
		return
	}
	w.enqueue(c, proto.CodeDuplicate, &noID, args)
}

// merge appends the winning writes of a DUPLICATE to the mutation of this turn. The mutation's
// timestamp becomes later than all of them, and so do the timestamps of subsequent local writes,
// also under the next primary.
func (w *Writer) merge(c *session.Call, args []byte, stored []uint64) {
	w.mergeInto(w.mutation(len(args)), c, args, stored)
}

func (w *Writer) mergeInto(m *Mutation, c *session.Call, args []byte, stored []uint64) {
	off := m.Builder.Len()
	reply, latest, err := rrdb.Merge(&m.Builder, w.Replica.FreshEnv(), args, stored)
	w.newest = max(w.newest, latest)
	w.others = w.newest
	m.Timestamp = max(m.Timestamp, latest+1)
	w.last = max(w.last, m.Timestamp)
	w.add(m, c, &noID, off, reply, err)
}

// resolveTimetags finds the stored timetags of the records of a queued multi-record write. Their
// keys are in gets from slot at on, unless the lane has read them. done is false if some must be
// read from storage, or if a read failed with err.
func (w *Writer) resolveTimetags(q *Queued, gets *engine.GetBatch, at int) (err error, done bool) {
	s, env := w.Shard, w.Replica.FreshEnv()
	s.timetags = s.timetags[:0]
	if q.Resolved && q.Err != nil {
		return q.Err, false
	}
	r := rrdb.ReadSeveral(q.Code, w.Queue.Args(q))
	for i := 0; r.Next(); i++ {
		outcome, value, ok := w.Look(r.Record().Key)
		switch {
		case ok:
		case q.Resolved:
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

// receivesKeys reports whether a write is a DUPLICATE that may conflict with Redis keys. It is then
// evaluated like a Redis command.
func (w *Writer) receivesKeys(code proto.Code) bool {
	return code == proto.CodeDuplicate && w.Replica.FreshEnv().RedisHeads
}

// reception is the evaluation of such a DUPLICATE; see keystore.Tx.Receive.
type reception struct {
	newest int64
	stored []uint64
	ready  bool
}

func (r *reception) evaluate(work *redis.Work, args []byte) {
	r.stored, r.ready = work.Receive(args, r.newest)
}

// evaluateReception is evaluateCommand for a DUPLICATE.
func (w *Writer) evaluateReception(q *Queued) (err error, done bool) {
	work, r := w.workOnLoop(), reception{newest: w.newest}
	work.Looked, work.From, work.To = nil, 0, 0
	r.evaluate(work, w.Queue.Args(q))
	if err, done = w.endOnLoop(q, work); done {
		w.addReception(q, work, &r)
	}
	return err, done
}

// addReception is addCommand for a DUPLICATE.
func (w *Writer) addReception(q *Queued, work *redis.Work, r *reception) {
	args := w.Queue.Args(q)
	m := w.mutation(len(args) + work.Size())
	if !work.Idle() {
		_, work.Env = w.begin(0)
		off := m.Builder.Len()
		work.Flush(&m.Builder)
		noClient := session.Call{Dest: session.Dest{Shard: q.Call.Dest.Shard, At: q.Call.Dest.At}, To: proto.ReplyTo{Code: proto.CodeRedisWrite}}
		w.add(m, &noClient, &noID, off, rrdb.CommandReply(nil), nil)
	}
	if at := work.NextDue(); at != 0 {
		w.Replica.Due(at)
	}
	if !r.ready {
		w.Shard.Replies.Fail(&q.Call, proto.ErrBusy)
		return
	}
	w.mergeInto(m, &q.Call, args, r.stored)
}
