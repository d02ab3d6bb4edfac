package consensus

import (
	"math"

	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// peer is what a primary keeps of a member or learner, all of it under config.Ballot.
type peer struct {
	node    proto.NodeID
	learner bool
	// required: nothing commits without its acknowledgement. asked: meta may have made it a secondary, so its lease is needed too.
	required, asked bool
	drop            bool  // to be removed, whatever its beacons say
	compared        bool  // a member has told a primary that does not serve yet that it is not ahead
	phase           phase // of a learner
	standby         bool  // a learner that is not to be promoted, see standby.go
	elsewhere       bool  // it was sent a checkpoint in place of what others had given it
	checkpoints     uint8 // that were made for a learner
	proved          bool  // a learner has acknowledged something since it asked; its question alone may be of what a restart forgets

	confirmed uint64 // lease term in which it confirmed this primary

	// The stream. Invariant: acked < next <= prepared+1.
	acked   proto.Decree // durable there
	next    proto.Decree // to be sent next
	applied proto.Decree
	flight  int   // bytes of batches sent beyond acked
	sentAt  int64 // when it last made progress, or was sent something while all was acknowledged
	retry   int64 // how long without progress until everything is sent again; grows
	stuck   int   // how often it said that it lacks what it had acknowledged

	told     int64 // when it was last told a commit point
	pinged   uint64
	pingedAt int64

	requiredAt int64
	addedAt    int64 // when meta proposed it as a learner
	waited     int64 // from addedAt to tickedAt, without the pauses of this process
	tickedAt   int64
	delay      delay
	resent     uint64 // lease term in which everything was last sent again
	ponged     uint64 // lease term in which it answered a ping, and so got the resumptions

	warned uint64 // lease term in which it answered a ping that announced read leases
	grant  readGrant
}

// propose gives the next decree to a batch of client writes.
func (r *Replica) propose(ev *Event, out *Effects) {
	if err := r.admit(len(ev.Batch), ev.Recovery); err != proto.ErrOK {
		out.Rejects = append(out.Rejects, Reject{Tokens: ev.Tokens, Err: err})
		return
	}
	if ev.Timestamp <= r.timestamp {
		invariant.Assertf(false, "%v: proposal with timestamp %d after %d", r.gpid, ev.Timestamp, r.timestamp)
	}
	m := Mutation{
		Ballot: r.config.Ballot, Decree: r.prepared + 1, Committed: r.committed,
		Timestamp: ev.Timestamp, Batch: ev.Batch, Tokens: ev.Tokens,
	}
	if r.chain.enabled {
		m.Checksum = r.checksumAt(r.prepared).NextWith(m.Ballot, m.Decree, m.Timestamp, m.Batch, ev.Digest)
	}
	out.Append = append(out.Append, *r.push(&m))
	r.verified = r.prepared
	r.ownDelay.sample(r.prepared, r.now)
	for _, p := range r.peers {
		if p.streams() {
			p.delay.sample(r.prepared, r.now)
			r.pump(p, out)
		}
	}
}

// LacksMembers reports whether a primary's group is too small to take the writes of clients.
func (r *Replica) LacksMembers() bool { return 1+len(r.config.Secondaries) < r.min }

// admit says whether a proposal with a batch of the given length may enter the window now.
func (r *Replica) admit(batch int, recovery bool) proto.ErrCode {
	switch {
	case r.role != Primary || r.handOver.active() && !bug(WriteInHandOver) || r.comparing() && !bug(WriteWhileComparing):
		return proto.ErrInvalidState
	case r.LacksMembers() && !recovery && !bug(WriteWithTooFew):
		return proto.ErrNotEnoughMember
	case batch > r.limits.Largest:
		return proto.ErrInvalidData
	case r.window.count >= r.limits.Mutations:
		return proto.ErrCapacityExceeded
	case r.window.bytes > r.limits.Bytes, batch <= r.limits.Bytes && r.window.bytes+batch > r.limits.Bytes:
		return proto.ErrBusy
	}
	return proto.ErrOK
}

// acting tells whether a primary may commit: no former primary can still be serving reads, and no
// member is ahead.
func (r *Replica) acting() bool {
	return (len(r.promises) == 0 || bug(IgnorePromises)) && r.now >= r.holdUntil && r.trust == trusted
}

// commitReady commits, in decree order, what every copy is durable of. Only a primary decides.
func (r *Replica) commitReady(out *Effects) {
	if r.role != Primary || !r.acting() {
		return
	}
	to := r.logged
	if bug(CommitBeforeOwnSync) {
		to, r.logged = r.prepared, r.prepared
	}
	for i, p := range r.peers {
		if p.required && !(bug(CommitWithoutOne) && i == 0) {
			to = min(to, p.acked)
		}
	}
	if bug(SkipReprepare) {
		to = max(to, min(r.found, r.logged))
	}
	for r.committed < to {
		r.commitFront(out)
	}
	if r.handOver.active() {
		r.ask.due = true
	}
}

// MayRead tells whether a read may be answered at now, a fresh reading of the clock. Ask when the read has finished: then, and
// only then, the answer shows a state that no other primary had moved beyond when the read arrived.
func (r *Replica) MayRead(now int64) bool {
	if r.role != Primary {
		return bug(HandOverServes) && r.ghostReads(now)
	}
	if r.committed < r.found && !bug(ReadBeforeFound) || len(r.promises) > 0 && !bug(IgnorePromises) || now < r.holdUntil ||
		r.trust != trusted || r.ask.outdated && !bug(ReadThoughOutdated) || r.handOver.active() && !bug(ReadInHandOver) {
		return false
	}
	edition := r.leases.Edition()
	if edition == r.readable.edition && now < r.readable.until {
		return true
	}
	lacking, until := 0, int64(math.MaxInt64)
	for _, p := range r.peers {
		if p.learner && (!p.asked || bug(LearnerWithoutLease)) || p.drop && bug(DroppedWithoutLease) {
			continue
		}
		end := r.leases.Until(p.node)
		until = min(until, end)
		if now >= end || r.leases.Term(p.node) != p.confirmed && !bug(LeaseIsEnough) {
			lacking++
		}
	}
	if lacking == 0 {
		r.readable = readable{edition, until}
	}
	return lacking == 0 || bug(ServeAfterLease) || bug(OneLeaseEnough) && lacking < len(r.peers)
}

// readable is what MayRead has found: that all members confirmed this primary and that their leases last so long. It holds as long as the
// leases are of that edition and the replica takes no step, and spares reads, of which there may be many between two steps, the
// memory of every member. The zero value says nothing.
type readable struct {
	edition uint64
	until   int64
}

// ghostReads is how HandOverServes goes on.
func (r *Replica) ghostReads(now int64) bool {
	for _, p := range r.peers {
		if now >= r.leases.Until(p.node) {
			return false
		}
	}
	return len(r.peers) > 0 && !r.failed
}

// answer takes a message for a primary.
func (r *Replica) answer(from proto.NodeID, m *proto.ReplMessage, out *Effects) {
	if r.role != Primary || m.Ballot < r.config.Ballot && !bug(AnswerOfOldBallot) {
		return
	}
	if m.Ballot > r.config.Ballot {
		// Somebody knows a newer configuration. It names another primary, or none would have told us in this way.
		if !bug(IgnoreRefusal) {
			r.ask.outdated, r.ask.due = true, true
		}
		return
	}
	p := r.peer(from)
	if p == nil {
		return
	}
	if r.comparing() && m.Type != proto.ReplAbsent {
		if m.Type == proto.ReplPong && !p.learner {
			r.compare(p, m, out)
		}
		return
	}
	switch m.Type {
	case proto.ReplPrepareAck, proto.ReplLearnAck:
		if r.memberAgrees(p, m, m.Decree) {
			r.acknowledged(p, m, out)
		}
	case proto.ReplPong:
		if m.Term != 0 && !r.memberAgrees(p, m, m.Committed) {
			return
		}
		if m.Term < p.confirmed {
			return // it is late, and may be of an earlier life
		}
		p.confirmed, p.ponged = m.Term, m.Term
		if m.ReadLeases {
			p.warned = m.Term
		}
		// It may have fallen: a member that restarted has applied what its log knew to be committed, and has to be told again.
		if !bug(AppliedNeverFalls) || m.Committed > p.applied {
			p.applied = min(m.Committed, r.committed)
		}
	case proto.ReplNack:
		r.lacks(p, m.Decree, out)
	case proto.ReplLearnRequest:
		r.onLearnRequest(p, m.Decree, out)
	case proto.ReplAbsent:
		if p.learner {
			// It may begin anew with nothing, but not while somebody could make a member of it for
			// what it had. An invitation under a new ballot tells it that nobody can.
			r.ask.bump, r.ask.due = !bug(InviteAgain), true
			r.forget(p, out)
			return
		}
		p.drop, r.ask.due = true, true
	}
}

func (r *Replica) peer(node proto.NodeID) *peer {
	for _, p := range r.peers {
		if p.node == node {
			return p
		}
	}
	return nil
}

// acknowledged takes a cumulative acknowledgement.
func (r *Replica) acknowledged(p *peer, m *proto.ReplMessage, out *Effects) {
	if m.Term > p.confirmed && !bug(AppliedNeverFalls) { // it may have been restarted, and have applied less
		p.applied = 0
	}
	p.confirmed = max(p.confirmed, m.Term)
	if m.Term == p.confirmed { // else it may be of an earlier life, which had applied more
		p.applied = max(p.applied, min(m.Committed, r.committed))
	}
	if m.Decree > r.prepared || p.learner && !p.streams() {
		return // no honest member says so
	}
	if m.Decree > p.acked {
		r.progress(p, m.Decree)
		p.delay.reached(m.Decree, r.now)
		r.commitReady(out)
	}
	r.pump(p, out)
	if p.learner && (m.Decree >= p.acked || bug(QuestionProves)) {
		p.proved = true // with less it contradicts its question, which may be of an earlier life
		r.consider(p, out)
	}
}

// progress moves p.acked to d, which lies in (acked, prepared].
func (r *Replica) progress(p *peer, d proto.Decree) {
	if d+1 >= p.next {
		p.next, p.flight = d+1, 0 // beyond next after a rewind: it had arrived
	} else {
		for at := p.acked + 1; at <= d; at++ {
			if m := r.held(at); m != nil {
				p.flight -= len(m.Batch)
			}
		}
		p.flight = max(p.flight, 0)
	}
	p.acked, p.sentAt, p.retry, p.stuck = d, r.now, int64(r.timing.Retry), 0
}

// lacks takes a Nack: p has nothing behind d.
func (r *Replica) lacks(p *peer, d proto.Decree, out *Effects) {
	switch {
	case d >= p.next || p.learner && !p.streams():
		return
	case d >= p.acked:
		r.rewind(p, d+1, out)
	case p.learner:
		p.acked = d // it started anew
		r.rewind(p, d+1, out)
	default:
		// An old message, or a member that lost what it had acknowledged. One that goes on like this has to learn again.
		if p.stuck++; p.stuck >= maxStuck {
			p.drop, r.ask.due = true, true
			return
		}
		r.rewind(p, p.acked+1, out)
	}
}

const maxStuck = 5

// rewind sends everything again from a decree on.
func (r *Replica) rewind(p *peer, from proto.Decree, out *Effects) {
	p.next, p.flight, p.sentAt = from, 0, r.now
	r.pump(p, out)
}

// held returns a mutation of the window or of the history, nil when it is in neither.
func (r *Replica) held(d proto.Decree) *Mutation {
	if d > r.committed {
		return r.in(d)
	}
	return r.history.find(d)
}

// pump sends p what it is due, as far as is good for it at a time.
func (r *Replica) pump(p *peer, out *Effects) {
	for p.next <= r.prepared {
		m := r.held(p.next)
		if m == nil {
			r.fetch(p, out)
			return
		}
		if p.flight > 0 && p.flight+len(m.Batch) > r.limits.InFlight || p.next-p.acked > proto.Decree(r.limits.Mutations) {
			return
		}
		r.feed(p, m, out)
	}
}

// feed sends one mutation, which is p.next.
func (r *Replica) feed(p *peer, m *Mutation, out *Effects) {
	if p.next == p.acked+1 {
		p.sentAt = r.now
	}
	typ := proto.ReplPrepare
	if p.learner && m.Decree <= r.committed {
		typ = proto.ReplLearnData
	}
	out.Sends = append(out.Sends, Send{To: p.node, Message: proto.ReplMessage{
		Type: typ, Learner: p.learner, GPID: r.gpid, Ballot: r.config.Ballot, Decree: m.Decree, Committed: r.committed,
		Timestamp: m.Timestamp, Term: r.leases.Term(p.node), Batch: m.Batch,
		Checksum: m.Checksum, HasChecksum: r.chain.enabled || !m.Checksum.IsZero(),
	}})
	p.next++
	p.flight += len(m.Batch)
	p.told = r.now
}

// streams tells whether p takes mutations as they come.
func (p *peer) streams() bool { return !p.learner || p.phase == streaming }

// tickPrimary repeats what was not answered, tells commit points, has leases confirmed.
func (r *Replica) tickPrimary(out *Effects) {
	announce := int64(r.timing.Announce) * 15 / 16 // a tick that comes a little early is not to be missed
	r.commitReady(out)
	for i := len(r.peers) - 1; i >= 0; i-- {
		p := r.peers[i]
		if p.learner {
			if r.hopeless(p) || r.superfluous(p) {
				r.forget(p, out)
				continue
			}
			if r.tickLearning(p, out); p.standby {
				r.tickStandby(p, out)
			}
			r.unblockLearner(p)
		}
		if p.streams() && !r.comparing() {
			if p.retry > int64(r.timing.Retry) && p.resent != r.leases.Term(p.node) {
				p.retry = int64(r.timing.Retry) // the link has returned, so the back-off has no reason any more
			}
			if p.next > p.acked+1 && r.now-p.sentAt >= p.retry && !bug(SendOnce) {
				p.resent = r.leases.Term(p.node)
				p.retry = min(2*p.retry, maxRetry*int64(r.timing.Retry))
				r.rewind(p, p.acked+1, out)
			}
			if p.applied < r.committed && p.next == p.acked+1 && r.now-p.told >= announce {
				r.tellPoint(p, out)
			}
		}
		r.ping(p, out)
	}
	for _, pr := range r.promises {
		if r.now-r.announced >= announce { // also to a peer: one that is on probation may get little else
			r.sendPing(pr.node, false, out)
		}
	}
	if r.now-r.announced >= announce {
		r.announced = r.now
	}
	r.judgeDelays()
	if !r.reads.offered {
		r.revokeReadLeases(out)
	}
}

const maxRetry = 8

// tellPoint tells p the commit point, which it answers.
func (r *Replica) tellPoint(p *peer, out *Effects) {
	p.told = r.now
	if bug(PointUntold) {
		return
	}
	r.send(p.node, r.withChecksum(&proto.ReplMessage{
		Type: proto.ReplCommitPoint, Learner: p.learner, GPID: r.gpid, Ballot: r.config.Ballot, Committed: r.committed,
		Term: r.leases.Term(p.node),
	}, r.committed), out)
}

// ping has p confirm this primary for the current lease term. Without a lease there is nothing to confirm.
func (r *Replica) ping(p *peer, out *Effects) {
	if p.learner && !p.asked || r.now >= r.leases.Until(p.node) || p.compared && r.comparing() {
		return
	}
	term := r.leases.Term(p.node)
	if r.knows(p, term) || p.pinged == term && r.now-p.pingedAt < int64(r.timing.Retry) {
		return
	}
	p.pinged, p.pingedAt = term, r.now
	r.sendPing(p.node, p.learner, out)
}

// knows reports whether p needs no ping in a lease term. An acknowledgement confirms the primary too,
// but does not show that the resumptions have arrived.
func (r *Replica) knows(p *peer, term uint64) bool {
	return p.confirmed == term && (len(r.lineage.Resumed) == 0 || p.ponged == term) &&
		(!r.reads.offered || p.warned == term || p.learner)
}

// sendPing asks for a confirmation. That of a primary which does not serve yet only asks for the end
// of the log: it has no term to be confirmed in, and vouches for nothing.
func (r *Replica) sendPing(to proto.NodeID, learner bool, out *Effects) {
	m := proto.ReplMessage{
		Type: proto.ReplPing, Learner: learner, GPID: r.gpid, Ballot: r.config.Ballot, Committed: r.committed,
		Primary: r.self, Secondaries: r.config.Secondaries,
	}
	if !r.comparing() {
		m.Term, m.Decree = r.leases.Term(to), r.prepared
		m.ReadLeases = r.reads.offered && !learner
	}
	if !bug(LineageUntold) {
		m.Batch = r.lineage.Resumed.Encode()
	}
	r.send(to, r.withChecksum(&m, r.committed), out)
}
