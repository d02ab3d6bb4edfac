package consensus

import (
	"math"

	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// asking is what a replica wants of meta's register. Wishes are conditions that are looked at again each time, not a queue of
// requests: whatever was asked under a ballot, only one ask can be accepted, and any acceptance makes the others void. What was
// asked may be accepted at any time until the ballot moves, so a replica that has changed its mind asks for a new ballot.
type asking struct {
	due      bool // conditions may have changed in this step
	asked    bool // under this ballot, without an answer that settles it
	bump     bool // the ballot has to move, with the same members
	outdated bool // somebody knows a higher ballot
	wanted   bool // a change is wanted, so no read lease is granted
	at       int64
	wait     int64
	accuseAt int64
}

// handOver is a planned change of the primary: stop, let everything in flight commit, ask.
type handOver struct {
	to    proto.NodeID
	since int64
	// asked: meta may have made the other one primary, so serving cannot go on under this ballot.
	asked bool
}

func (h *handOver) active() bool { return !h.to.IsZero() || h.asked }

// configure takes a configuration from meta's register.
func (r *Replica) configure(c *Config, out *Effects) {
	if c.Ballot < r.config.Ballot && !bug(BallotFalls) {
		return
	}
	if c.Ballot == r.config.Ballot && !r.config.Primary.IsZero() {
		switch {
		case c.Primary != r.config.Primary:
			// The register was rolled back. This replica stays with the primary that it has, so the
			// other one commits nothing with its help, until the register has a higher ballot.
			out.BallotReused = true
		case !r.known:
			r.learnMembers(c.Secondaries)
		}
		return
	}
	role := Inactive
	switch {
	case r.failed:
	case c.Primary == r.self:
		role = Primary
	case contains(c.Secondaries, r.self):
		role = Secondary
	}
	if role == Primary && r.config.Ballot > 0 && c.Ballot-r.config.Ballot >= proto.BallotGap && !bug(TrustAcrossGap) {
		r.trust = unchecked // others may have gone on under the ballots that were skipped
	}
	// A disk that was rolled back may have forgotten any ballot up to the first that the register tells.
	used := c.Ballot == r.restored || !r.informed && !bug(ReuseForgottenBallot)
	if role == Primary && r.recovered.fromDisk && used && !bug(ReuseDecree) {
		// It may have been primary under this ballot before it restarted, and may have sent
		// prepares that its log has lost. Decrees must not be used twice under one ballot, so it
		// takes a new one before it acts. So does one that is alone: it may have asked meta to
		// promote a learner, which would become a member without what is committed since.
		r.adopt(c, true, Inactive, out)
		r.ask.bump, r.ask.due = true, true
		return
	}
	r.adopt(c, true, role, out)
}

// learnMembers completes a configuration of which a message told only ballot and primary.
func (r *Replica) learnMembers(secondaries []proto.NodeID) {
	r.config.Secondaries = append(r.config.Secondaries[:0], secondaries...)
	r.known = true
	r.ask.due = true
}

// adopt makes c the configuration. Nothing that was asked, promised by others, or half done under the old ballot remains.
func (r *Replica) adopt(c *Config, known bool, role Role, out *Effects) {
	invariant.Assertf(c.Ballot >= r.config.Ballot, "%v: ballot %d after %d", r.gpid, c.Ballot, r.config.Ballot)
	was := r.role
	r.inheritReadLeases()
	if was == Primary && role != Primary {
		r.resign(out)
		r.scheduleStepDownNotice(c.Primary)
	}
	r.config.Ballot, r.config.Primary, r.known = c.Ballot, c.Primary, known
	r.config.Secondaries = append(r.config.Secondaries[:0], c.Secondaries...)
	r.follower = follower{point: r.committed, installing: r.follower.installing, heardAt: r.now}
	if role == Primary && !contains(c.Secondaries, r.suspect) {
		out.FailedOver = r.suspect
	}
	r.ask, r.suspect = asking{due: true}, proto.NodeID{}
	r.handOver, r.target = handOver{}, 0
	if !bug(VerifiedForEver) {
		r.verified = r.committed
	}
	if bug(DropTail) && role != Primary {
		r.cut(r.committed + 1)
	}
	r.role = role
	if role != Inactive {
		r.vowed, r.lineage.Followed = r.config.Ballot, r.config.Ballot
	}
	out.StateChanged = true
	if role != Primary {
		if !bug(HandOverServes) {
			r.peers = nil
		}
		return
	}
	if was != Primary {
		r.found = r.prepared
	}
	r.lead(out)
}

// becomeLearner begins to learn under a ballot in which this replica was nothing so far.
func (r *Replica) becomeLearner(out *Effects) {
	r.role, r.vowed, r.lineage.Followed = Learner, r.config.Ballot, r.config.Ballot
	r.follower.heardAt = r.now
	out.StateChanged = true
}

// lead begins a ballot as its primary: everything that is not committed is prepared again under it, at every member. What this
// replica has found in its log may be committed already, elsewhere; so reads wait until all of it is.
func (r *Replica) lead(out *Effects) {
	// A table that wants one replica has two while that moves, and a restart forgets whom this one
	// was waiting for. So only the one server of a cluster serves at once.
	r.holdUntil = 0
	if r.recovered.fromDisk && (r.want > 1 || r.leases != nil && !r.sole) && !bug(NoHoldAfterRestart) {
		// Whom it confirmed before the restart counts its lease by another clock.
		r.holdUntil = r.born + int64(clockSpread(r.timing.Lease))
	}
	r.holdUntil = max(r.holdUntil, r.reads.earlierUntil)
	r.verified = r.prepared
	for i := len(r.promises) - 1; i >= 0; i-- {
		if r.promises[i].node == r.self {
			r.promises = append(r.promises[:i], r.promises[i+1:]...)
		}
	}
	old := r.peers
	r.peers, r.learners = nil, 0
	members := make([]peer, len(r.config.Secondaries)) // side by side in memory
	for i, n := range r.config.Secondaries {
		members[i] = peer{
			node: n, required: true, acked: r.committed, next: r.committed + 1, sentAt: r.now, retry: int64(r.timing.Retry),
		}
		r.peers = append(r.peers, &members[i])
	}
	for _, p := range old {
		switch {
		case !p.learner:
		case p.drop || contains(r.config.Secondaries, p.node):
			out.Release = append(out.Release, p.node)
		default:
			r.learners++
			r.peers = append(r.peers, p)
			p.required, p.asked, p.confirmed, p.retry = false, false, 0, int64(r.timing.Retry)
			if p.phase != shipping {
				p.phase = invited
			}
		}
	}
	if r.learners == 0 {
		r.history.clear()
	}
	r.ownDelay = delay{}
	if r.trust == trusted {
		r.address(out)
		return
	}
	r.trust = unchecked
	r.pollMembers(out)
	r.conclude(out)
}

// address sends every member and learner what it needs first from a primary that serves.
func (r *Replica) address(out *Effects) {
	for _, p := range r.peers {
		if p.learner {
			if p.phase == invited {
				r.invite(p, out)
			}
			continue
		}
		r.ping(p, out)
		r.pump(p, out)
	}
	r.commitReady(out)
}

// resign stops serving. What was proposed and is not committed stays in the log and may commit under a later configuration, so
// its clients learn that the outcome is unknown.
func (r *Replica) resign(out *Effects) {
	if r.role != Primary {
		return
	}
	for i := range r.window.count {
		m := r.window.at(i)
		if len(m.Tokens) > 0 {
			out.Rejects = append(out.Rejects, Reject{Tokens: m.Tokens, Err: proto.ErrTimeout})
			m.Tokens = m.Tokens[:0]
		}
	}
	for _, p := range r.peers {
		if p.learner {
			out.Release = append(out.Release, p.node)
		}
	}
	r.learners = 0
	r.history.clear()
}

// drive asks meta for what is wanted, at once when it is new and again after a growing while.
func (r *Replica) drive(out *Effects) {
	r.ask.due = false
	if r.config.Primary.IsZero() {
		return
	}
	a, ok := r.wanted()
	r.ask.wanted = ok
	if !ok || r.ask.asked && r.now < r.ask.at || !r.endReadLeases(out) {
		return
	}
	retry := int64(r.timing.Retry)
	r.ask.asked = true
	if bug(AskOnce) {
		retry = math.MaxInt64 / 32
	}
	r.ask.wait = min(max(2*r.ask.wait, retry), maxRetry*retry)
	r.ask.at = r.now + r.ask.wait
	r.follower.accused = r.role == Secondary && r.known
	switch {
	case r.role == Secondary:
		r.suspect = r.config.Primary
	case a.Type == proto.CTRemove && !r.peer(a.Node).drop:
		r.suspect = a.Node
	}
	if a.Type == proto.CTUpgradeToSecondary {
		p := r.peer(a.Node)
		p.asked = true
		p.required = !bug(CountLearnerLate)
		r.ping(p, out)
	}
	if a.Type == proto.CTRemove && bug(RemoveBeforeAnswer) {
		r.peer(a.Node).required = false
		r.commitReady(out)
	}
	out.Asks = append(out.Asks, a)
}

// wanted is the change that the replica wants most.
func (r *Replica) wanted() (Ask, bool) {
	switch {
	case r.role == Secondary:
		return r.takeOver()
	case r.config.Primary != r.self:
		return Ask{}, false
	case r.failed:
		return r.giveUp()
	case r.role != Primary && !r.ask.bump:
		return Ask{}, false
	case r.role != Primary:
		return r.renew(), true
	}
	for _, p := range r.peers {
		if !p.learner && (p.drop || r.leases.Lost(p.node, r.now) && !r.mayBeAlone() && !bug(KeepDeadMember)) {
			return Ask{Type: proto.CTRemove, Node: p.node, Config: r.next(r.self, p.node, proto.NodeID{})}, true
		}
	}
	r.watchHandOver()
	if r.handOver.asked {
		to := r.handOver.to
		if !to.IsZero() {
			return Ask{Type: proto.CTUpgradeToPrimary, Node: to, Config: r.next(to, to, r.self)}, true
		}
		return r.renew(), true
	}
	if r.ask.bump || r.ask.outdated {
		return r.renew(), true
	}
	for _, p := range r.peers {
		if p.learner && p.asked && p.drop && !bug(ChangeOfMind) {
			return r.renew(), true // it counts until then, and another promotion may be refused for ever
		}
	}
	for _, p := range r.peers {
		if r.ready(p) || p.learner && p.asked && !p.drop {
			return Ask{Type: proto.CTUpgradeToSecondary, Node: p.node, Config: r.next(r.self, proto.NodeID{}, p.node)}, true
		}
	}
	if r.ask.asked && !bug(ChangeOfMind) {
		return r.renew(), true // what was asked is not wanted any more, but may still be accepted
	}
	return Ask{}, false
}

// mayBeAlone tells whether this member reaches too few others to take writes, and has not for long. Then it may be the one that
// is cut off while the others could go on together, so it leaves the register to them for a grace; if nobody moves it, it acts
// after all. A lease is shorter than a grace, so whoever is cut off knows it before it may accuse anybody.
func (r *Replica) mayBeAlone() bool {
	return r.aloneSince != 0 && r.now-r.aloneSince < int64(r.timing.Grace) && !bug(IsolatedActs)
}

// watchReach keeps aloneSince. A node whose process died is out of reach although its lease may
// last for a while; the grace begins when that has ended, so that the others, who wait for as much,
// come first.
func (r *Replica) watchReach() {
	reached, since := 1, r.now
	for _, n := range r.config.Secondaries {
		switch until := r.leases.Until(n); {
		case n == r.self:
		case r.now >= until:
		case r.leases.Lost(n, r.now):
			since = max(since, until)
		default:
			reached++
		}
	}
	switch {
	case reached >= r.min:
		r.aloneSince = 0
	case r.aloneSince == 0:
		r.aloneSince = since
	}
}

// next is the configuration after this one, without one node and with another as secondary; either may be zero.
func (r *Replica) next(primary, without, with proto.NodeID) Config {
	c := Config{Ballot: r.config.Ballot + 1, Primary: primary}
	for _, n := range r.config.Secondaries {
		if n != without && n != primary {
			c.Secondaries = append(c.Secondaries, n)
		}
	}
	if !with.IsZero() {
		c.Secondaries = append(c.Secondaries, with)
	}
	return c
}

// renew asks for a new ballot with the same members. It also serves to learn the register when this replica is behind it.
func (r *Replica) renew() Ask {
	return Ask{
		Type: proto.CTPrimaryForceUpdateBallot, Node: r.self, Config: r.next(r.self, proto.NodeID{}, proto.NodeID{}),
	}
}

// takeOver asks for the place of a primary that is dead, as far as its leases tell.
func (r *Replica) takeOver() (Ask, bool) {
	accused := r.follower.accused
	if !accused && (r.ask.accuseAt == 0 || r.now < r.ask.accuseAt || !r.leases.Expired(r.config.Primary, r.now) && !bug(AccuseEarly) || r.mayBeAlone()) {
		return Ask{}, false
	}
	if !r.known {
		// The members are not known, only who is primary. This is sure to be refused, with the register as the answer.
		c := Config{Ballot: r.config.Ballot, Primary: r.self}
		return Ask{Type: proto.CTUpgradeToPrimary, Node: r.self, Config: c}, true
	}
	return Ask{Type: proto.CTUpgradeToPrimary, Node: r.self, Config: r.next(r.self, proto.NodeID{}, proto.NodeID{})}, true
}

// giveUp asks that the secondary with the most follow this primary, whose log failed. Any is safe.
// One that has not led under this ballot knows its secondaries by name only. Their logs may have
// failed as well, and then they give up in the same way; so with each ballot it is the next one's
// turn, or two of them could pass the lead to each other for ever.
func (r *Replica) giveUp() (Ask, bool) {
	var best *peer
	for _, p := range r.peers {
		if !p.learner && !r.leases.Lost(p.node, r.now) && (best == nil || p.acked > best.acked) {
			best = p
		}
	}
	var to proto.NodeID
	switch {
	case best != nil:
		to = best.node
	case len(r.peers) == 0:
		turn := int(r.config.Ballot)
		for i := range r.config.Secondaries {
			n := r.config.Secondaries[(turn+i)%len(r.config.Secondaries)]
			if to.IsZero() && !r.leases.Lost(n, r.now) {
				to = n
			}
		}
	}
	return Ask{Type: proto.CTUpgradeToPrimary, Node: to, Config: r.next(to, to, proto.NodeID{})}, !to.IsZero()
}

// startHandOver is meta's proposal that another member become primary.
func (r *Replica) startHandOver(to proto.NodeID) {
	p := r.peer(to)
	if r.role != Primary || p == nil || p.learner || r.handOver.active() || r.comparing() {
		return
	}
	r.handOver = handOver{to: to, since: r.now}
	r.ask.due = true
}

// watchHandOver moves a hand-over on: it is asked for once nothing is in flight, and given up when that takes too long. Once
// asked it cannot be given up, because meta may have granted it; then only the register ends it.
func (r *Replica) watchHandOver() {
	h := &r.handOver
	if h.asked && bug(GiveUpHandOver) && r.now-h.since >= int64(r.timing.HandOver) {
		*h = handOver{}
	}
	if h.to.IsZero() || h.asked {
		return
	}
	p := r.peer(h.to)
	switch {
	case r.acting() && r.window.count == 0 && p.acked == r.prepared:
		h.asked = true
		r.ask.at = r.now // not later because of an earlier ask
	case r.now-h.since >= int64(r.timing.HandOver) && !bug(EndlessHandOver):
		*h = handOver{}
	}
}

// askRefused gives up a hand-over that meta does not want. Earlier copies of the ask may be under way, so the ballot has to
// move before serving goes on.
func (r *Replica) askRefused() {
	if r.role == Primary && r.handOver.asked {
		r.handOver.to = proto.NodeID{}
		if bug(ServeWhenRefused) {
			r.handOver = handOver{}
		}
		r.ask.due = true
	}
}
