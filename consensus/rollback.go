package consensus

import (
	"fmt"
	"slices"

	"pegasus/netcore/proto"
)

// trust says whether a replica is known to hold every write that it ever acknowledged. Its own disk
// cannot show that: a snapshot, or a store without its log, looks like the state after a crash.
type trust uint8

const (
	trusted   trust = iota // it began empty in this process, or has been compared since
	unchecked              // it was read from a disk, or its register has skipped ballots
	recording              // as primary: no member is ahead, and all are storing the resumption
)

// recoveredState describes the disk that a replica was read from.
type recoveredState struct {
	fromDisk  bool
	followed  proto.Ballot
	committed proto.Decree
	checksum  proto.HistoryChecksum
}

// restoreLineage restores the lineage that was stored with the ballot. Call it after the log
// replay.
func (r *Replica) restoreLineage(from *Restored) {
	r.lineage = from.Lineage
	if r.lineage.Followed == 0 || r.restored > from.Ballot || bug(FollowedIsBallot) {
		r.lineage.Followed = r.restored
	}
	r.recovered = recoveredState{followed: r.lineage.Followed, committed: r.committed, checksum: from.Checksum}
	r.recovered.fromDisk = r.restored > 0 || from.Recovered && !bug(TrustWithoutBallot)
	if r.recovered.fromDisk && !bug(ServeUncompared) {
		r.trust = unchecked
	}
}

// Lineage is what the driver stores with the ballot.
func (r *Replica) Lineage() proto.Lineage { return r.lineage }

// ---- the primary's side

// comparing reports whether the register names this replica as primary and it may not serve yet.
func (r *Replica) comparing() bool { return r.trust != trusted && r.role == Primary }

// compare handles a member's answer to a primary that has not served yet. A member that is ahead
// becomes the primary. It may only have more writes in flight, but that cannot be distinguished
// from a rollback, and committing such writes is safe in either case.
func (r *Replica) compare(p *peer, m *proto.ReplMessage, out *Effects) {
	if r.trust == recording && m.Timestamp != 0 && m.Timestamp <= int64(r.config.Ballot) {
		return // see pong
	}
	ahead := r.outranks(m)
	if bug(CompareCommittedOnly) {
		ahead = m.Committed > r.prepared
	}
	p.compared, p.delay = !ahead, delay{}
	if ahead && !r.handOver.active() {
		r.handOver = handOver{to: p.node, since: r.now, asked: true}
		r.ask.due, r.ask.at = true, r.now
	}
	r.conclude(out)
}

// conclude ends the comparison once every member has answered or has been removed. A removed member
// may have had more, so the end of the log is recorded before any new write. Mutations that this
// replica received again as a secondary must be durable in its log first. The members store the
// record too, or a new write could outlive it on a member that crashes and then leads.
func (r *Replica) conclude(out *Effects) {
	waits := func(p *peer) bool { return !p.learner && !p.compared }
	if r.trust == trusted || r.handOver.active() || slices.ContainsFunc(r.peers, waits) {
		return
	}
	if r.trust == recording {
		if !r.saving || bug(ResumeBeforeDurable) {
			r.resume(out)
		}
		return
	}
	if r.logged < r.prepared && !bug(ResumeBeforeLogged) {
		return
	}
	if r.want > 1 && !bug(ResumeUnrecorded) {
		at := proto.Resumption{Ballot: r.config.Ballot, Decree: r.prepared}
		if r.chain.enabled && !bug(ResumeByPosition) {
			at.Proposed = r.checksumAt(r.prepared).Ballot
		}
		r.lineage.Resumed = r.lineage.Resumed.With(at)
		r.trust, r.saving, out.SaveLineage = recording, true, true
		if !bug(ResumeBeforeMembers) {
			r.pollMembers(out)
		}
		r.conclude(out)
		return
	}
	r.resume(out)
}

// pollMembers starts a round of pings that every member must answer before the primary serves.
func (r *Replica) pollMembers(out *Effects) {
	for _, p := range r.peers {
		if !p.learner {
			p.compared, p.pinged = false, 0
			p.delay.sample(1, r.now) // a member that never answers is removed for being slow
			r.ping(p, out)
		}
	}
}

// resume lets the primary start serving.
func (r *Replica) resume(out *Effects) {
	r.trust, out.StateChanged = trusted, true
	for _, p := range r.peers {
		p.pinged = 0
	}
	r.address(out)
}

func (r *Replica) lineageDurable(out *Effects) {
	r.saving = false
	switch {
	case r.role == Primary && r.trust == recording:
		r.conclude(out)
	case r.role == Secondary && r.follower.polled:
		r.pong(0, out)
	case r.role == Learner && !r.follower.installing:
		r.requestLearn(out)
	}
}

// ---- the follower's side

// pong answers a ping. Its Timestamp is 1 more than the ballot of the newest resumption that is
// known to be stored, because 0 comes from a release that stores none.
func (r *Replica) pong(term uint64, out *Effects) {
	m := proto.ReplMessage{
		Type: proto.ReplPong, GPID: r.gpid, Ballot: r.config.Ballot, Decree: r.prepared,
		Committed: r.committed, Term: term, Timestamp: 1, ReadLeases: r.reads.held.offered,
	}
	if n := len(r.lineage.Resumed); n > 0 && !r.saving {
		m.Timestamp += int64(r.lineage.Resumed[n-1].Ballot)
	}
	if r.follower.polled {
		r.withChecksum(&m, r.prepared)
	} else {
		r.withChecksum(&m, r.committed)
	}
	m.Trusted = m.HasChecksum && r.trust == trusted && r.informed
	r.send(r.config.Primary, &m, out)
}

// rolledBack reports whether the primary has committed more than this secondary holds, which it
// cannot have done without this secondary's acknowledgement.
func (r *Replica) rolledBack(point proto.Decree) bool {
	return r.trust != trusted && r.role == Secondary && point > r.prepared
}

// missedInvitation reports whether a primary takes this replica for its learner although the disk
// does not record the invitation, which carries the resumptions. It has to be invited again.
func (r *Replica) missedInvitation(m *proto.ReplMessage) bool {
	return m.Learner && m.Type != proto.ReplLearnInvite && r.trust != trusted && r.role == Inactive &&
		r.lineage.Followed < m.Ballot
}

// leave asks the primary to remove this rolled-back secondary, which then catches up as a learner.
func (r *Replica) leave(out *Effects) {
	r.send(r.config.Primary, &proto.ReplMessage{Type: proto.ReplAbsent, GPID: r.gpid, Ballot: r.config.Ballot}, out)
	out.RolledBack = !r.follower.left
	r.follower.left = true
}

// vouch trusts a secondary that holds all that a serving primary had prepared when it pinged. That
// was after the restart, so it includes all that the secondary had acknowledged before.
func (r *Replica) vouch() {
	reached := r.provenUpTo(min(r.verified, r.logged)) >= r.target || bug(TrustAtFirstPing)
	if r.role == Secondary && r.informed && r.target > 0 && reached {
		r.trust = trusted
	}
}

// inherit takes the resumptions that a primary sends with an invitation or a ping. followed is the
// ballot that this replica had followed before that message.
func (r *Replica) inherit(from proto.Resumptions, followed proto.Ballot, out *Effects) {
	merged := r.lineage.Resumed
	for _, at := range from {
		merged = merged.With(at)
	}
	if n := len(from); n > 0 && (followed < from[n-1].Ballot || !slices.Equal(merged, r.lineage.Resumed)) {
		r.lineage.Resumed, r.saving, out.SaveLineage = merged, true, true
	}
}

// Forked returns why this replica holds writes that a group with these resumptions has lost, or "".
func (r *Replica) Forked(resumed proto.Resumptions) string {
	known := r.committed
	for i := range r.window.count { // a restart would apply what its records say is committed
		known = max(known, r.window.at(i).Committed)
	}
	if at, forked := resumed.Omits(r.lineage.Followed, known, r.checksumAt(min(known, r.prepared))); forked {
		return lostWrites(known, at.Decree)
	}
	// A snapshot of an abandoned branch on a member follows the present ballot before it is compared.
	at, forked := resumed.Omits(r.recovered.followed, r.recovered.committed, r.recovered.checksum)
	if forked && r.chain.enabled && r.trust != trusted && !bug(OverwriteShorterBranch) {
		return lostWrites(r.recovered.committed, at.Decree)
	}
	return ""
}

// installsFork reports whether the checkpoint that is being installed may hold writes that a group
// with these resumptions has lost. Following that group now would pass them off as its own.
func (r *Replica) installsFork(resumed proto.Resumptions) bool {
	unknown := proto.HistoryChecksum{Ballot: r.lineage.Followed} // the highest that it can have
	_, forked := resumed.Omits(r.lineage.Followed, r.incoming, unknown)
	return r.follower.installing && forked
}

func lostWrites(committed, resumed proto.Decree) string {
	return fmt.Sprintf("it holds writes that its partition has lost: it has committed decree %d, "+
		"and the partition went on from decree %d of a replica that was rolled back", committed, resumed)
}

// quarantine fails a replica that must not be overwritten, and notifies the primary that invited
// it.
func (r *Replica) quarantine(reason string, primary proto.NodeID, b proto.Ballot, out *Effects) {
	out.Quarantine = reason
	r.logFailed(out)
	r.send(primary, &proto.ReplMessage{Type: proto.ReplAbsent, GPID: r.gpid, Ballot: b}, out)
}
