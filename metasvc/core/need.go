package core

import (
	"cmp"
	"slices"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/core/recovery"
	"pegasus/metasvc/state"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// treat looks at a partition and proposes what it needs. It returns true when the partition needs something that cannot
// be done now, so that it is looked at again.
func (c *Core) treat(now Now, g proto.GPID, out *Effects) (again bool) {
	a := c.st.App(g.App)
	if a == nil || !a.Available() {
		return false
	}
	p := &a.Partitions[g.Part]
	if p.Fresh() && !c.ahead[g] {
		return false // it waits elsewhere
	}
	if as := c.asks[g]; as != nil && as.to != nil {
		return false // its end is noticed
	}
	if c.changing[g] != 0 {
		return false // likewise
	}
	if c.ahead[g] || p.Orphan() {
		if c.autoFrozen() {
			return true // too few servers have reported to choose a history
		}
		if c.ahead[g] {
			c.reconcile(now, g, p, out)
		} else {
			c.revive(now, g, p, out)
		}
		return c.changing[g] == 0 && !c.sound(a, g)
	}
	act, wait := c.need(now, g, a, out)
	if act.to != nil {
		c.ask(now, g, act, out)
		return false
	}
	if !wait {
		delete(c.dropped, g)
		delete(c.asks, g)
	}
	return wait
}

// need tells what is to be done for a partition: an action, or to wait, or nothing.
func (c *Core) need(now Now, g proto.GPID, a *state.App, out *Effects) (act action, wait bool) {
	p := &a.Partitions[g.Part]
	primary := c.byID[p.Primary]
	avoid, frozen := c.avoiding(g, a), c.autoFrozen()
	if avoid.exchange(now, primary, out) {
		return action{}, true
	}
	if primary == nil || !primary.alive {
		return c.takeOver(now, g, p, primary)
	}
	if !primary.usable() {
		return action{}, true
	}
	if p.CutLog && recovery.CutDue(p, primary.reports.of(g)) {
		return action{typ: proto.CTAssignPrimary, node: primary.id, to: primary, cutAfter: new(p.Kept)}, false
	}
	if since, ok := c.appointed[g]; ok {
		if primary.reports.of(g).Ballot < p.Ballot && now.Mono-since < int64(assignTimeout) {
			return action{}, true
		}
		delete(c.appointed, g)
	}
	planned := false
	if !frozen {
		if act, planned = c.planned(g, a, primary); act.to != nil {
			return act, false
		}
	}
	if primary.failure(g) != "" {
		best := c.bestSecondary(now, g, p)
		if best == nil {
			return action{}, true // a failed primary cannot change its group
		}
		return action{typ: proto.CTUpgradeToPrimary, node: best.id, to: primary}, false
	}
	for _, n := range p.Secondaries {
		// The primary removes a secondary that it finds dead or failed. This is for what it cannot see.
		// During a freeze it may be the leader that is cut off.
		if m := c.byID[n]; m == nil || m.failure(g) != "" || c.longDead(now, m) && !frozen {
			return action{typ: proto.CTRemove, node: n, to: primary}, false
		}
	}
	if act, ok := c.relieve(now, g, a, primary); ok {
		return act, false
	}
	if act, ok := avoid.relieve(primary); ok {
		if c.reliefs >= maxReliefs {
			return action{}, true
		}
		act.relief = true
		return act, false
	}
	switch want := int(a.Info.MaxReplicaCount); {
	case planned: // it has to wait, but only for what is not urgent
		return action{}, true
	case p.Members() < want:
		return c.grow(now, g, a, primary, out)
	case p.Members() > want && !frozen:
		return action{typ: proto.CTRemove, node: c.mostLoaded(p), to: primary}, false
	}
	return action{}, !c.sound(a, g)
}

// longDead tells whether a node has been dead for as long as it took to find it dead. What the members can do about it
// they would have done by then. A node that reports a stalled disk is left to the members' leases:
// the others may be waiting for the same storage.
func (c *Core) longDead(now Now, m *member) bool {
	return !m.alive && now.Mono-m.heard > 2*int64(c.opt.Grace) && !m.reportedStall(now)
}

// takeOver decides about a partition whose primary is dead. Its secondaries act by themselves, sooner than meta notices;
// meta helps when none of them did.
func (c *Core) takeOver(now Now, g proto.GPID, p *state.Partition, primary *member) (act action, wait bool) {
	if primary != nil && !c.longDead(now, primary) {
		return action{}, true
	}
	if best := c.bestSecondary(now, g, p); best != nil {
		return action{typ: proto.CTUpgradeToPrimary, node: best.id, to: best}, false
	}
	return action{}, true
}

// bestSecondary returns the usable and healthy secondary that all clients can reach, if there is
// one, then the one that prepared most as far as reported, then the one with fewest primaries, then
// the first one. Any is safe; the one with most has the least to catch up.
func (c *Core) bestSecondary(now Now, g proto.GPID, p *state.Partition) *member {
	var best *member
	for _, n := range p.Secondaries {
		m := c.byID[n]
		if m == nil || !m.usable() || m.failure(g) != "" {
			continue
		}
		r := m.reports.of(g)
		if best == nil || cmp.Or(cmp.Compare(r.Ballot, best.reports.of(g).Ballot), cmp.Compare(control.Recency(leaderView{c}, now, best), control.Recency(leaderView{c}, now, m)),
			cmp.Compare(r.Prepared, best.reports.of(g).Prepared), cmp.Compare(best.primaries, m.primaries)) > 0 {
			best = m
		}
	}
	return best
}

// vainSearch is how many searches one in vain counts for besides itself: others may have more luck,
// but not all of them at the cost of everything else.
const vainSearch = 3

// grow finds a node for another secondary.
func (c *Core) grow(now Now, g proto.GPID, a *state.App, primary *member, out *Effects) (act action, wait bool) {
	p := &a.Partitions[g.Part]
	learners, avoid, report := 0, c.avoiding(g, a), primary.reports.of(g)
	for _, n := range report.Learners {
		if !p.IsMember(n) && !slices.Contains(report.Standby, n) && !avoid.barred(n) {
			learners++
		}
	}
	if p.Members()+learners >= int(a.Info.MaxReplicaCount) {
		return action{}, true
	}
	if act, ok := avoid.restore(now, primary, out); ok {
		return act, act.to == nil
	}
	if last := c.awaited(now, g, a); last != nil {
		if c.mayReturn(last, avoid) {
			return action{}, true
		}
		c.retryUntilVerdict(now, g, last)
	}
	if !c.autoFrozen() {
		c.clearAway(now, g, p, out)
	}
	m := c.newcomer(g, p)
	if m == nil || m.learning >= c.addLimit() {
		c.saw(vainSearch * len(c.open.nodes))
		return action{}, true // as with primaries: to take another node would leave the cluster uneven
	}
	return action{typ: proto.CTAddSecondary, node: m.id, to: primary}, false
}

// awaited returns the member that was lost last, if the group can afford to wait for it rather than
// copy everything to another node: while enough members remain, and not for ever.
func (c *Core) awaited(now Now, g proto.GPID, a *state.App) *member {
	p := &a.Partitions[g.Part]
	at, known := c.dropped[g]
	if !known || len(p.LastDrops) == 0 || p.Members() < int(c.MinReplicas(a)) || now.Mono-at > c.assignDelay() {
		return nil
	}
	last := p.LastDrops[len(p.LastDrops)-1]
	m := c.byID[last]
	// A node that lost its address to another one does not come back: its disk was wiped, or its machine replaced.
	if m == nil || !c.st.Node(last).Address.IsValid() || c.st.BlackListed(last) {
		return nil
	}
	if c.avoiding(g, a).affected() {
		return nil // writes stay slow until there is another member
	}
	return m
}

// mayReturn reports whether a former member cannot rejoin now, but is expected to.
func (c *Core) mayReturn(m *member, avoid avoidance) bool {
	mode := c.st.Node(m.id).Mode
	return (!m.usable() || avoid.barred(m.id)) && mode != state.NodeLeaving || mode == state.NodeDraining || mode == state.NodeDrained
}

// verdictTime is how long a network fault may take to cause a probation. Peers without traffic to a
// server notice the loss of large packets only by their probes.
const verdictTime = 15 * time.Second

// retryUntilVerdict gives a former member with an intact replica another attempt to rejoin. The
// cause of its failure may be a network fault, and a server on probation keeps its replicas.
func (c *Core) retryUntilVerdict(now Now, g proto.GPID, m *member) {
	as := c.asks[g]
	if as == nil || as.avoid != m.id || now.Mono-c.dropped[g] >= int64(verdictTime) || !c.network.enabled() {
		return
	}
	_, open := m.reports[g]
	_, closed := m.closed[g]
	if (open || closed) && m.failure(g) == "" {
		as.avoid = proto.NodeID{}
	}
}

// newcomer returns the node for another secondary: one that was a member lately and has the data still, the newest
// first; then one that did not fail at it just now, in a zone with fewest members, with fewest replicas of the table, then
// of all, then with most room, then lowest id. During the automatic freeze only a former member is
// taken.
func (c *Core) newcomer(g proto.GPID, p *state.Partition) *member {
	var avoid proto.NodeID
	if as := c.asks[g]; as != nil {
		avoid = as.avoid
	}
	frozen := c.autoFrozen() && !plantedbug.Is(control.CopyWhileFrozen)
	for _, n := range slices.Backward(p.LastDrops) {
		m := c.byID[n]
		if m == nil || !c.takes(m) && !c.rejoinsFull(m, g, p) || p.IsMember(n) || c.st.BlackListed(n) || !frozen && (n == avoid || c.crowds(g.App, p, n)) ||
			c.misfit(m, g, p) || m.gaveUp(g) || c.network.LinkOnProbation(p.Primary, n) {
			continue
		}
		if r, holds := m.reports[g]; holds && r.Failure == "" {
			return m
		}
		if _, holds := m.closed[g]; holds {
			return m
		}
	}
	if frozen {
		return nil
	}
	var failed []*member // or did not act when they were asked
	if m := c.byID[avoid]; m != nil {
		failed = append(failed, m)
	}
	for _, m := range c.holders.of(g) {
		if m.failure(g) != "" {
			failed = append(failed, m)
		}
	}
	rank := func(m *member) int {
		if len(failed) > 0 && slices.Contains(failed, m) {
			return 1
		}
		return 0
	}
	// A partition that lost a member needs one soon, and a balance can follow. New ones can wait
	// for the right node.
	hurry, limit := len(p.LastDrops) > 0, c.addLimit()
	open, table := c.candidatesFor(g.App)
	c.saw(len(open))
	best, zones, bestRank, bestNear := -1, c.zonesOf(p), 0, 0
	better := func(i, r, near int) bool {
		switch {
		case best < 0:
			return true
		case r != bestRank:
			return r < bestRank
		case near != bestNear:
			return near < bestNear
		case table[i].replicas != table[best].replicas:
			return table[i].replicas < table[best].replicas
		case open[i].sum.replicas != open[best].sum.replicas:
			return open[i].sum.replicas < open[best].sum.replicas
		}
		return open[i].free > open[best].free
	}
	for i := range open {
		m := open[i].member
		if r, near := rank(m), countOf(zones, open[i].zone); better(i, r, near) &&
			!(hurry && m.learning >= limit) && !open[i].black && !p.IsMember(m.id) && !c.misfit(m, g, p) && !m.gaveUp(g) &&
			!c.network.LinkOnProbation(p.Primary, m.id) {
			best, bestRank, bestNear = i, r, near
		}
	}
	if best < 0 {
		return nil
	}
	return open[best].member
}

// neighbours counts the members of a partition in the zone of a node. A node without a zone is alone in its own.
func (c *Core) neighbours(p *state.Partition, id proto.NodeID) (n int) {
	zone := c.st.Node(id).Zone
	if zone == "" {
		return 0
	}
	for _, o := range append(slices.Clone(p.Secondaries), p.Primary) {
		if x := c.st.Node(o); o != id && x != nil && x.Zone == zone {
			n++
		}
	}
	return n
}

// crowds tells whether a former member shares its zone with a member while another node that could take the copy does not.
func (c *Core) crowds(app int32, p *state.Partition, id proto.NodeID) bool {
	mine := c.neighbours(p, id)
	if mine == 0 {
		return false
	}
	open, _ := c.candidatesFor(app)
	zones := c.zonesOf(p)
	for i := range open {
		if o := &open[i]; !o.black && countOf(zones, o.zone) < mine && !p.IsMember(o.id) {
			return true
		}
	}
	return false
}

// mostLoaded returns the secondary to be given up: on a dead node if there is one, then on one that leaves, then in a crowded
// zone, then on the one with most replicas.
func (c *Core) mostLoaded(p *state.Partition) proto.NodeID {
	var worst *member
	load := func(m *member) int {
		switch {
		case !m.alive:
			return 100*state.MaxPartitions + m.replicas
		case c.st.Node(m.id).Mode != state.NodeInService:
			return 50*state.MaxPartitions + m.replicas
		}
		return c.neighbours(p, m.id)*state.MaxPartitions + m.replicas
	}
	for _, n := range p.Secondaries {
		if m := c.byID[n]; worst == nil || load(m) > load(worst) {
			worst = m
		}
	}
	return worst.id
}
