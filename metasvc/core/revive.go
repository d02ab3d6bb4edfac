package core

import (
	"fmt"
	"slices"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/core/recovery"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Partitions whose register names nobody who could serve, and what people are told of them (DDD, in Apache Pegasus' words).
//
// A register never loses its last member by a failure: when all are dead, the first that returns serves or is taken over
// from. What remains: tables that were recalled, registers that are older than what nodes know (a restored backup of the
// meta group), and members that are gone for ever, about which only an operator may decide, because whoever is put in their
// place lacks what they had.

// revive finds out who may take over an orphan: the primary at the drop, which has all that was acknowledged. It must be
// known to have the replica still, by its own word.
func (c *Core) revive(now Now, g proto.GPID, p *state.Partition, out *Effects) {
	id := p.LastDrops[len(p.LastDrops)-1]
	m := c.byID[id]
	if m == nil || !m.usable() || !c.holds(now, m, g) {
		return
	}
	c.appoint(&state.Appoint{GPID: g, Ballot: p.Ballot, Next: p.Ballot + 1, Node: id}, waiter{}, out)
}

// holds tells whether a node has a replica, open or closed. A node that has never said which closed ones it has, is believed
// to have it after a while: it refuses to serve what it does not have.
func (c *Core) holds(now Now, m *member, g proto.GPID) bool {
	if r, ok := m.reports[g]; ok {
		return r.Failure == ""
	}
	if _, ok := m.closed[g]; ok {
		return true
	}
	return m.statusAt == 0 && now.Mono-m.welcomed > 2*int64(c.opt.Grace)
}

// appoint proposes a new register with one member.
func (c *Core) appoint(a *state.Appoint, w waiter, out *Effects) {
	delete(c.plans, a.GPID)
	c.settled(a.GPID)
	if seq := c.propose(a, w, out); seq != 0 {
		c.changing[a.GPID] = seq
	}
}

// misfit tells whether a node has a replica that does not fit the history that a partition goes on with since a rupture.
// What is known of a closed replica is too little to say that it fits.
func (c *Core) misfit(m *member, g proto.GPID, p *state.Partition) bool {
	if p.Rupture == 0 || p.IsMember(m.id) {
		return false
	}
	r, reported := m.reports[g]
	_, closed := m.closed[g]
	return closed && !reported || reported && r.Failure == "" && r.Ballot < p.Rupture && r.Committed > p.Kept
}

// clearAway has the nodes set aside what does not fit, so that they learn the partition from nothing.
func (c *Core) clearAway(now Now, g proto.GPID, p *state.Partition, out *Effects) {
	if p.Rupture == 0 {
		return
	}
	c.visit(len(c.members))
	for _, m := range c.members {
		if m.usable() && c.misfit(m, g, p) && now.Mono-m.cleared[g] >= clearAgain {
			if m.cleared == nil {
				m.cleared = make(map[proto.GPID]int64)
			}
			m.cleared[g] = now.Mono
			c.sendDiscard(m, g, p.Ballot, out)
		}
	}
}

// clearAgain is how soon a node is told again.
const clearAgain = 5e9

// reconcile cures a register that is older than what nodes know. It waits until all nodes that are registered have spoken,
// or had the time for it. The new member is one that has all that any of them knows to be committed.
// It skips the ballots that an absent node may know.
func (c *Core) reconcile(now Now, g proto.GPID, p *state.Partition, out *Effects) {
	if now.Mono-c.leadingSince < 3*int64(c.opt.Grace) {
		c.visit(len(c.members))
		for _, m := range c.members {
			if !m.usable() && c.st.Node(m.id).Address.IsValid() {
				return
			}
		}
	}
	var candidates []recovery.Candidate
	stale, highest := false, p.Ballot
	c.visit(len(c.holders.of(g)))
	for _, m := range slices.SortedFunc(slices.Values(c.holders.of(g)), func(a, b *member) int { return compareIDs(a.id, b.id) }) {
		r := m.reports.of(g)
		if recovery.IsAhead(m.id, r, p) && m.alive && !m.cutOff && !m.usable() {
			return // it is reconnecting
		}
		stale, highest = stale || recovery.IsAhead(m.id, r, p), max(highest, r.Ballot)
		if r.Failure == "" && m.usable() {
			candidates = append(candidates, recovery.Candidate{Node: m.id, Report: *r})
		}
	}
	next := recovery.SkipBallots(highest, now)
	if plantedbug.Is(control.ReconcileWithoutGap) {
		next = highest + 1
	}
	switch best, _ := recovery.ChooseReplica(candidates); {
	case !stale:
		delete(c.ahead, g)
	case !best.IsZero():
		c.appoint(&state.Appoint{GPID: g, Ballot: p.Ballot, Next: next, Node: best, Rupture: true,
			Kept: c.byID[best].reports.of(g).Committed}, waiter{}, out)
	}
}

// appointByHand is an operator's word about a dead partition: a forced ASSIGN_PRIMARY.
// cutAfter is nil unless it is the last resort for a damaged log.
func (c *Core) appointByHand(now Now, g proto.GPID, id proto.NodeID, cutAfter *proto.Decree, w waiter, out *Effects) {
	answer := func(err proto.ErrCode) { c.answerResult(w, state.Result{Err: err}, out) }
	p, m := c.st.Partition(g), c.byID[id]
	switch {
	case c.Level() <= proto.LevelFreezed:
		answer(proto.ErrStateFreezed)
	case cutAfter != nil && c.st.ClusterVersion() < clusterversion.DamagedLogRevival:
		answer(proto.ErrNotImplemented) // an older meta server would apply Appoint without its Damage
	case m == nil || !m.usable() || cutAfter == nil && !c.holds(now, m, g):
		answer(proto.ErrObjectNotFound)
	case cutAfter != nil && !recovery.Offers(m.reports.of(g), *cutAfter):
		answer(proto.ErrInvalidVersion) // the operator has accepted another loss
	case c.deadReason(g, p) == "":
		answer(proto.ErrInvalidState) // somebody serves it, or is about to
	case c.changing[g] != 0:
		answer(proto.ErrBusy)
	default:
		next := p.Ballot
		c.visit(len(c.members))
		for _, o := range c.members {
			next = max(next, o.reports.of(g).Ballot)
			if _, closed := o.closed[g]; closed && o.reports.of(g).Ballot == 0 {
				next = max(next, recovery.SkipBallots(p.Ballot, now))
			}
		}
		a := &state.Appoint{GPID: g, Ballot: p.Ballot, Next: next + 1, Node: id, Rupture: true, Kept: m.reports.of(g).Committed}
		if cutAfter != nil {
			a.Damage, a.Kept = m.reports.of(g).Damage, *cutAfter
		}
		for _, o := range c.holders.of(g) {
			// The gap tells servers with a damaged log to keep their copy of it.
			if d := o.reports.of(g).Damage; d != nil {
				a.Next = max(a.Next, recovery.SkipBallots(max(next, d.Ballot), now))
			}
		}
		c.appoint(a, w, out)
	}
}

// deadReason tells why a partition has nobody to serve it; empty when it has.
func (c *Core) deadReason(g proto.GPID, p *state.Partition) string {
	state := func(id proto.NodeID) string {
		m := c.byID[id]
		switch {
		case m == nil || !m.alive:
			return "not alive"
		case m.failure(g) != "":
			return recovery.Failure(m.reports.of(g))
		}
		return ""
	}
	switch {
	case p.Fresh():
		if id := c.keeper(g); !id.IsZero() {
			return fmt.Sprintf("never assigned as far as the meta servers know, but %s has a replica", c.name(id))
		}
		return ""
	case p.Orphan():
		last := p.LastDrops[len(p.LastDrops)-1]
		why := state(last)
		if why == "" {
			why = "not known to have the replica"
		}
		return fmt.Sprintf("no members left; the last one, %s, is %s", c.name(last), why)
	}
	why := state(p.Primary)
	if why == "" {
		return ""
	}
	for _, n := range p.Secondaries {
		if state(n) == "" {
			return ""
		}
	}
	reason := fmt.Sprintf("primary %s: %s", c.name(p.Primary), why)
	for _, n := range p.Secondaries {
		reason += fmt.Sprintf("; secondary %s: %s", c.name(n), state(n))
	}
	return reason
}

// keeper returns a node with a closed replica of a partition that is believed to be new; zero if there is none.
func (c *Core) keeper(g proto.GPID) (id proto.NodeID) {
	c.visit(len(c.members))
	for _, m := range c.members {
		if _, ok := m.closed[g]; ok {
			return m.id
		}
	}
	return id
}

// allSpoke tells whether every node has said what lies on its disks, or had the time for it.
func (c *Core) allSpoke(now Now) bool {
	if now.Mono-c.leadingSince >= 3*int64(c.opt.Grace) {
		return true
	}
	c.visit(len(c.members))
	for _, m := range c.members {
		if c.st.Node(m.id).Address.IsValid() && (!m.usable() || m.statusAt == 0) {
			return false
		}
	}
	return true
}
