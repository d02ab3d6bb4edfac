package recovery

import (
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// A leader cannot tell from its state whether that was restored from a snapshot. If it was, a
// register may name a member that missed later changes, whose requests fit the register and would
// be granted ballots that are in use. Only the reports of other replicas reveal that. So the leader
// waits for them, and skips ballots when it has to go on without them.

// IsAhead reports whether a replica knows a configuration that its register has never had.
func IsAhead(id proto.NodeID, r *proto.ReplicaReport, p *state.Partition) bool {
	usurped := r.Ballot == p.Ballot && r.Role == RolePrimary && !p.Primary.IsZero() && p.Primary != id
	return r.Failure == "" && (r.Ballot > p.Ballot || usurped) && !plantedbug.Is(control.KeepStaleRegister)
}

// SkipBallots returns a ballot above all that unreachable replicas may know, given the highest
// known one. The lost part of the meta state may have skipped ballots too, so the result grows with
// the wall clock.
func SkipBallots(known proto.Ballot, now control.Now) proto.Ballot {
	if plantedbug.Is(control.SkipWithoutClock) {
		return known + proto.BallotGap
	}
	return max(known+proto.BallotGap, proto.Ballot(now.Unix)*proto.BallotGap)
}

// heardFrom reports whether a server has reported its replicas to this leader.
func (c *Controller) heardFrom(id proto.NodeID) bool {
	m := c.Member(id)
	return m != nil && m.Welcomed() != 0
}

// unheardMembers counts the members of a partition that have not reported to this leader.
func (c *Controller) unheardMembers(p *state.Partition) (n int) {
	for _, id := range p.Secondaries {
		if !c.heardFrom(id) {
			n++
		}
	}
	if !p.Primary.IsZero() && !c.heardFrom(p.Primary) {
		n++
	}
	return n
}

// startedCold reports whether this leader took office soon after all meta servers had started, as
// they must after a restore. An ordinary fail-over waits for no reports.
func (c *Controller) startedCold() bool {
	return c.LeadingSince()-c.FirstLeaderAt() < 3*int64(c.opt.Grace)
}

// awaitsReports reports whether a server that knows better may be about to call: any server within
// a grace of a cold start, and a member within a grace of the one that asks.
func (c *Controller) awaitsReports(now control.Now, asker control.Member, p *state.Partition) bool {
	grace := int64(c.opt.Grace)
	switch {
	case !c.startedCold() || p.Primary.IsZero() || plantedbug.Is(control.GrantBeforeReports):
		return false
	case now.Mono-asker.Welcomed() < grace && c.unheardMembers(p) > 0:
		return true
	case now.Mono-c.LeadingSince() >= grace || c.allHeard:
		return false
	}
	for m := range c.Members() {
		if m.Welcomed() == 0 && c.State().Node(m.ID()).Address.IsValid() {
			return true
		}
	}
	c.allHeard = true
	return false
}

// MustDefer reports whether a valid change of a register has to wait because that may be stale.
func (c *Controller) MustDefer(now control.Now, asker control.Member, u *proto.UpdateConfig) bool {
	g := u.Config.GPID
	p := c.State().Partition(g)
	if c.Ahead(g) && !plantedbug.Is(control.GrantWhileAhead) || c.awaitsReports(now, asker, p) {
		return true
	}
	switch u.Type {
	case proto.CTUpgradeToPrimary:
		return !c.heardFrom(u.Node) // it may have used the ballot already
	case proto.CTAddSecondary, proto.CTUpgradeToSecondary:
		return c.unconfirmed(p) // a new member confirms nothing, and would keep LeavesAlone from applying
	}
	return false
}

// unconfirmed reports whether only one of several members has reported to this leader.
func (c *Controller) unconfirmed(p *state.Partition) bool {
	return p.Members() > 1 && c.unheardMembers(p) == p.Members()-1
}

// LeavesAlone reports whether a valid change removes the only other member, which has not reported.
// Such a change skips ballots: the asker then records where it went on, and a replica that returns
// with more is quarantined.
func (c *Controller) LeavesAlone(u *proto.UpdateConfig) bool {
	p := c.State().Partition(u.Config.GPID)
	removes := u.Type == proto.CTRemove || u.Type == proto.CTDowngradeToInactive ||
		u.Type == proto.CTUpgradeToPrimary && u.Node == u.From
	return removes && p.Members() == 2 && c.unconfirmed(p) && !plantedbug.Is(control.AloneWithoutGap)
}
