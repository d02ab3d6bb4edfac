package core

import (
	"cmp"
	"slices"

	"pegasus/metasvc/core/duplication"
	"pegasus/metasvc/state"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// guardian sees to it that every partition has the members it ought to have. It only proposes: a member asks for the
// change by itself, and the register decides. So a proposal may be lost, doubled or acted on late without harm, and
// nothing of the guardian has to be stored.
//
// It looks at partitions when something about them changed, not at all of them again and again: those that need
// something wait in queues, and what cannot be done for them now (the right node is busy, or dead, or perhaps about to
// come back) goes to the end of the queue. Each look is bounded, so that a cluster with a hundred thousand partitions
// in need answers its clients all the same.
//
// A partition whose register names a primary is never given another one that is no member, also when all its members
// are dead: nobody else has the data, and an empty replica in its place would be the loss that dead nodes only threaten.
type guardian struct {
	fresh []proto.GPID // never assigned, in order of appearance; may be out of date and is checked when taken
	// ill are the partitions to be looked at: those with no spare member first, then all others.
	// patient are those of them for which nothing could be done at the last look.
	ill, patient [2][]proto.GPID
	queued       map[proto.GPID]bool
	// asks are proposals under way, and the memory of failed ones, per partition.
	asks map[proto.GPID]*ask
	// plans are what jobs and operators want done, see balancer.go. At most maxPlans.
	plans map[proto.GPID]plan
	// changing are the partitions with a change in the journal, by the seq of the proposal: never two at a time.
	changing map[proto.GPID]uint64
	// dropped is when a partition lost a member, as far as this leader saw it.
	dropped map[proto.GPID]int64
	// standbyAgain is when a standby may be proposed again.
	standbyAgain map[proto.GPID]int64
	// judged are the servers with a new verdict whose partitions are not queued yet. reliefs counts
	// the proposals under way for verdicts.
	judged  []proto.NodeID
	reliefs int
	// ahead are the partitions of which a node knows a configuration that the register does not.
	ahead map[proto.GPID]bool
	// appointed are the partitions whose new primary has to open its replica first, since when.
	appointed map[proto.GPID]int64
	holders   holders
	// sight is how many more nodes may be looked at to find some for partitions, before others get
	// their turn.
	sight int
	// freed: a node that was busy may have become able to take a replica since the last look.
	freed bool
	// assigning counts the primaries that are asked for and not taken yet; at most maxAssigns.
	assigning int
}

// action is a proposal.
type action struct {
	typ  proto.ConfigType
	node proto.NodeID // whom it is about
	to   *member      // who is asked to act

	standby bool // see proto.Proposal
	relief  bool // it counts in guardian.reliefs

	cutAfter *proto.Decree // see proto.Proposal
}

// ask is an action under way while to is set, and else the memory of failed ones.
type ask struct {
	action
	learner  *member // has a place reserved for the secondary to be added
	deadline int64
	tries    int
	avoid    proto.NodeID // the last choice next time
	restores bool         // the node takes the data out of a backup first, which takes as long as it takes
}

func (gd *guardian) init() {
	*gd = guardian{
		queued: make(map[proto.GPID]bool), asks: make(map[proto.GPID]*ask), plans: make(map[proto.GPID]plan),
		changing: make(map[proto.GPID]uint64), dropped: make(map[proto.GPID]int64),
		ahead: make(map[proto.GPID]bool), appointed: make(map[proto.GPID]int64),
		holders: make(holders), standbyAgain: make(map[proto.GPID]int64),
	}
}

// watch takes note of a partition that may need something.
func (c *Core) watch(g proto.GPID) {
	a, p := c.st.App(g.App), c.st.Partition(g)
	if a == nil || !a.Available() || p == nil { // its split may have been canceled meanwhile
		return
	}
	switch {
	case p.Unborn():
	case p.Fresh() && !c.ahead[g]:
		c.fresh = append(c.fresh, g)
	case !c.queued[g] && !c.sound(a, g):
		c.queued[g] = true
		urgency := 1
		if m := c.byID[p.Primary]; len(p.Secondaries) == 0 && a.Info.MaxReplicaCount > 1 || m == nil || !m.alive {
			urgency = 0
		}
		c.ill[urgency] = append(c.ill[urgency], g)
	}
}

// sound is the quick look: nothing is to be done about the partition.
func (c *Core) sound(a *state.App, g proto.GPID) bool {
	p := &a.Partitions[g.Part]
	if p.Unborn() {
		return true // its parent serves its keys
	}
	well := func(n proto.NodeID) bool {
		m := c.byID[n]
		return m != nil && m.alive && m.failure(g) == "" && m.lacks(g) == ""
	}
	if p.Members() != int(a.Info.MaxReplicaCount) || !well(p.Primary) || len(c.plans[g].steps) > 0 || c.ahead[g] ||
		c.avoiding(g, a).affected() {
		return false
	}
	for _, n := range p.Secondaries {
		if !well(n) {
			return false
		}
	}
	return true
}

// watchNode takes note of every partition that a node which died is a member of.
func (c *Core) watchNode(now Now, m *member, out *Effects) {
	var left []proto.GPID
	begun := false
	c.begin(now, func(_ Now, limit int, _ *Effects) (visited int, done bool) {
		if !begun {
			left, begun = slices.Clone(c.partitionsOfNode(m)), true
		}
		some := left[:min(limit, len(left))]
		left = left[len(some):]
		for _, g := range some {
			if p := c.st.Partition(g); p != nil && p.IsMember(m.id) {
				c.watch(g)
			}
		}
		return len(some), len(left) == 0
	}, out)
}

// settled ends the proposal for a partition whose configuration changed.
func (c *Core) settled(g proto.GPID) {
	delete(c.standbyAgain, g)
	if a := c.asks[g]; a != nil {
		c.release(g, a)
		delete(c.asks, g)
	}
}

// release takes what is pending off the nodes' books.
func (c *Core) release(g proto.GPID, a *ask) {
	if a.to == nil {
		return
	}
	if a.relief {
		c.reliefs--
	}
	switch a.typ {
	case proto.CTAssignPrimary:
		a.to.assigns--
		c.assigning--
		if a.restores {
			a.to.restores--
		}
		c.count(g.App, a.to.id, -1, -1)
	case proto.CTAddSecondary:
		a.learner.learning--
		c.freed = true
		c.count(g.App, a.learner.id, 0, -1)
	}
	a.to, a.learner, a.restores = nil, nil, false
}

// abandon gives up the proposals that a node cannot act on, or that are about it.
func (c *Core) abandon(m *member) {
	for _, g := range c.asksOf(func(a *ask) bool { return a.involves(m.id) }) {
		c.giveUp(g)
	}
}

// involves reports whether a proposal is under way to a node or about it.
func (a *ask) involves(id proto.NodeID) bool { return a.to != nil && (a.to.id == id || a.node == id) }

func (c *Core) giveUp(g proto.GPID) {
	c.release(g, c.asks[g])
	delete(c.asks, g)
	c.watch(g)
}

// expireAsks gives up the proposals that were not acted on in time. Adding a secondary takes as long as it takes, while
// the primary says that it is at it.
func (c *Core) expireAsks(now Now) {
	for _, g := range c.asksOf(func(a *ask) bool { return a.to != nil && now.Mono >= a.deadline }) {
		a := c.asks[g]
		if r := a.to.reports.of(g); a.typ == proto.CTAddSecondary && slices.Contains(r.Learners, a.node) && !slices.Contains(r.Standby, a.node) {
			a.deadline = now.Mono + int64(assignTimeout)
			continue
		}
		if a.typ == proto.CTAssignPrimary {
			a.to.shunned = now.Mono + int64(shunTime)
		}
		a.avoid = a.node
		if a.tries >= maxPlanTries {
			delete(c.plans, g)
		}
		c.release(g, a)
		c.watch(g)
	}
}

func (c *Core) asksOf(is func(*ask) bool) []proto.GPID {
	var out []proto.GPID
	c.visit(len(c.asks))
	for g, a := range c.asks {
		if is(a) {
			out = append(out, g)
		}
	}
	slices.SortFunc(out, proto.GPID.Compare)
	return out
}

// guard proposes as much as the nodes may be asked at a time. It looks at no more than limit partitions of a kind.
func (c *Core) guard(now Now, limit int, out *Effects) {
	if c.role != Leading || c.behind() || c.WantedLevel() <= proto.LevelFreezed {
		return
	}
	c.sight = limit * nodesPerLook
	c.settle(now, out)
	defer func() { c.freed = false }()
	for u := range c.ill {
		again := len(c.patient[u]) // without those that begin to wait now
		c.look(now, &c.ill[u], &c.patient[u], limit, out)
		if again > looksPerEvent && limit == looksPerEvent && !c.freed {
			continue // nothing has changed for so many; the next tick looks at more of them
		}
		c.look(now, &c.patient[u], &c.patient[u], min(again, limit/looksPerPatient), out)
	}
}

// look treats the first partitions of a queue. Those that have to wait go to the end of another.
func (c *Core) look(now Now, queue, patient *[]proto.GPID, limit int, out *Effects) {
	for n := min(len(*queue), limit); n > 0 && c.sight > 0; n-- {
		c.visit(1)
		g := (*queue)[0]
		*queue = (*queue)[1:]
		if c.treat(now, g, out) {
			*patient = append(*patient, g)
		} else {
			delete(c.queued, g)
		}
	}
}

// ailing counts the partitions that need something.
func (gd *guardian) ailing() int {
	return len(gd.fresh) + len(gd.ill[0]) + len(gd.ill[1]) + len(gd.patient[0]) + len(gd.patient[1])
}

// settle finds a primary for the partitions that never had one, for some at a time.
func (c *Core) settle(now Now, out *Effects) {
	if c.autoFrozen() || c.st.Restored() && !c.allSpoke(now) {
		return
	}
	taken := 0
	var later []proto.GPID
	for ; taken < min(len(c.fresh), looksPerEvent) && c.sight > 0 && c.assigning < maxAssigns; taken++ {
		g := c.fresh[taken]
		if !c.homeless(g) {
			continue
		}
		if !c.identities.Identified(g.App) {
			later = append(later, g)
			continue
		}
		restorer, wait := c.backups.Restorer(now, g)
		m := c.byID[restorer]
		if wait {
			later = append(later, g)
			continue
		}
		if m == nil {
			m = c.pick(now, g.App)
		}
		if m == nil || m.assigns-m.restores >= maxAssignsPerNode {
			break // the least loaded node is busy: to take another one would leave the cluster uneven
		}
		c.ask(now, g, action{typ: proto.CTAssignPrimary, node: m.id, to: m}, out)
	}
	c.fresh = append(c.fresh[taken:], later...)
}

// homeless tells whether a partition needs a first primary and nobody is being asked.
func (c *Core) homeless(g proto.GPID) bool {
	a := c.st.App(g.App)
	if a == nil || !a.Available() || !a.Partitions[g.Part].Fresh() || c.ahead[g] || c.st.Restored() && !c.keeper(g).IsZero() {
		return false
	}
	as := c.asks[g]
	return as == nil || as.to == nil
}

// saw takes so many nodes off what may be looked at. They lie side by side, so that they cost
// little.
func (c *Core) saw(nodes int) {
	c.sight -= nodes
	c.visit(nodes / nodesPerLook)
}

// pick returns the node for a fresh partition of a table: in service, with room, not shunned if possible, fewest primaries
// of the table, then fewest of all, then lowest id.
func (c *Core) pick(now Now, app int32) *member {
	open, table := c.candidatesFor(app)
	c.saw(len(open))
	best := -1
	rank := func(i int) int {
		if open[i].shunned > now.Mono {
			return 1
		}
		return 0
	}
	for i := range open {
		if best < 0 || cmp.Or(cmp.Compare(rank(i), rank(best)), cmp.Compare(table[i].primaries, table[best].primaries),
			cmp.Compare(open[i].sum.primaries, open[best].sum.primaries)) < 0 {
			best = i
		}
	}
	if best < 0 {
		return nil
	}
	return open[best].member
}

// takes tells whether a node may get replicas that it does not have: it answers, is in service, has
// room and is not on probation.
func (c *Core) takes(m *member) bool {
	n := c.st.Node(m.id)
	return m.usable() && !m.probation && n.Mode == state.NodeInService && n.Address.IsValid() && !m.full()
}

// ask sends a proposal and books it.
func (c *Core) ask(now Now, g proto.GPID, act action, out *Effects) {
	as := c.asks[g]
	if as == nil {
		as = &ask{}
		c.asks[g] = as
	}
	invariant.Assertf(as.to == nil, "%v: two proposals under way", g)
	timeout := min(assignTimeout<<min(as.tries, 8), maxAssignTimeout)
	if act.typ == proto.CTUpgradeToPrimary && act.to.probation {
		timeout = slowHandOverTimeout
	}
	*as = ask{action: act, deadline: now.Mono + int64(timeout), tries: as.tries + 1, avoid: as.avoid}
	if act.relief {
		c.reliefs++
	}
	switch act.typ {
	case proto.CTAssignPrimary:
		act.to.assigns++
		c.assigning++
		c.count(g.App, act.to.id, 1, 1)
	case proto.CTAddSecondary:
		as.learner = c.byID[act.node]
		as.learner.learning++
		c.count(g.App, act.node, 0, 1)
	}
	c.sendProposal(now, g, act, out)
}

// sendProposal tells a node what to bring about. A learner must know the table when it is invited, so it is told first.
func (c *Core) sendProposal(now Now, g proto.GPID, act action, out *Effects) {
	a := c.st.App(g.App)
	if !act.to.sparse(a) {
		c.sight -= duplication.DescriptionCost(a) * nodesPerLook
	}
	if l := c.byID[act.node]; act.typ == proto.CTAddSecondary && l.link != 0 && l.apps[g.App] < a.Revision {
		c.sendAssign(now, l, []proto.AppInfo{a.Info}, nil, nil, out)
	}
	out.Send = append(out.Send, Send{Link: act.to.link, Kind: proto.PeerProposal, Msg: &proto.Proposal{
		App: a.Info, Config: a.Config(g.Part), Type: act.typ, Node: act.node, Settings: c.settingsFor(act.to, a, g),
		Standby: act.standby, CutLogAfter: act.cutAfter,
	}})
}
