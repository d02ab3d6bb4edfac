package consensus

import (
	"slices"
	"time"

	"pegasus/netcore/proto"
)

// This file has both sides of the read leases; the package comment has their rules.

// maxReadLease bounds a read lease on the holder's clock. With the allowance for drift and a tick,
// writes wait at most 0.55 s longer for the removal of a holder that has died.
const maxReadLease = 375 * time.Millisecond

// readLease returns the length of a read lease, which must fit into the rest of a lease between
// nodes just before its renewal.
func (t *Timing) readLease() time.Duration { return min(maxReadLease, t.held()/3) }

// readLeases is a replica's state of read leases, apart from the grants in its peers.
type readLeases struct {
	// id identifies the lease that this replica holds or requests. It changes with each release.
	id uint64
	// earlierUntil is the time by which the known read leases of earlier ballots have ended.
	earlierUntil int64
	// stoppedAt is when a message last showed that a primary with read leases has stopped.
	stoppedAt int64
	// offered is true while the driver lets this replica grant leases as a primary.
	offered bool
	held    readLease
}

// readLease is the state of a secondary, under the present ballot.
type readLease struct {
	offered bool // The primary has announced read leases, and its promise records that.
	// synced is set once this replica has had all that the primary had prepared at a grant. No
	// acknowledgement of an earlier process can then commit a mutation that it lacks.
	synced    bool
	until     int64 // until is the end of the lease.
	requestAt int64 // requestAt is the earliest time of the next request.
	terms     []byte
}

// readGrant is a primary's record of one secondary's leases, under the present ballot.
type readGrant struct {
	id    uint64
	until int64 // The lease with this ID has ended by then.
	// otherUntil is the same for the IDs that id has replaced, which can only run out.
	otherUntil int64
	revokeAt   int64 // revokeAt is the earliest time of the next revocation.
}

// ReadLease returns the terms of the secondary's read lease, if it has one at now. They are valid
// until the next Step.
func (r *Replica) ReadLease(now int64) (terms []byte, ok bool) {
	l := &r.reads.held
	runs := now < l.until || bug(ReadAfterReadLease) && l.until != 0
	return l.terms, runs && r.role == Secondary && !r.follower.left
}

// WantsReadLease reports whether EventRequestReadLease would send a request.
func (r *Replica) WantsReadLease(now int64) bool {
	l := &r.reads.held
	return r.role == Secondary && l.offered && now >= l.requestAt
}

// OffersReadLeases reports whether EventOfferReadLeases is in effect.
func (r *Replica) OffersReadLeases() bool { return r.reads.offered }

// ReadLeasesRun reports whether a read lease that this primary has granted under its ballot may be
// in use at now.
func (r *Replica) ReadLeasesRun(now int64) bool { return now < r.grantedUntil() }

// ReadLeaseEnd returns the time by which a lease that is granted at now will have ended.
func (r *Replica) ReadLeaseEnd(now int64) int64 {
	if bug(ReadLeaseTrustsClocks) {
		return now + int64(r.timing.readLease())
	}
	return now + int64(clockSpread(r.timing.readLease()))
}

func (r *Replica) grantedUntil() (until int64) {
	for _, p := range r.peers {
		until = max(until, p.grant.until, p.grant.otherUntil)
	}
	return until
}

func (r *Replica) sendReadLease(to proto.NodeID, m proto.ReplMessage, out *Effects) {
	m.GPID, m.Ballot = r.gpid, r.config.Ballot
	r.send(to, &m, out)
}

func (r *Replica) onReadLeaseMessage(from proto.NodeID, m *proto.ReplMessage, out *Effects) {
	switch m.Type {
	case proto.ReplReadLeaseGrant:
		r.acceptReadLease(from, m)
	case proto.ReplReadLeaseRevoke:
		r.releaseReadLease(from, m.Term, out)
	case proto.ReplReadLeaseRelease:
		if p := r.peer(from); p != nil && (p.grant.id == m.Term || bug(ReleaseAnyReadLease)) {
			p.grant.until, r.ask.due = 0, true
		}
	case proto.ReplReadLeasesEnded:
		if p := r.promiseTo(from); p != nil && p.ballot == m.Ballot {
			p.readLeases = false
		}
	}
}

// ---- the primary's side

func (r *Replica) offerReadLeases(offered bool, out *Effects) {
	r.reads.offered = offered
	if !offered {
		r.revokeReadLeases(out)
	}
}

// MayGrantReadLease reports whether a primary could grant a read lease at now.
func (r *Replica) MayGrantReadLease(now int64) bool {
	if !r.reads.offered || (r.ask.asked || r.ask.wanted) && !bug(GrantWhileAsking) {
		return false
	}
	unaware := func(p *peer) bool { return !p.learner && (p.warned == 0 || p.warned != p.confirmed) }
	if slices.ContainsFunc(r.peers, unaware) && !bug(GrantUnannounced) {
		return false
	}
	return r.MayRead(now) && (r.MayRead(r.ReadLeaseEnd(now)) || bug(GrantWithoutLease))
}

func (r *Replica) grantReadLease(to proto.NodeID, m *proto.ReplMessage, terms []byte, out *Effects) {
	p := r.peer(to)
	if m.Ballot != r.config.Ballot || p == nil || p.learner || !r.MayGrantReadLease(r.now) {
		return
	}
	g := &p.grant
	if g.id != m.Term {
		g.id, g.otherUntil = m.Term, max(g.otherUntil, g.until)
	}
	g.until, g.revokeAt = r.ReadLeaseEnd(r.now), 0
	r.sendReadLease(to, proto.ReplMessage{
		Type: proto.ReplReadLeaseGrant, Term: m.Term, Timestamp: m.Timestamp + int64(r.timing.readLease()),
		Decree: r.prepared, Batch: terms,
	}, out)
}

// revokeReadLeases asks the holders for their leases, and again after each tick.
func (r *Replica) revokeReadLeases(out *Effects) {
	for _, p := range r.peers {
		if g := &p.grant; r.now < g.until && r.now >= g.revokeAt {
			g.revokeAt = r.now + int64(r.timing.Announce)/2
			r.sendReadLease(p.node, proto.ReplMessage{Type: proto.ReplReadLeaseRevoke, Term: g.id}, out)
		}
	}
}

// endReadLeases precedes an ask, and reports whether it may be sent. No lease is granted after an
// ask under the same ballot, so the members are told that a successor need not wait.
func (r *Replica) endReadLeases(out *Effects) bool {
	if r.ReadLeasesRun(r.now) && !bug(AskDuringReadLease) {
		r.revokeReadLeases(out)
		return false
	}
	for _, p := range r.peers {
		if p.warned != 0 {
			r.sendReadLease(p.node, proto.ReplMessage{Type: proto.ReplReadLeasesEnded}, out)
		}
	}
	return true
}

// inheritReadLeases precedes a change of the ballot, which forgets the grants and the held lease.
func (r *Replica) inheritReadLeases() {
	if !bug(ForgetOwnReadLeases) {
		r.awaitReadLeases(r.grantedUntil())
	}
	if !bug(ReadLeaseAcrossBallots) {
		r.reads.held = readLease{}
	}
}

// awaitStoppedPrimaries starts the wait for the read leases of the primaries that have stopped,
// whose promises are left without a node. That takes a tick with a newer reading of the clock,
// because the time of a message's event may be from before it was sent.
func (r *Replica) awaitStoppedPrimaries() {
	if r.now == r.reads.stoppedAt {
		r.unticked = r.promiseTo(proto.NodeID{}) != nil
		return
	}
	before := len(r.promises)
	r.promises = slices.DeleteFunc(r.promises, func(p promise) bool { return p.node.IsZero() })
	if len(r.promises) < before {
		r.awaitReadLeases(r.now + int64(clockSpread(maxReadLease)))
	}
}

// awaitReadLeases keeps this replica from committing as a primary before a time.
func (r *Replica) awaitReadLeases(until int64) {
	if until > r.now {
		r.reads.earlierUntil = max(r.reads.earlierUntil, until)
		r.holdUntil = max(r.holdUntil, until)
	}
}

// ---- the secondary's side

func (r *Replica) promiseTo(node proto.NodeID) *promise {
	if i := slices.IndexFunc(r.promises, func(p promise) bool { return p.node == node }); i >= 0 {
		return &r.promises[i]
	}
	return nil
}

// expectReadLeases takes the announcement of a ping that this replica confirms.
func (r *Replica) expectReadLeases(announced bool) {
	p := r.promiseTo(r.config.Primary)
	r.reads.held.offered = p != nil && (announced || p.readLeases && r.reads.held.offered)
	if r.reads.held.offered {
		p.readLeases = true
	}
}

func (r *Replica) requestReadLease(usage []byte, out *Effects) {
	if !r.WantsReadLease(r.now) {
		return
	}
	// The driver renews at its ticks, so this is every second tick.
	r.reads.held.requestAt = r.now + int64(r.timing.readLease())*3/8
	r.sendReadLease(r.config.Primary, proto.ReplMessage{
		Type: proto.ReplReadLeaseRequest, Term: r.reads.id, Timestamp: r.now, Batch: usage,
	}, out)
}

func (r *Replica) acceptReadLease(from proto.NodeID, m *proto.ReplMessage) {
	l := &r.reads.held
	if r.role != Secondary || from != r.config.Primary || m.Ballot != r.config.Ballot && !bug(ReadLeaseAcrossBallots) ||
		m.Term != r.reads.id && !bug(ReadLeaseOfOtherID) {
		return
	}
	l.synced = l.synced || r.verified >= m.Decree || bug(ReadLeaseWhileBehind)
	until := m.Timestamp
	if bug(ReadLeaseFromReceipt) {
		until = r.now + int64(r.timing.readLease())
	}
	if l.synced && until > l.until {
		l.until, l.terms = until, append(l.terms[:0], m.Batch...)
	}
}

// releaseReadLease retires an ID, and tells a primary. Any other than the present ID is retired.
func (r *Replica) releaseReadLease(primary proto.NodeID, id uint64, out *Effects) {
	if id == r.reads.id {
		r.reads.id++
		r.reads.held.until = 0
	}
	if !primary.IsZero() && primary != r.self {
		r.sendReadLease(primary, proto.ReplMessage{Type: proto.ReplReadLeaseRelease, Term: id}, out)
	}
}
