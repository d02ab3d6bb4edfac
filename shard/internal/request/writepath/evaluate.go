package writepath

import (
	"errors"
	"time"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/engine/rrdb"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// maxPrefetch bounds the records that one store call fetches for atomic operations: each may be as
// large as a write.
const maxPrefetch = 256

// ReadFailure returns the error code for a client whose record the store could not read.
func ReadFailure(err error) proto.ErrCode {
	if errors.Is(err, rocks.ErrBatchTooLarge) {
		return proto.ErrCapacityExceeded
	}
	return proto.ErrLocalAppFailure
}

// Evaluate evaluates queued writes in order until one of them needs a record that is not in memory.
func (w *Writer) Evaluate() {
	w.shedExpired()
	if w.Queue.Reading || w.Queue.Len() == 0 || w.Queue.awaitsEmptyWindow && !w.Empty() {
		return
	}
	w.Queue.awaitsEmptyWindow = false
	if ready, refusal := w.Replica.Evaluable(); !ready {
		if refusal != proto.ErrOK {
			w.FailQueue(refusal)
		}
		return
	}
	if w.finishJob() || w.isSaturated() {
		return
	}
	if w.needsFence && !w.Fence() {
		w.Queue.awaitsEmptyWindow = true
		return
	}
	credit := w.Flow.Credit()
	if credit <= 0 {
		w.yield(false)
		return
	}
	gets := &w.Shard.gets
	w.Shard.spentMicros = 0
	for at := 0; at < w.Queue.Len(); {
		slots := w.prefetchFrom(at, gets)
		for k, slot := range slots {
			if time.Duration(w.Shard.spentMicros)*time.Microsecond > credit {
				w.Queue.Drop(at + k)
				w.Queue.discardReads()
				w.yield(true)
				return
			}
			if w.isSaturated() {
				w.Queue.Drop(at + k)
				w.Queue.discardReads()
				return
			}
			q := w.Queue.At(at + k)
			if slot != slotPlain || w.duplicatesRedisKeys(q.Code) || w.meetsRedisKeys(q.Code) {
				w.Track()
			}
			err, done := w.evaluateQueued(q, gets, slot)
			if done {
				continue
			}
			// Evaluated writes leave the queue first: the rest may be rejected at once.
			w.Queue.Drop(at + k)
			if err == nil && w.Queue.At(0).job != nil {
				w.evaluateOffLoop()
			} else if err == nil {
				w.readForQueue(slots[k:])
			} else {
				w.FailQueue(ReadFailure(err))
				w.Replica.StoreFailed(err)
			}
			return
		}
		at += len(slots)
	}
	w.Queue.Drop(w.Queue.Len())
	gets.Trim()
}

// prefetchFrom looks up in memory the records that the queued writes read, from entry at on. It
// returns the result of prefetch for each write.
func (w *Writer) prefetchFrom(at int, gets *engine.GetBatch) []int {
	gets.Reset()
	slots, limit := w.Shard.prefetchSlots[:0], maxPrefetch
	if w.Flow.Restricted() { // few of its writes fit into a turn
		limit /= 16
	}
	bulk := false
	for i := at; i < w.Queue.Len() && len(slots) < limit; i++ {
		q := w.Queue.At(i)
		bulk = bulk || rrdb.HasSeveral(q.Code)
		slots = append(slots, w.prefetch(q, gets))
	}
	w.Shard.prefetchSlots, w.Shard.lastKey = slots, nil
	switch {
	case gets.Len() == 0:
	case bulk: // the records of loads and other clusters would only displace rows
		w.Replica.Store().MultiGet(gets, engine.TierCache)
	default:
		w.Replica.Cached(w.Replica.Store()).MultiGet(gets, engine.TierCache)
	}
	return slots
}

const (
	slotMalformed   = -1 // the arguments do not decode
	slotNoKey       = -4 // the request is invalid whatever the record holds
	slotAlreadyRead = -2 // the lane has read the record already
	slotPlain       = -3 // needs no record
)

// atomicKey returns the raw key of the record that q reads, valid until the next call on this loop.
func (w *Writer) atomicKey(q *Queued) ([]byte, error) {
	key, err := rrdb.AtomicKey(w.Shard.key[:0], q.Code, w.Queue.Args(q))
	if err == nil {
		w.Shard.key = key[:0]
	}
	return key, err
}

// prefetch adds the record that q reads to the batch and returns its index there, or one of the
// slot constants.
func (w *Writer) prefetch(q *Queued, gets *engine.GetBatch) int {
	switch {
	case q.task != nil:
		return slotNoKey
	case !q.Code.IsAtomic() && !rrdb.HasSeveral(q.Code), w.duplicatesRedisKeys(q.Code):
		return slotPlain
	case q.WasRead:
		return slotAlreadyRead
	case q.Code == proto.CodeRedisWrite:
		return w.prefetchCommand(q, gets)
	case rrdb.HasSeveral(q.Code):
		at := gets.Len()
		for r := rrdb.ReadSeveral(q.Code, w.Queue.Args(q)); r.Next(); {
			gets.Add(r.Record().Key)
		}
		return at
	}
	key, err := w.atomicKey(q)
	if err != nil {
		return slotMalformed
	}
	if len(key) == 0 {
		return slotNoKey
	}
	return gets.Add(key)
}

func needsStorage(gets *engine.GetBatch, at int) bool { return gets.Outcome(at) == engine.WouldBlock }

// evaluateQueued runs one queued write. done is false if its record must first be read from
// storage, or if the read failed with err.
func (w *Writer) evaluateQueued(q *Queued, gets *engine.GetBatch, at int) (err error, done bool) {
	if !w.checkQueuedReceipt(q) {
		q.endTask(proto.ErrTryAgain)
		return nil, true
	}
	if q.job != nil {
		return nil, false
	}
	if q.task != nil {
		return w.evaluateTask(q)
	}
	if w.duplicatesRedisKeys(q.Code) {
		return w.evaluateDuplicate(q)
	}
	if w.meetsRedisKeys(q.Code) {
		return w.evaluateNative(q, gets, at)
	}
	args := w.Queue.Args(q)
	if w.Shard.isLarge(len(args)) && q.Code != proto.CodeRedisWrite && !rrdb.HasSeveral(q.Code) {
		q.job = &evaluationJob{writer: w, isHeavy: true, isPlain: true, code: q.Code}
		return nil, false
	}
	switch at {
	case slotPlain:
		w.encodePlain(&q.Call, q.Code, &q.ID, args)
		return nil, true
	case slotMalformed:
		w.Shard.Replies.Silence(&q.Call.Dest)
		return nil, true
	case slotNoKey:
		w.evaluateAtomic(q, args, engine.NotFound, nil)
		return nil, true
	}
	if q.Code == proto.CodeRedisWrite {
		return w.evaluateCommand(q, gets, at)
	}
	if rrdb.HasSeveral(q.Code) {
		if err, done = w.resolveTimetags(q, gets, at); !done {
			return err, false
		}
		if q.Code == proto.CodeBulkLoad {
			w.load(&q.Call, &q.ID, args, w.Shard.timetags)
		} else {
			w.merge(&q.Call, args, w.Shard.timetags)
		}
		return nil, true
	}
	key, err := w.atomicKey(q)
	invariant.Assertf(err == nil, "a key that was decoded before no longer decodes: %v", err)
	if outcome, value, ok := w.Look(key); ok {
		w.evaluateAtomic(q, args, outcome, value)
		return nil, true
	}
	outcome, value, err := q.Outcome, q.Value, q.Err
	if at >= 0 {
		outcome, value, err = gets.Outcome(at), gets.Value(at), gets.Err(at)
	}
	switch outcome {
	case engine.WouldBlock:
		return nil, false
	case engine.Failed:
		return err, false
	default:
		w.evaluateAtomic(q, args, outcome, value)
		return nil, true
	}
}
