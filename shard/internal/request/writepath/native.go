package writepath

import (
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/rrdb"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// In a partition with Redis collections a native write depends on the heads of its keys. It is then
// queued and evaluated like a Redis command.

// meetsRedisKeys reports whether a write is evaluated that way. Below cluster version 6 none is,
// because a merge there copies keys record by record into a table without Env.RawCopy.
func (w *Writer) meetsRedisKeys(code proto.Code) bool {
	env := w.Replica.FreshEnv()
	return env.RedisHeads && env.Version >= clusterversion.CheckedNativeWrites && !env.RawCopy &&
		code != proto.CodeRedisWrite && !rrdb.HasSeveral(code)
}

// evaluateNative is evaluateCommand for a native write.
func (w *Writer) evaluateNative(q *Queued, gets *engine.GetBatch, at int) (err error, done bool) {
	work, native := w.workOnLoop(), &w.Shard.native
	work.Looked, work.From, work.To = gets, 0, 0
	if at >= 0 {
		work.From, work.To = at, at+1
	}
	args := w.Queue.Args(q)
	if w.Shard.isLarge(len(args)) {
		q.job = &evaluationJob{writer: w, isHeavy: true, code: q.Code}
		return nil, false
	}
	native.Evaluate(work, q.Code, args, &w.copies)
	if err, done = w.endOnLoop(q, work); done {
		w.addNative(q, work, native, nil)
	}
	return err, done
}

// addNative is addCommand for a native write.
func (w *Writer) addNative(q *Queued, work *redis.Work, native *redis.NativeWrite, e *encodedRecords) {
	if at := work.NextDue(); at != 0 {
		w.Replica.Due(at)
	}
	m, env := w.beginWrite(native.Size(work) + native.Reply.ValueLen())
	work.Env = env
	off := m.Builder.Len()
	if e == nil {
		native.Flush(work, &m.Builder, &w.copies)
	} else {
		work.EndWatches()
		e.moveTo(m)
	}
	if w.addOp(m, &q.Call, &q.ID, off, native.Reply, native.Malformed) != nil {
		w.addDependencies(m, q, work.LiveUntil())
	}
}

// noteRawCopy follows a native write that was not checked, and may have stored the first head.
// The keys of a table with Env.RawCopy need no grace: they are complete when that is cleared.
func (w *Writer) noteRawCopy(m *Mutation) {
	if m.Builder.HasRedisKeys() && !w.Replica.FreshEnv().RawCopy {
		w.copies.NoteHead(m.Timestamp)
	}
}
