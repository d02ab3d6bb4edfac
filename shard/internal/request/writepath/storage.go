package writepath

import (
	"time"

	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
)

// queueRead reads the records that the head of a queue waits for from storage.
type queueRead struct {
	writer *Writer
	store  engine.Store
	gets   engine.GetBatch
	keys   []queuedKey
	reign  int // the result is invalid if another primary has written meanwhile
}

// queuedKey identifies a key that a queued write waits for: the write, and for a DUPLICATE the
// record within it.
type queuedKey struct{ write, record int }

// readForQueue reads in the lane the records that the head of the queue needs and that are neither
// in memory nor in flight. slots holds the results of prefetch for the writes from the head on. New
// writes queue up behind, so the records cannot change before they are used. Records from an
// earlier read may be stale and are read again.
func (w *Writer) readForQueue(slots []int) {
	job := &queueRead{writer: w, store: w.Replica.Store(), reign: w.Replica.Reign()}
	w.Queue.discardReads()
	gets := &w.Shard.gets
	for j, slot := range slots {
		if slot < 0 && slot != slotAlreadyRead {
			continue
		}
		switch code := w.Queue.At(j).Code; {
		case code == proto.CodeRedisWrite: // it requests its own reads
			continue
		case rrdb.HasSeveral(code):
			job.addMissingRecords(j, slot, gets)
			continue
		}
		key, err := w.atomicKey(w.Queue.At(j))
		if err != nil || len(key) == 0 {
			continue
		}
		if _, _, inFlight := w.Look(key); inFlight {
			continue
		}
		if slot >= 0 && !needsStorage(gets, slot) {
			continue
		}
		job.gets.Add(key)
		job.keys = append(job.keys, queuedKey{write: j})
	}
	w.Queue.Reading = true
	w.Shard.ColdReads++
	w.Shard.Lane(job)
}

// addMissingRecords adds the records of a queued DUPLICATE that are neither in flight nor in
// memory. The others' timetags are kept: nothing else is written before the lane returns.
func (j *queueRead) addMissingRecords(write, slot int, gets *engine.GetBatch) {
	w := j.writer
	q, env := w.Queue.At(write), w.Replica.FreshEnv()
	r := rrdb.ReadSeveral(q.Code, w.Queue.Args(q))
	for i := 0; r.Next(); i++ {
		outcome, value, ok := w.Look(r.Record().Key)
		if !ok && slot >= 0 && !needsStorage(gets, slot+i) && gets.Outcome(slot+i) != engine.Failed {
			outcome, value, ok = gets.Outcome(slot+i), gets.Value(slot+i), true
		}
		if ok {
			q.Timetags = append(q.Timetags, env.StoredTimetag(outcome, value))
			continue
		}
		q.Timetags = append(q.Timetags, 0)
		j.gets.Add(r.Record().Key)
		j.keys = append(j.keys, queuedKey{write, i})
	}
	q.WasRead = true
}

// Flow implements readlane.Owned.
func (j *queueRead) Flow() *fairshare.Flow { return j.writer.Flow }

// Hold and the following methods implement readlane.Job.
func (j *queueRead) Hold() { j.writer.Replica.Hold() }

// Release ends what Hold began.
func (j *queueRead) Release() { j.writer.Replica.Release() }

// Run reads in the lane.
func (j *queueRead) Run(time.Duration) bool {
	j.store.MultiGet(&j.gets, engine.TierAll)
	return true
}

// Finish resumes the queue.
func (j *queueRead) Finish() (bytes int) {
	w := j.writer
	w.Queue.Reading = false
	if w.Replica.Reign() != j.reign { // another primary may have written meanwhile
		w.Queue.discardReads()
		j.keys = nil
	}
	for k, at := range j.keys {
		if at.write >= w.Queue.Len() {
			break // the queue was rejected meanwhile
		}
		q := w.Queue.At(at.write)
		if rrdb.HasSeveral(q.Code) {
			if j.gets.Outcome(k) == engine.Failed {
				q.Err = j.gets.Err(k)
				continue
			}
			q.Timetags[at.record] = w.Replica.FreshEnv().StoredTimetag(j.gets.Outcome(k), j.gets.Value(k))
			continue
		}
		q.WasRead, q.Outcome = true, j.gets.Outcome(k)
		q.Value = largebuf.Keep(j.gets.Value(k))
		q.Err = j.gets.Err(k)
	}
	w.Replica.Pending()
	return 0
}

// Refuse fails the queue.
func (j *queueRead) Refuse(code proto.ErrCode) {
	j.writer.Queue.Reading = false
	j.writer.FailQueue(code)
}

// Drop has nothing to release.
func (j *queueRead) Drop() {}
