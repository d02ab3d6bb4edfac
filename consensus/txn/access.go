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
	// Locks has each hash once. If it is empty, the request uses the whole partition, or with
	// NoKeys no part of it.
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

func (a *Access) usesWholePartition() bool { return len(a.Locks) == 0 && !a.NoKeys }

// Verdict ends the wait of a request.
type Verdict uint8

// The verdicts.
const (
	// Proceed means that the request may be executed without asking Admits. A write must then take
	// its place in the partition's order before the callback returns.
	Proceed Verdict = iota
	// AskAgain means that the Partition has loaded its records, or is closed.
	AskAgain
	// GiveUp means that the deadline has passed, that too many requests wait, or that the lock of
	// the whole partition would have to wait for an intent in doubt.
	GiveUp
)

// waiter is a request that waits for transactions. A write waits with a claim in the lock table,
// and a read in branch.blockedReads. While the Partition loads, a waiter is in neither.
type waiter struct {
	claim             claim
	pendingIntents    int // pendingIntents counts a read's entries in blockedReads.
	needs             func(effects []byte) bool
	locksPartition    bool          // Its claim holds back all later transactions.
	resume            func(Verdict) // resume is nil once the wait has ended.
	beganAt, deadline int64         // These are Host.Now values.
}

// Admits reports whether a request may be executed now.
func (p *Partition) Admits(a *Access) bool {
	switch {
	case p.state != stateServing:
		return false
	case a.Read:
		return len(p.branchesBlockingRead(a)) == 0 || plantedbug.Is(ReadsIgnoreIntents)
	case a.Follows && p.locks.byClient[a.Client] != nil && !plantedbug.Is(OvertakeWaitingWrites):
		return false
	case a.usesWholePartition():
		return p.locks.wholePartition.admits(true) || plantedbug.Is(UnknownKeysIgnoreLocks)
	case len(p.wholeBranches) > 0 && !a.NoKeys && !plantedbug.Is(WritesIgnoreWholeLock):
		return false
	}
	return p.locks.admits(a.Locks) || plantedbug.Is(WritesIgnoreLocks)
}

// branchesBlockingRead returns the intents that a read must wait for, some of them more than once.
func (p *Partition) branchesBlockingRead(a *Access) (list []*branch) {
	for _, l := range a.Locks {
		if b := p.locks.exclusiveHolder(l.Hash); b != nil && b.blocksReads() {
			list = append(list, b)
		}
	}
	others := p.wholeBranches
	if a.usesWholePartition() {
		others = p.branchList
	} else if a.NoKeys || plantedbug.Is(ReadsIgnoreWholeLock) {
		others = nil
	}
	for _, b := range others {
		if b.blocksReads() {
			list = append(list, b)
		}
	}
	return slices.DeleteFunc(list, func(b *branch) bool { return b.inDoubt && a.Needs != nil && !a.Needs(b.effects) })
}

// Awaited returns the intents in doubt for which a read would wait.
func (p *Partition) Awaited(a *Access) (list []Doubt) {
	for _, b := range p.branchesBlockingRead(a) {
		if b.inDoubt {
			list = append(list, b.doubt(p.host.Now()))
		}
	}
	return list
}

// markIfInDoubt marks an intent that has waited long for its outcome, and lets the reads go on that
// do not need it.
func (p *Partition) markIfInDoubt(b *branch, now int64) {
	if b.inDoubt || b.stage != stagePrepared || b.doubt(now).Age < inDoubtAge {
		return
	}
	b.inDoubt = true
	p.inDoubtCount++
	for _, w := range takeAll(&b.blockedReads) {
		if w.resume != nil && w.needs != nil && !w.needs(b.effects) {
			p.unblockRead(w)
		} else {
			b.blockedReads = append(b.blockedReads, w)
		}
	}
}

func takeAll[T any](list *[]T) (taken []T) {
	taken, *list = *list, nil
	return taken
}

// LockedHashes returns the hashes that are locked or waited for, in order, except for those of the
// caller's own locks. A write that avoids them needs no other admission. ok is false if there are
// more than a limit, or if they are not known yet.
func (p *Partition) LockedHashes(own []Lock, limit int) (hashes []uint64, ok bool) {
	if p.state != stateServing || len(p.locks.byHash) > limit || len(p.wholeBranches) > 0 {
		return nil, false
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.locks.byHash)), func(hash uint64) bool {
		return slices.Contains(own, Lock{Hash: hash, Write: true})
	}), true
}

// Wait calls resume once for a request that Admits has just refused, possibly before it returns.
// The deadline is a time of the host's clock.
func (p *Partition) Wait(a *Access, deadline int64, resume func(Verdict)) {
	whole := !a.Read && a.usesWholePartition()
	if p.state == stateClosed || p.activeWaiters >= MaxActive || whole && (p.inDoubtCount > 0 || plantedbug.Is(PublishNeedsIdle)) {
		resume(GiveUp)
		return
	}
	w := &waiter{needs: a.Needs, locksPartition: whole, resume: resume, beganAt: p.host.Now(), deadline: deadline}
	p.waiters = append(p.waiters, w)
	p.activeWaiters++
	p.blockers++
	p.startTicking()
	switch {
	case p.state == stateLoading:
	case a.Read:
		for _, b := range p.branchesBlockingRead(a) {
			w.pendingIntents++
			b.blockedReads = append(b.blockedReads, w)
		}
	default:
		p.locks.enqueue(&w.claim, a.Locks)
		if !a.NoKeys {
			w.claim.join(&p.locks.wholePartition, whole)
		}
		if a.Client != 0 {
			w.claim.join(p.locks.queueOf(p.locks.byClient, a.Client), a.Follows)
		}
		w.claim.onGranted = func() { p.endWait(w, Proceed) }
		w.claim.clientBeganAt = w.beganAt - int64(a.Age)
		if a.Age > 0 && !a.Follows {
			w.claim.overtakeYounger()
			if w.claim.blockedEntries == 0 {
				p.endWait(w, Proceed)
			}
		}
	}
}

func (p *Partition) unblockRead(w *waiter) {
	if w.pendingIntents--; w.pendingIntents == 0 {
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
	if p.state == stateClosed {
		v = AskAgain
	}
	if v != AskAgain {
		p.countWait(w.beganAt)
	}
	w.resume = nil
	p.activeWaiters--
	p.blockers--
	resume(v)
	p.locks.release(&w.claim)
}

// endWaits has all waiting requests ask again, in the order of their arrival.
func (p *Partition) endWaits() {
	waiters := slices.Clone(p.waiters)
	for _, w := range waiters {
		w.claim.onGranted = nil
	}
	for _, w := range waiters {
		p.endWait(w, AskAgain)
	}
}

func (p *Partition) checkWaiter(w *waiter, now int64) {
	if w.resume != nil && (now >= w.deadline || w.locksPartition && p.inDoubtCount > 0) {
		p.stats.Timeouts++
		p.endWait(w, GiveUp)
	}
}
