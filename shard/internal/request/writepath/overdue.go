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

// reliance says that a write relies on keys that may expire at a time, in Unix milliseconds.
type reliance struct {
	Scope
	until int64
}

const (
	// A write whose deadline is further away, in milliseconds, is not worth the hash of its key.
	nearDeadline = 10_000
	// maxScopes is the number of hash keys above which a task counts as reading all.
	maxScopes = 64
)

// earlier returns the earlier of two deadlines, of which 0 means never.
func earlier(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

// rely records the keystore.Tx.LiveUntil of a queued write that has become part of a mutation.
func (w *Writer) rely(m *Mutation, q *Queued, until int64) {
	if until == 0 {
		return
	}
	m.liveUntil, w.liveUntil, w.relies = earlier(m.liveUntil, until), earlier(w.liveUntil, until), true
	if until-w.Replica.FreshEnv().Now() > nearDeadline {
		m.relied = append(m.relied, reliance{until: until})
	} else {
		m.relied = w.appendReliance(m.relied, q, until)
	}
}

func (w *Writer) appendReliance(list []reliance, q *Queued, until int64) []reliance {
	if q.task == nil {
		hash, known := rrdb.RequestHash(q.Code, w.Queue.Args(q))
		return append(list, reliance{Scope{hash, known}, until})
	}
	if t, ok := q.task.(Scoped); ok {
		return appendScopes(list, t, until)
	}
	return append(list, reliance{until: until})
}

func appendScopes(list []reliance, t Scoped, until int64) []reliance {
	before := len(list)
	for hash := range t.Hashes() {
		if len(list)-before == maxScopes {
			return append(list[:before], reliance{until: until})
		}
		list = append(list, reliance{Scope{hash, true}, until})
	}
	return list
}

// relieve follows the removal of a mutation from the window.
func (w *Window) relieve(removed *Mutation) {
	if removed.liveUntil == 0 || removed.liveUntil != w.liveUntil {
		return
	}
	w.liveUntil = 0
	if w.Current != nil {
		w.liveUntil = w.Current.liveUntil
	}
	for _, m := range w.proposed {
		w.liveUntil = earlier(w.liveUntil, m.liveUntil)
	}
}

// LiveUntil returns the time, in Unix milliseconds, from which a mutation in flight is overdue, or
// 0.
func (w *Window) LiveUntil() int64 { return w.liveUntil }

func (w *Window) overdue(now int64) bool { return w.liveUntil != 0 && w.liveUntil <= now }

// MayHoldReads is a coarser MayLimitReads for the path of every read.
func (w *Writer) MayHoldReads() bool { return w.relies }

// MayLimitReads is false if no read need wait for ReadLimit or Fence.
func (w *Writer) MayLimitReads(now int64) bool {
	w.relies = w.unfenced || w.liveUntil != 0 || w.evaluatesOffLoop()
	return w.unfenced || w.overdue(now) || w.evaluatesOffLoop()
}

func (w *Writer) evaluatesOffLoop() bool { return w.Queue.Len() > 0 && w.Queue.At(0).command != nil }

// ReadLimit returns the latest time up to now, in Unix milliseconds, by which a read may judge
// expiry. The caller must not use a later one.
func (w *Writer) ReadLimit(read Scope, now int64) int64 {
	limit := now
	lower := func(list []reliance) {
		for _, r := range list {
			if r.until <= limit && r.overlaps(read) {
				limit = r.until - 1
			}
		}
	}
	if w.overdue(now) {
		for _, m := range w.proposed {
			if m.liveUntil != 0 && m.liveUntil <= limit {
				lower(m.relied)
			}
		}
		if w.Current != nil {
			lower(w.Current.relied)
		}
	}
	if w.evaluatesOffLoop() {
		q, before := w.Queue.At(0), limit
		lower(q.command.relied)
		if !q.holdsReads && limit < before {
			q.command.readAt, limit = max(q.command.readAt, before), before
		}
	}
	return limit
}

// outlived reports whether an expiry has been seen, by a read or by a compaction, that the
// evaluation of a job has taken to lie ahead.
func (w *Writer) outlived(j *commandJob) bool {
	env, until := w.Replica.FreshEnv(), j.work.LiveUntil()
	if until == 0 || until > env.Now() {
		return false
	}
	dropped := j.store.DroppedExpiry()
	return until <= j.readAt || j.env.NowEpoch < dropped && dropped <= env.NowEpoch
}
