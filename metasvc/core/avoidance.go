package core

import (
	"slices"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// slowHandOverTimeout is how long a server on probation may take to hand over before it is
// exchanged. The server gives up after a second.
const slowHandOverTimeout = 2 * time.Second

// awaitsSlowHandOver reports whether a primary on probation has been asked to hand over. That
// proposal outlasts other changes of the configuration: such a primary tends to lose leases and
// remove members, and each removal would otherwise restart slowHandOverTimeout.
func (c *Core) awaitsSlowHandOver(g proto.GPID, primary proto.NodeID) bool {
	as := c.asks[g]
	return as != nil && as.to != nil && as.typ == proto.CTUpgradeToPrimary && as.to.probation &&
		as.to.id == primary && c.st.App(g.App).Available()
}

// avoidance rearranges one partition so that its writes wait for no server or link on probation.
// Only the links of the primary carry replication, so another primary avoids a bad link without the
// loss of a member.
type avoidance struct {
	c *Core
	g proto.GPID
	a *state.App
	p *state.Partition
}

func (c *Core) avoiding(g proto.GPID, a *state.App) avoidance {
	return avoidance{c, g, a, &a.Partitions[g.Part]}
}

// barred reports whether writes should not wait for a server.
func (v avoidance) barred(id proto.NodeID) bool {
	n := v.c.network
	return n.InForce() && (n.OnProbation(id) || n.LinkOnProbation(v.p.Primary, id))
}

// affected reports whether a member is barred.
func (v avoidance) affected() bool {
	return v.c.network.InForce() && (v.barred(v.p.Primary) || slices.ContainsFunc(v.p.Secondaries, v.barred))
}

// enoughWithout reports whether the other working members could take writes.
func (v avoidance) enoughWithout(id proto.NodeID) bool {
	working := 0
	for _, n := range append([]proto.NodeID{v.p.Primary}, v.p.Secondaries...) {
		if n != id && v.c.well(n, v.g) {
			working++
		}
	}
	return working >= int(v.c.MinReplicas(v.a)) || plantedbug.Is(control.ProbationBelowMinimum)
}

// betterPrimary returns the sound secondary with the fewest primaries that has good links to all
// members and to the server also, or nil.
func (v avoidance) betterPrimary(also proto.NodeID) (best *member) {
	others := append([]proto.NodeID{v.p.Primary, also}, v.p.Secondaries...)
	for _, id := range v.p.Secondaries {
		m := v.c.byID[id]
		if m == nil || !m.usable() || m.probation || m.failure(v.g) != "" || m.lacks(v.g) != "" || v.c.st.Node(id).Mode != state.NodeInService ||
			slices.ContainsFunc(others, func(n proto.NodeID) bool { return v.c.network.LinkOnProbation(id, n) }) {
			continue
		}
		if best == nil || m.primaries < best.primaries {
			best = m
		}
	}
	return best
}

// exchange makes a secondary the primary, and the primary a secondary, if the primary keeps its
// leases but should go and cannot hand over. The new primary serves once the former primary knows
// of the exchange.
func (v avoidance) exchange(now Now, primary *member, out *Effects) bool {
	c := v.c
	if primary == nil || !primary.probation && !primary.cutOff || plantedbug.Is(control.NeverExchangePrimary) {
		return false
	}
	as := c.asks[v.g]
	cannotHandOver := !primary.usable() || c.network.Unreliable(primary.id) || as != nil && as.typ == proto.CTUpgradeToPrimary
	// A primary that does not reach the leader cannot have a member removed either.
	stuck := primary.cutOff && slices.ContainsFunc(v.p.Secondaries, func(id proto.NodeID) bool { return !c.well(id, v.g) || v.barred(id) })
	if !stuck && !(primary.probation && cannotHandOver) {
		return false
	}
	best := v.betterPrimary(proto.NodeID{})
	if best == nil || best.reports.of(v.g).Ballot != v.p.Ballot {
		return false
	}
	u := proto.UpdateConfig{Config: v.a.Config(v.g.Part), Type: proto.CTUpgradeToPrimary, Node: best.id, From: primary.id}
	u.Config.Ballot++
	if c.recoverer.MustDefer(now, best, &u) {
		return false
	}
	delete(c.plans, v.g)
	if seq := c.propose(&state.Reconfigure{Update: u}, waiter{}, out); seq != 0 {
		c.changing[v.g] = seq
	}
	return true
}

// relieve hands over a barred primary, or removes a barred secondary.
func (v avoidance) relieve(primary *member) (act action, ok bool) {
	if !v.affected() {
		return act, false
	}
	badLink := slices.ContainsFunc(v.p.Secondaries, func(id proto.NodeID) bool { return v.c.network.LinkOnProbation(primary.id, id) })
	if primary.probation && !plantedbug.Is(control.KeepSlowPrimary) || badLink {
		if best := v.betterPrimary(proto.NodeID{}); best != nil {
			return action{typ: proto.CTUpgradeToPrimary, node: best.id, to: primary}, true
		}
	}
	for _, id := range v.p.Secondaries {
		if v.barred(id) && v.enoughWithout(id) && !primary.probation {
			return action{typ: proto.CTRemove, node: id, to: primary}, true
		}
	}
	return act, false
}

// standbyCandidate returns the member that was lost last. A group that is too small to take writes
// falls back on an earlier one that is barred: a new primary does not inherit the standbys.
func (v avoidance) standbyCandidate() proto.NodeID {
	drops := v.p.LastDrops
	if v.p.Members() < int(v.c.MinReplicas(v.a)) {
		for _, id := range slices.Backward(drops) {
			if m := v.c.byID[id]; m != nil && m.alive && v.barred(id) && !v.p.IsMember(id) {
				return id
			}
		}
	}
	return drops[len(drops)-1]
}

// restore handles the former member of an incomplete group that is or was barred: it finds a
// primary that reaches it, keeps it as a standby, or readmits it. ok is false if the group may look
// for another server.
func (v avoidance) restore(now Now, primary *member, out *Effects) (act action, ok bool) {
	c, report := v.c, primary.reports.of(v.g)
	if !c.network.InForce() && len(report.Standby) == 0 {
		return act, false
	}
	if _, known := c.dropped[v.g]; !known && len(report.Standby) > 0 {
		c.dropped[v.g] = now.Mono
	}
	for _, id := range report.Standby {
		m := c.byID[id]
		switch {
		case m == nil || v.p.IsMember(id) || v.barred(id) || !c.takes(m):
		case now.Mono-c.leadingSince < 2*int64(c.opt.Grace), m.learning >= c.addLimit():
			return act, true // a new leader has no verdicts yet
		default:
			return action{typ: proto.CTAddSecondary, node: id, to: primary}, true
		}
	}
	for _, id := range report.Learners {
		if v.barred(id) && !v.p.IsMember(id) && !slices.Contains(report.Standby, id) {
			v.proposeStandby(now, id, primary, out)
		}
	}
	if len(v.p.LastDrops) == 0 {
		return act, false
	}
	last := c.byID[v.standbyCandidate()]
	if last == nil || !last.alive || !v.barred(last.id) || v.p.IsMember(last.id) || c.st.Node(last.id).Mode != state.NodeInService ||
		c.st.BlackListed(last.id) || last.failure(v.g) != "" || last.gaveUp(v.g) || c.misfit(last, v.g, v.p) {
		return act, false
	}
	if best := v.betterPrimary(last.id); best != nil && !last.probation {
		return action{typ: proto.CTUpgradeToPrimary, node: best.id, to: primary}, true
	}
	if !slices.Contains(report.Learners, last.id) {
		v.proposeStandby(now, last.id, primary, out)
	}
	return act, false
}

// proposeStandby sends a proposal that changes no configuration, so it is not tracked like other
// proposals.
func (v avoidance) proposeStandby(now Now, id proto.NodeID, primary *member, out *Effects) {
	if now.Mono >= v.c.standbyAgain[v.g] && !plantedbug.Is(control.NoStandby) {
		v.c.standbyAgain[v.g] = now.Mono + int64(assignTimeout)
		v.c.sendProposal(now, v.g, action{typ: proto.CTAddSecondary, node: id, to: primary, standby: true}, out)
	}
}
