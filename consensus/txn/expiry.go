package txn

import (
	"slices"
	"time"

	"pegasus/netcore/plantedbug"
)

// A transaction judges expiry at its evaluation, when it has all locks. No client may see a record
// expired that it has found alive, and then the state before its writes. So all reads of the keys
// that it writes must wait for its outcome from before that expiry on. A branch is overdue from
// the time at which the expiry may have come.
//
// Usually that time is far enough away. The intents make reads wait, the home guards its own keys,
// and it decides if the time has not come by then. Otherwise it starts again with locks that are
// guarded from their grant on, so that records which keep expiring cannot starve a transaction.
//
// Further locks come after the time by which the evaluation judges expiry. Their records may have
// been written by a client that has seen an expiry since, so such an attempt starts again.
//
// Secondaries that answer reads know of intents, but not of guards. So their read leases end before
// a guard is relied on, and none is granted that would last until a guarded branch is overdue.

// guardDuration is how long a home guards all locks after an expiry has overtaken a transaction. On
// busy keys, a second attempt for each transaction could otherwise exceed the clients' timeouts for
// good.
const guardDuration = int64(time.Second)

// readLeasePoll is how often a guard asks whether the read leases have ended.
const readLeasePoll = 2 * time.Millisecond

// overdueBuckets is the number of groups of hashes for which Partition.overdueUntil has a time.
const overdueBuckets = 64

func bucketOf(hash uint64) uint64 { return hash * 0x9e3779b97f4a7c15 >> 32 % overdueBuckets }

// lifetime returns the Request.Lifetime of an attempt that has been evaluated.
func (c *coordinator) lifetime() time.Duration {
	if left, limited := c.t.Lifetime(); limited && c.Extended {
		return max(left, 1)
	}
	return 0
}

// expiredDuringLocking reports whether a record that an evaluated attempt has found alive may have
// expired before its last lock was granted.
func (c *coordinator) expiredDuringLocking(a *attempt) bool {
	if !a.hasFurtherLocks || plantedbug.Is(LockAfterExpiry) {
		return false
	}
	left, limited := c.t.Lifetime()
	return limited && left <= 0
}

// waitsForReadLeases reports whether a read lease of the home would outlast the lifetime that is
// left to a prepared attempt, at whose end the home relies on its guard.
func (c *coordinator) waitsForReadLeases(a *attempt, left time.Duration) bool {
	if left <= 0 || c.guardsLocks || !c.p.branches[a.id].hasExclusiveLock() {
		return false
	}
	now := c.p.host.Now()
	return !c.p.host.EndsReadLeasesBy(now + min(int64(left), never-now))
}

// precedesExpiry reports whether a prepared attempt with a limited lifetime may be decided.
func (c *coordinator) precedesExpiry(a *attempt, left time.Duration) bool {
	if plantedbug.Is(CommitAfterExpiry) {
		return true
	}
	if left <= 0 {
		c.p.guardUntil = c.p.host.Now() + guardDuration
	}
	home := c.p.branches[a.id]
	home.isGuarded = c.guardsLocks || !plantedbug.Is(UnguardedHome)
	home.setLifetime(max(left, 1))
	return left > 0 || c.guardsLocks
}

// setLifetime takes a Request.Lifetime. It counts from the request for the locks, because the time
// at which the home has measured it is only known to be later.
func (b *branch) setLifetime(left time.Duration) {
	b.overdueAt = never
	if left > 0 {
		b.overdueAt = b.createdAt + min(int64(left), never-b.createdAt)
	}
}

func (b *branch) isOverdue(now int64) bool { return b.blocksReads() && now >= b.overdueAt }

func (b *branch) hasExclusiveLock() bool {
	return slices.ContainsFunc(b.locks, func(l Lock) bool { return l.Write })
}

// reliesOnGuard reports whether only the primary knows that reads must wait for the branch.
func (b *branch) reliesOnGuard() bool {
	return b.isGuarded && b.stage < stagePrepared && b.blocksReads() && b.hasExclusiveLock()
}

// AllowsReadLease reports whether secondaries may answer reads until a time of the host's clock.
func (p *Partition) AllowsReadLease(until int64) bool {
	return !slices.ContainsFunc(p.branchList, func(b *branch) bool { return b.overdueAt < until && b.reliesOnGuard() })
}

// Overdue reports whether any transaction is overdue now, or may be.
func (p *Partition) Overdue() bool {
	now := p.host.Now()
	return p.state != stateServing || slices.ContainsFunc(p.branchList, func(b *branch) bool { return b.isOverdue(now) })
}

// noteOverdue precedes the end of a branch.
func (p *Partition) noteOverdue(b *branch) {
	now := p.host.Now()
	if b.overdueAt > now || b.stage == stageQueued || b.stage == stageReserved {
		return
	}
	if p.overdueUntil == nil {
		p.overdueUntil = new([overdueBuckets]int64)
	}
	for _, l := range b.locks {
		if l.Write {
			p.overdueUntil[bucketOf(l.Hash)] = now
		}
		for i := 0; l.whole && i < overdueBuckets; i++ {
			p.overdueUntil[i] = now
		}
	}
}

// OverdueSince reports whether a transaction that writes a hash may have been overdue since a time
// of the host's clock. A read that was admitted by then, and has judged expiry later, is void.
func (p *Partition) OverdueSince(hash uint64, since int64) bool {
	if p.state != stateServing || p.openedAt > since {
		return true
	}
	isOverdue := func(b *branch) bool { return b != nil && b.isOverdue(p.host.Now()) }
	overdue := isOverdue(p.locks.exclusiveHolder(hash)) || slices.ContainsFunc(p.wholeBranches, isOverdue) ||
		p.overdueUntil != nil && p.overdueUntil[bucketOf(hash)] >= since
	return overdue && !plantedbug.Is(LateReadsIgnoreExpiry)
}
