package writepath

import (
	"iter"

	"pegasus/engine/rrdb"
)

// A write that has found a key alive takes effect only with its commit. If the key's deadline
// passes before that, the write is overdue, and no client may see the expiry until the write is
// visible or rejected.
//
// The deadline of an evaluation in a lane is unknown until it ends. Reads go on meanwhile, and the
// evaluation is repeated if one of them may have seen the expiry. Reads then wait for it.

// Scoped is implemented by a Task that reads only certain hash keys.
type Scoped interface {
	// Hashes yields their hashes.
	Hashes() iter.Seq[uint64]
}

// Scope is one hash key, or all.
type Scope struct {
	Hash  uint64
	Known bool
}

func (s Scope) overlaps(o Scope) bool { return !s.Known || !o.Known || s.Hash == o.Hash }

// expiryDependency says that a write relies on keys that may expire at a time, in Unix
// milliseconds.
type expiryDependency struct {
	Scope
	liveUntil int64
}

const (
	// A write whose deadline is further away, in milliseconds, is not worth the hash of its key.
	nearDeadlineMillis = 10_000
	// maxScopes is the number of hash keys above which a task counts as reading all.
	maxScopes = 64
)

// earlierDeadline returns the earlier of two deadlines, of which 0 means never.
func earlierDeadline(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// addDependencies records the keystore.Tx.LiveUntil of a queued write that has become part of a
// mutation.
func (w *Writer) addDependencies(m *Mutation, q *Queued, until int64) {
	if until == 0 {
		return
	}
	m.liveUntil, w.liveUntil, w.mayHoldReads = earlierDeadline(m.liveUntil, until), earlierDeadline(w.liveUntil, until), true
	if until-w.Replica.FreshEnv().Now() > nearDeadlineMillis {
		m.dependencies = append(m.dependencies, expiryDependency{liveUntil: until})
	} else {
		m.dependencies = w.appendDependencies(m.dependencies, q, until)
	}
}

func (w *Writer) appendDependencies(list []expiryDependency, q *Queued, until int64) []expiryDependency {
	if q.task == nil {
		hash, known := rrdb.RequestHash(q.Code, w.Queue.Args(q))
		return append(list, expiryDependency{Scope{hash, known}, until})
	}
	if t, ok := q.task.(Scoped); ok {
		return appendScopes(list, t, until)
	}
	return append(list, expiryDependency{liveUntil: until})
}

func appendScopes(list []expiryDependency, t Scoped, until int64) []expiryDependency {
	before := len(list)
	for hash := range t.Hashes() {
		if len(list)-before == maxScopes {
			return append(list[:before], expiryDependency{liveUntil: until})
		}
		list = append(list, expiryDependency{Scope{hash, true}, until})
	}
	return list
}

// updateLiveUntil follows the removal of a mutation from the window.
func (w *Window) updateLiveUntil(removed *Mutation) {
	if removed.liveUntil == 0 || removed.liveUntil != w.liveUntil {
		return
	}
	w.liveUntil = 0
	if w.Current != nil {
		w.liveUntil = w.Current.liveUntil
	}
	for _, m := range w.proposed {
		w.liveUntil = earlierDeadline(w.liveUntil, m.liveUntil)
	}
}

// LiveUntil returns the time, in Unix milliseconds, from which a mutation in flight is overdue, or
// 0.
func (w *Window) LiveUntil() int64 { return w.liveUntil }

func (w *Window) isOverdue(now int64) bool { return w.liveUntil != 0 && w.liveUntil <= now }

// MayHoldReads is a coarser MayLimitReads for the path of every read.
func (w *Writer) MayHoldReads() bool { return w.mayHoldReads }

// MayLimitReads is false if no read need wait for ReadLimit or Fence.
func (w *Writer) MayLimitReads(now int64) bool {
	w.mayHoldReads = w.needsFence || w.liveUntil != 0 || w.evaluatesOffLoop()
	return w.needsFence || w.isOverdue(now) || w.evaluatesOffLoop()
}

func (w *Writer) evaluatesOffLoop() bool { return w.Queue.Len() > 0 && w.Queue.At(0).job != nil }

// ReadLimit returns the latest time up to now, in Unix milliseconds, by which a read may judge
// expiry. The caller must not use a later one.
func (w *Writer) ReadLimit(read Scope, now int64) int64 {
	limit := now
	lower := func(list []expiryDependency) {
		for _, r := range list {
			if r.liveUntil <= limit && r.overlaps(read) {
				limit = r.liveUntil - 1
			}
		}
	}
	if w.isOverdue(now) {
		for _, m := range w.proposed {
			if m.liveUntil != 0 && m.liveUntil <= limit {
				lower(m.dependencies)
			}
		}
		if w.Current != nil {
			lower(w.Current.dependencies)
		}
	}
	if w.evaluatesOffLoop() {
		q, before := w.Queue.At(0), limit
		lower(q.job.dependencies)
		if !q.holdsReads && limit < before {
			q.job.latestReadTime, limit = max(q.job.latestReadTime, before), before
		}
	}
	return limit
}

// expiryWasObserved reports whether an expiry has been seen, by a read or by a compaction, that the
// evaluation of a job has taken to lie ahead.
func (w *Writer) expiryWasObserved(j *evaluationJob) bool {
	env, until := w.Replica.FreshEnv(), j.work.LiveUntil()
	if until == 0 || until > env.Now() {
		return false
	}
	dropped := j.store.DroppedExpiry()
	return until <= j.latestReadTime || j.env.NowEpoch < dropped && dropped <= env.NowEpoch
}
