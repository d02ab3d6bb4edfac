package shard

import (
	"time"

	"pegasus/consensus"
	"pegasus/consensus/localread"
	"pegasus/engine/rrdb"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/secondaryread"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/transactions"
	"pegasus/shard/internal/request/writepath"
)

// This file has a primary's part in the reads of its secondaries; see localreads.go.

// leaseGranter is the state of a primary, for one reign.
type leaseGranter struct {
	// settled is the latest localread.Terms.Settled, or 0 before the first grant.
	settled  int64
	promises localread.Promises
	backlog  secondaryread.Backlog
	// pausedUntil withdraws the leases for a request that waits for their end.
	pausedUntil int64
}

// leasePause is the delay before a request that waits for read leases or for the store is retried.
const leasePause = 3 * time.Millisecond

// configureLocalReads follows a change of the table's settings.
func (p *partition) configureLocalReads() {
	if p.local == nil && p.settings.LocalReads {
		p.local = &localReads{p: p}
	}
	p.local.updateOffer()
}

// roleChanged follows each change of the role or the ballot. l may be nil.
func (l *localReads) roleChanged() {
	if l == nil {
		return
	}
	l.holder = nil
	if l.p.role != consensus.Primary {
		l.granter = leaseGranter{}
	}
	l.updateOffer()
}

// updateOffer tells the replica whether it may grant read leases. Anything that stops or must
// observe the reads of the primary withdraws them. l may be nil.
func (l *localReads) updateOffer() {
	if l == nil || !l.p.life.Open() || l.p.shard.loop == nil {
		return
	}
	p := l.p
	offer := p.settings.LocalReads && p.shard.node.cluster.Version() >= clusterversion.LocalReads &&
		p.app.Status == proto.AppAvailable && !p.settings.Deny.Reads && !p.split.under() &&
		!p.env.TracksExpiry && p.shard.recent() >= l.granter.pausedUntil
	switch {
	case offer == p.replica.OffersReadLeases():
	case offer:
		p.step(&consensus.Event{Kind: consensus.EventOfferReadLeases})
	default:
		p.step(&consensus.Event{Kind: consensus.EventWithdrawReadLeases})
	}
}

// endLeases withdraws the read leases for a moment, and reports whether none runs. l may be nil.
func (l *localReads) endLeases() (ended bool) {
	if l == nil {
		return true
	}
	now := l.p.shard.recent()
	l.granter.pausedUntil = now + int64(10*leasePause)
	l.updateOffer()
	return !l.p.replica.ReadLeasesRun(now)
}

// grant handles a secondary's request for a lease. l may be nil.
func (l *localReads) grant(from proto.NodeID, m *proto.ReplMessage) {
	if l == nil || !l.p.mayWrite() {
		return
	}
	p, g := l.p, &l.granter
	l.updateOffer()
	if p.throttles != nil && !p.throttles.Charge(p.shard.loop.Now(), p.shard.loop.WallMicros()/1e6, localread.ParseUsage(m.Batch)) {
		return
	}
	now, wall := p.shard.clock(), p.nowMillis()
	if !p.replica.MayGrantReadLease(now) || l.waitsForClock() || !l.settle(wall) {
		return
	}
	until := p.replica.ReadLeaseEnd(p.shard.recent())
	if !p.txns.AllowsReadLease(until) && !plantedbug.Is(localread.GrantDuringGuard) {
		return
	}
	terms := g.promises.Promise(g.settled, wall, now, until)
	terms.Partitions = p.partitions()
	l.message = terms.Append(l.message[:0])
	p.step(&consensus.Event{Kind: consensus.EventGrantReadLease, Node: from, Message: m, Batch: l.message})
}

// settle advances the settled time as far as a read of the whole partition could judge expiry now,
// and reports whether there is such a time.
func (l *localReads) settle(wall int64) bool {
	p, g := l.p, &l.granter
	switch {
	case plantedbug.Is(localread.SettleEarly):
		g.settled = wall
	case p.fenced() && (p.txns == nil || !p.txns.Overdue()):
		g.settled = max(g.settled, p.writes.ReadLimit(writepath.Scope{}, wall))
	}
	g.settled = min(g.settled, wall)
	return g.settled != 0
}

// breaksTerms reports whether a step of the clock has broken the terms of a lease that may run.
func (l *localReads) breaksTerms() bool {
	return l.granter.settled != 0 && l.granter.promises.Broken(l.p.nowMillis(), l.p.shard.recent())
}

// waitsForClock ends the leases whose terms are broken, and reports whether one still runs.
func (l *localReads) waitsForClock() bool {
	if !l.breaksTerms() {
		return false
	}
	if l.endLeases() {
		l.granter.promises = localread.Promises{}
		return false
	}
	return true
}

// EndsReadLeasesBy implements transactions.Replica.
func (r featureReplica) EndsReadLeasesBy(at int64) bool {
	return !r.replica.ReadLeasesRun(at) || plantedbug.Is(localread.IgnoreGuards) || r.local.endLeases()
}

// holdsRead takes over an admitted read if a secondary may have shown a write to its key that the
// primary's store still lacks, and reports whether it did.
func (l *localReads) holdsRead(d *session.Dest, req *proto.Request) bool {
	p, q := l.p, &l.p.committed
	if !q.Behind() || l.granter.settled == 0 || req.Backup || plantedbug.Is(localread.IgnoreBacklog) {
		return false
	}
	switch {
	case req.Code == proto.CodeScan, req.Code == proto.CodeClearScanner:
		return false // a scan goes on in its snapshot
	case req.Code == proto.CodeTransactionRead, transactions.IsCrossTag(req, &p.env):
		return false // the write path has the backlog's records
	}
	hash, known := rrdb.RequestHash(req.Code, req.Args)
	if known && req.Code != proto.CodeBatchGet && !l.granter.backlog.Writes(hash, q.Upkeep().AppliedDecree(), q.After) {
		return false
	}
	verdict := throttleVerdict{After: leasePause}
	if d.Expired(p.shard.recent()) {
		verdict = throttleVerdict{Err: proto.ErrBusy}
	}
	return !p.admitted(*d, req, verdict)
}
