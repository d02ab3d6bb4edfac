package txn

import (
	"maps"
	"slices"
	"time"

	"pegasus/netcore/plantedbug"
)

// Access describes a request that takes no lock, but must respect those of transactions. A
// transaction within the partition is such a request too.
type Access struct {
	// Locks has each hash once. If it is empty, the request uses the whole partition, or with NoKeys
	// no part of it.
	Locks  []Lock
	NoKeys bool
	// Read marks a read of single hash keys. It waits only for the intents that it finds.
	Read bool
	// Needs, unless nil, reports whether a read depends on the effects of an intent in doubt.
	Needs func(effects []byte) bool
	// Client, unless 0, identifies the source of a write. With Follows, the write does not overtake
	// the waiting writes of that source.
	Client  uint64
	Follows bool
	// Age is how long the client of a transaction has waited. It may pass younger requests.
	Age time.Duration
}

func (a *Access) whole() bool { return len(a.Locks) == 0 && !a.NoKeys }

// Verdict ends the wait of a request.
type Verdict uint8

// The verdicts.
const (
	// Proceed means that the request may be executed without asking Admits. A write must then take
	// its place in the partition's order before the callback returns.
	Proceed Verdict = iota
	// AskAgain means that the Partition has loaded its records, or is closed.
	AskAgain
	// GiveUp means that the deadline has passed, that too many requests wait, or that the lock of the
	// whole partition would have to wait for an intent in doubt.
	GiveUp
)

// waiter is a request that waits for transactions.
type waiter struct {
	claim           claim // of a write
	intents         int   // that a read waits for
	needs           func(effects []byte) bool
	whole           bool // its claim holds back all later transactions
	resume          func(Verdict)
	since, deadline int64
}

// Admits reports whether a request may be executed now.
func (p *Partition) Admits(a *Access) bool {
	switch {
	case p.state != serving:
		return false
	case a.Read:
		return len(p.intentsBefore(a)) == 0 || plantedbug.Is(ReadsIgnoreIntents)
	case a.Follows && p.locks.clients[a.Client] != nil && !plantedbug.Is(OvertakeWaitingWrites):
		return false
	case a.whole():
		return p.locks.whole.admits(true) || plantedbug.Is(UnknownKeysIgnoreLocks)
	}
	return p.locks.admits(a.Locks) || plantedbug.Is(WritesIgnoreLocks)
}

// intentsBefore returns the intents that a read must wait for, some of them more than once.
func (p *Partition) intentsBefore(a *Access) (list []*holding) {
	for _, l := range a.Locks {
		if h := p.locks.writer(l.Hash); h != nil && h.blocksReads() {
			list = append(list, h)
		}
	}
	if a.whole() {
		for _, h := range p.holdingList {
			if h.blocksReads() {
				list = append(list, h)
			}
		}
	}
	return slices.DeleteFunc(list, func(h *holding) bool { return h.inDoubt && a.Needs != nil && !a.Needs(h.effects) })
}

// Awaited returns the intents in doubt for which a read would wait.
func (p *Partition) Awaited(a *Access) (list []Doubt) {
	for _, h := range p.intentsBefore(a) {
		if h.inDoubt {
			list = append(list, h.doubt(p.host.Now()))
		}
	}
	return list
}

// checkDoubt marks an intent that has waited long for its outcome, and lets the reads go on that do
// not need it.
func (p *Partition) checkDoubt(h *holding, now int64) {
	if h.inDoubt || h.stage != prepared || h.doubt(now).Age < doubtAfter {
		return
	}
	h.inDoubt = true
	p.doubts++
	for _, w := range take(&h.readers) {
		if w.resume != nil && w.needs != nil && !w.needs(h.effects) {
			p.unblockRead(w)
		} else {
			h.readers = append(h.readers, w)
		}
	}
}

func take[T any](list *[]T) (taken []T) {
	taken, *list = *list, nil
	return taken
}

// LockedHashes returns the hashes that are locked or waited for, in order, except for those of the
// caller's own locks. A write that avoids them needs no other admission. ok is false if there are
// more than a limit, or if they are not known yet.
func (p *Partition) LockedHashes(own []Lock, limit int) (hashes []uint64, ok bool) {
	if p.state != serving || len(p.locks.hashes) > limit {
		return nil, false
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.locks.hashes)), func(hash uint64) bool {
		return slices.Contains(own, Lock{Hash: hash, Write: true})
	}), true
}

// Wait calls resume once for a request that Admits has just refused, possibly before it returns.
// The deadline is a time of the host's clock.
func (p *Partition) Wait(a *Access, deadline int64, resume func(Verdict)) {
	whole := !a.Read && a.whole()
	if p.state == closed || p.waiting >= MaxActive || whole && (p.doubts > 0 || plantedbug.Is(PublishNeedsIdle)) {
		resume(GiveUp)
		return
	}
	w := &waiter{needs: a.Needs, whole: whole, resume: resume, since: p.host.Now(), deadline: deadline}
	p.waiters = append(p.waiters, w)
	p.waiting++
	p.busy++
	p.startTicking()
	switch {
	case p.state == loading:
	case a.Read:
		for _, h := range p.intentsBefore(a) {
			w.intents++
			h.readers = append(h.readers, w)
		}
	default:
		p.locks.enqueue(&w.claim, a.Locks)
		if whole {
			w.claim.join(&p.locks.whole, true)
		}
		if a.Client != 0 {
			w.claim.join(p.locks.queueOf(p.locks.clients, a.Client), a.Follows)
		}
		w.claim.granted = func() { p.endWait(w, Proceed) }
		w.claim.since = w.since - int64(a.Age)
		if a.Age > 0 && !a.Follows {
			w.claim.advance()
			if w.claim.blocked == 0 {
				p.endWait(w, Proceed)
			}
		}
	}
}

func (p *Partition) unblockRead(w *waiter) {
	if w.intents--; w.intents == 0 {
		p.endWait(w, Proceed)
	}
}

// endWait resumes a request, unless its wait has ended. The claim is released afterwards, so that
// the next lock is granted after the write.
func (p *Partition) endWait(w *waiter, v Verdict) {
	resume := w.resume
	if resume == nil {
		return
	}
	if p.state == closed {
		v = AskAgain
	}
	if v != AskAgain {
		p.countWait(w.since)
	}
	w.resume = nil
	p.waiting--
	p.busy--
	resume(v)
	p.locks.release(&w.claim)
}

// endWaits has all waiting requests ask again, in the order of their arrival.
func (p *Partition) endWaits() {
	waiters := slices.Clone(p.waiters)
	for _, w := range waiters {
		w.claim.granted = nil
	}
	for _, w := range waiters {
		p.endWait(w, AskAgain)
	}
}

func (p *Partition) checkWaiter(w *waiter, now int64) {
	if w.resume != nil && (now >= w.deadline || w.whole && p.doubts > 0) {
		p.stats.Timeouts++
		p.endWait(w, GiveUp)
	}
}
