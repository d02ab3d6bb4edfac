package consensus

import (
	"bytes"

	"pegasus/netcore/proto"
)

// follower is what a secondary or learner keeps of its primary, all of it under config.Ballot.
type follower struct {
	point     proto.Decree // the primary's commit point
	term      uint64       // of its leases, the newest heard
	accused   bool         // meta was asked to replace it: it must not be confirmed any more
	left      bool         // it was told that this replica was rolled back
	polled    bool         // the last ping was of a primary that does not serve yet
	unwritten bool         // the ballot came with a message and is not yet stored beside the store
	checked   bool         // it sends checksums
	matched   proto.Decree // up to here its history is known to equal the own one
	nacked    proto.Decree
	nackedAt  int64

	// As learner.
	installing bool // the driver replaces the store
	fed        bool // the primary has added to what is here
	heardAt    int64
}

// follow takes a message of a node that is primary under the message's ballot.
func (r *Replica) follow(from proto.NodeID, m *proto.ReplMessage, out *Effects) {
	var resumed proto.Resumptions
	if m.Type == proto.ReplLearnInvite || m.Type == proto.ReplPing {
		resumed = proto.ParseResumptions(m.Batch)
	}
	followed := r.lineage.Followed
	switch {
	case m.Ballot <= 0:
		return
	case m.Ballot < r.config.Ballot:
		if bug(NoBallotCheck) && m.Type == proto.ReplPrepare {
			r.send(from, &proto.ReplMessage{
				Type: proto.ReplPrepareAck, GPID: r.gpid, Ballot: m.Ballot, Decree: m.Decree, Term: m.Term,
			}, out)
			return
		}
		r.send(from, &proto.ReplMessage{Type: proto.ReplRefuse, GPID: r.gpid, Ballot: r.config.Ballot}, out)
		return
	case m.Ballot < r.floor:
		r.send(from, &proto.ReplMessage{Type: proto.ReplRefuse, GPID: r.gpid, Ballot: r.floor}, out)
		return
	case r.failed:
		// Also to an invitation: what is here may have made somebody ask for the promotion of this
		// learner, see answer.
		r.send(from, &proto.ReplMessage{Type: proto.ReplAbsent, GPID: r.gpid, Ballot: m.Ballot}, out)
		return
	case m.Type == proto.ReplLearnInvite && r.Forked(resumed) != "" && !bug(LearnOverFork):
		r.quarantine(r.Forked(resumed), from, m.Ballot, out)
		return
	case r.installsFork(resumed) && !bug(InvitedWhileInstalling):
		return // the primary repeats the invitation, and Forked then sees the outcome
	case m.Type == proto.ReplLearnInvite && r.savesUndecided(resumed, from, m.Ballot, out):
		if m.Ballot > r.config.Ballot && !bug(ServeWhileSaving) { // a deposed primary must stop serving meanwhile
			r.adoptFrom(from, m, Inactive, out)
		}
		return
	case r.missedInvitation(m) && !bug(LearnUninvited):
		r.send(from, &proto.ReplMessage{Type: proto.ReplAbsent, GPID: r.gpid, Ballot: m.Ballot}, out)
		return
	case m.Ballot > r.config.Ballot || r.config.Primary.IsZero():
		r.adoptFrom(from, m, r.roleFor(m), out)
	case from != r.config.Primary:
		return
	case r.role == Inactive && m.Learner:
		r.becomeLearner(out)
	case !r.known && !m.Primary.IsZero():
		r.learnMembers(m.Secondaries)
	}
	r.follower.heardAt = r.now
	r.follower.term = max(r.follower.term, m.Term)
	if r.role != Secondary && r.role != Learner {
		// The former primary hears of its successor in this way; that it knows now is what the successor waits for.
		if bug(MuteWhenReplaced) {
			return
		}
		r.send(from, &proto.ReplMessage{Type: proto.ReplRefuse, GPID: r.gpid, Ballot: r.config.Ballot}, out)
		return
	}
	r.inherit(resumed, followed, out)
	if r.follower.installing && !bug(FollowWhileInstalling) {
		return
	}
	if !r.sharesHistory(m, out) {
		return
	}
	// With checksums the shorter history may be the later one, so a primary that compares needs a pong.
	asked := m.Type == proto.ReplPing && m.Term == 0 && m.HasChecksum
	if r.rolledBack(m.Committed) && !asked && !bug(StayRolledBack) && !bug(TrustRolledBackTail) {
		if reason := r.Forked(resumed); reason != "" {
			r.quarantine(reason, from, m.Ballot, out)
		} else {
			r.leave(out)
		}
		return
	}
	switch m.Type {
	case proto.ReplPrepare, proto.ReplLearnData:
		r.onPrepare(m, out)
	case proto.ReplCommitPoint:
		r.onCommitPoint(m, out)
	case proto.ReplPing:
		r.target = max(r.target, m.Decree)
		r.vouch()
		if r.follower.polled = m.Term == 0; r.follower.polled {
			r.pong(0, out)
		} else {
			term := r.confirm()
			r.expectReadLeases(term != 0 && m.ReadLeases)
			r.pong(term, out)
		}
	case proto.ReplLearnInvite:
		r.requestLearn(out)
	case proto.ReplLearnCheckpoint:
		r.onLearnCheckpoint(from, m, out)
	}
}

// adoptFrom takes the configuration from a message of its primary.
func (r *Replica) adoptFrom(from proto.NodeID, m *proto.ReplMessage, role Role, out *Effects) {
	if m.Ballot > r.stable && !bug(BallotInMemory) {
		out.Persist = m.Ballot
	}
	r.adopt(&Config{Ballot: m.Ballot, Primary: from, Secondaries: m.Secondaries}, !m.Primary.IsZero(), role, out)
	r.follower.unwritten = m.Ballot > r.stable && !bug(ApplyBeforeLineage)
}

// roleFor is the role that a primary's message under a new ballot gives this replica. A ping to a replica outside of the
// configuration tells a former primary that it is one no more.
func (r *Replica) roleFor(m *proto.ReplMessage) Role {
	switch {
	case m.Learner || m.Type == proto.ReplLearnInvite || m.Type == proto.ReplLearnData || m.Type == proto.ReplLearnCheckpoint:
		return Learner
	case m.Type == proto.ReplPing && !contains(m.Secondaries, r.self):
		return Inactive
	default:
		return Secondary
	}
}

// onPrepare logs the next mutation of the primary.
func (r *Replica) onPrepare(m *proto.ReplMessage, out *Effects) {
	r.advance(m.Committed)
	d := m.Decree
	switch {
	case d <= r.verified:
		r.applyReady(out)
		if r.logged >= d {
			r.acknowledge(out)
		}
		return
	case d > r.verified+1:
		r.applyReady(out)
		if bug(SkipNack) && r.role == Secondary || bug(LearnWithHole) && r.role == Learner {
			r.acknowledgeUpTo(d, out)
			return
		}
		r.nack(out)
		return
	case d <= r.prepared && (r.in(d).repeats(m) && !bug(LogAgain) || bug(KeepConflictTail)):
		// Logged already, before a restart or under an older ballot. To log it again would drop what lies behind it, which may be
		// committed and of which this may be the last copy when this primary dies before it has sent it.
		r.verified, r.follower.fed = d, true
	case !r.hasRoom(len(m.Batch)):
		return // the primary sends again
	default:
		if d <= r.prepared {
			r.cut(d)
			r.replaced = true
		}
		mu := Mutation{
			Ballot: m.Ballot, Decree: d, Committed: min(r.follower.point, d), Timestamp: m.Timestamp, Batch: m.Batch,
			Checksum: m.Checksum,
		}
		out.Append = append(out.Append, *r.push(&mu))
		r.verified, r.follower.fed = d, true
	}
	r.follower.matched = max(r.follower.matched, d)
	r.applyReady(out)
	if r.logged >= d || bug(AckBeforeSync) {
		r.acknowledge(out)
	}
}

// repeats tells whether a prepare is of the same mutation: its ballot may have changed, its content never does.
func (own *Mutation) repeats(m *proto.ReplMessage) bool {
	return own.Ballot == m.Ballot || own.Timestamp == m.Timestamp && own.Checksum == m.Checksum && bytes.Equal(own.Batch, m.Batch)
}

// hasRoom bounds the window of a follower. The primary's limits keep it far below, so what does not fit was not sent in earnest.
func (r *Replica) hasRoom(batch int) bool {
	most := r.limits.Bytes // of the primary's window
	if r.limits.Largest > most {
		most += r.limits.Largest
	}
	return r.window.count < 2*r.limits.Mutations && (r.window.count == 0 || r.window.bytes+batch <= 2*most)
}

// advance takes a commit point. What is committed is in the log of every member, and no member ever replaces it: it was
// prepared under some ballot with every member's acknowledgement, and each later primary was one of them. So a secondary's own
// tail is the primary's up to the commit point, whatever ballots it carries. A learner was no member; it trusts only what it
// was sent.
//
// Only the register can say that this is a member. A replica that began with nothing may be fed by
// one deposed primary, and then be taken by another for the member that was here before it. Until
// the register has spoken it trusts no more than what was logged under the present ballot.
func (r *Replica) advance(point proto.Decree) {
	r.follower.point = max(r.follower.point, point)
	to := r.provenUpTo(min(r.follower.point, r.prepared))
	if to <= r.verified || r.role != Secondary && !bug(LearnerTrustsPoint) {
		return
	}
	if bug(StayRolledBack) && r.rolledBack(r.follower.point) {
		return
	}
	if r.informed || r.in(to).Ballot == r.config.Ballot || bug(MemberByHearsay) {
		r.verified = to
	}
}

// inform takes note that the register has spoken. A secondary that has heard its primary first may
// have refused prepares meanwhile, and asks for them at once.
func (r *Replica) inform(out *Effects) {
	was, verified := r.informed, r.verified
	if r.informed = true; was || r.role != Secondary || r.follower.installing {
		return
	}
	if r.advance(r.follower.point); r.verified > verified {
		r.applyReady(out)
		r.nack(out)
		r.acknowledge(out)
	}
}

func (r *Replica) onCommitPoint(m *proto.ReplMessage, out *Effects) {
	r.advance(m.Committed)
	r.applyReady(out)
	if m.Committed > r.verified {
		r.nack(out)
		return
	}
	r.acknowledge(out)
}

// applyReady commits what the primary has committed and the own log holds durably. It waits until
// the ballot is stored: the log forgets its ballots with a flush, and a restart would then mistake
// what was applied for writes that the group has lost.
func (r *Replica) applyReady(out *Effects) {
	if r.follower.unwritten {
		return
	}
	to := min(r.follower.point, r.verified, r.logged)
	if bug(CommitBeyondLog) {
		to = min(r.follower.point, r.verified)
		r.logged = max(r.logged, to)
	}
	for r.committed < to {
		r.commitFront(out)
	}
	if r.trust != trusted {
		r.vouch()
	}
}

// acknowledge tells the primary what is durable here, confirms it, and says what is applied.
func (r *Replica) acknowledge(out *Effects) {
	d := min(r.verified, r.logged)
	if bug(AckBeforeSync) {
		d = r.verified
	}
	r.acknowledgeUpTo(d, out)
}

// acknowledgeUpTo waits until the ballot would survive a restart. Otherwise a primary of an older one could replace afterwards
// what is acknowledged here: not everything that is verified under a ballot is logged again under it.
func (r *Replica) acknowledgeUpTo(d proto.Decree, out *Effects) {
	if r.config.Ballot > r.stable && !bug(AckBeforeBallot) {
		return
	}
	typ := proto.ReplPrepareAck
	if r.role == Learner {
		typ = proto.ReplLearnAck
	}
	r.send(r.config.Primary, r.withChecksum(&proto.ReplMessage{
		Type: typ, GPID: r.gpid, Ballot: r.config.Ballot, Decree: d, Committed: r.committed, Term: r.confirm(),
	}, min(d, r.prepared)), out)
}

func (r *Replica) ballotDurable(b proto.Ballot, out *Effects) {
	if f := &r.follower; f.unwritten && b >= r.config.Ballot {
		if f.unwritten = false; !f.installing && (r.role == Secondary || r.role == Learner) {
			r.applyReady(out)
		}
	}
	if b <= r.stable {
		return
	}
	r.stable = b
	if r.config.Ballot <= b && !r.follower.installing && (r.role == Secondary || r.role == Learner) {
		r.acknowledge(out)
	}
}

// nack asks for what is missing, once per hole and a while: everything behind a lost prepare arrives with the same hole.
func (r *Replica) nack(out *Effects) {
	f := &r.follower
	if f.nacked == r.verified && r.now-f.nackedAt < int64(r.timing.Retry) && f.nackedAt != 0 {
		return
	}
	f.nacked, f.nackedAt = r.verified, r.now
	r.send(r.config.Primary, &proto.ReplMessage{
		Type: proto.ReplNack, GPID: r.gpid, Ballot: r.config.Ballot, Decree: r.verified,
	}, out)
}

// confirm returns the lease term in which the primary is confirmed, 0 for none, and keeps the promise in mind.
//
// The own ask to replace the primary may have been granted without the answer having arrived; then confirming it would let it
// serve reads beside its successor. So from the ask on nothing is confirmed until the register is known to have moved.
//
// Nor does a replica confirm anything that has no ballot on disk: if it were closed and opened now,
// only another ping would bring it back into the group.
func (r *Replica) confirm() uint64 {
	f := &r.follower
	if f.accused && !bug(PongThoughAsked) || f.term == 0 || r.stable == 0 && !bug(ConfirmUnwritten) {
		return 0
	}
	for i := range r.promises {
		if p := &r.promises[i]; p.node == r.config.Primary {
			p.ballot = r.config.Ballot
			return f.term
		}
	}
	if !bug(ForgetPromise) {
		r.promises = append(r.promises, promise{node: r.config.Primary, ballot: r.config.Ballot})
	}
	return f.term
}

// released takes note that a node is at a ballot: what was promised to it for an older one no longer matters.
func (r *Replica) released(node proto.NodeID, b proto.Ballot, out *Effects) {
	for i := range r.promises {
		if p := r.promises[i]; p.node == node && (p.ballot < b || bug(ReleaseAtOnce)) {
			if p.readLeases && !bug(ReleaseEndsReadLeases) {
				r.promises[i], r.reads.stoppedAt = promise{}, r.now // see awaitStoppedPrimaries
				return
			}
			r.promises = append(r.promises[:i], r.promises[i+1:]...)
			if r.role == Primary {
				r.commitReady(out)
			}
			return
		}
	}
}

// tickSecondary accuses a primary whose leases have all ended. Secondaries do it one after the other, so that the first usually
// succeeds before the next one tries.
func (r *Replica) tickSecondary() {
	f := &r.follower
	if f.accused || !r.leases.Expired(r.config.Primary, r.now) && !(bug(AccuseEarly) && r.now-f.heardAt > int64(r.timing.Lease)) {
		r.ask.accuseAt = 0
		return
	}
	if r.ask.accuseAt == 0 {
		rank := 0
		for rank < len(r.config.Secondaries) && r.config.Secondaries[rank] != r.self {
			rank++
		}
		r.ask.accuseAt = r.now + int64(rank)*int64(r.timing.Announce)*2
	}
}

func contains(nodes []proto.NodeID, n proto.NodeID) bool {
	for i := range nodes {
		if nodes[i] == n {
			return true
		}
	}
	return false
}
