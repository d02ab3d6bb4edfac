package walk

import (
	"slices"
	"time"

	"pegasus/consensus"
	"pegasus/netcore/proto"
)

// runProbation makes meta's proposals for a server with a bad network, in a settled group.
func (c *Cluster) runProbation(s *node, variant int) {
	c.expect("rest before a probation", settleTimeout, func() bool { return c.whyUnsettled(c.wantMembers) == "" })
	if c.failure != nil || !c.isSettled() || !slices.Contains(c.register.Secondaries, nodeID(s.id)) ||
		1+len(c.register.Secondaries) != c.wantMembers || c.wantMembers <= c.minMembers {
		return
	}
	c.lastFault = c.now
	p := c.primary()
	c.noNewLearners = true
	defer func() { c.noNewLearners = false }()
	c.removeMember(s)
	if variant%4 == 0 && len(c.register.Secondaries) > 0 {
		c.replaceHungPrimary(c.nodes[nodeIndex(c.register.Secondaries[0])])
		return
	}
	p.handleEvent(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(s.id), Standby: true})
	for range 4 {
		c.expectWrite("a write beside a standby", timing.Slow)
		c.runFor(250 * time.Millisecond)
		if c.register.Has(nodeID(s.id)) {
			c.fail("progress", "the standby %s was promoted", s.name())
		}
	}
	promoted := func() bool { return c.register.Has(nodeID(s.id)) }
	switch spare := c.spareNode(s); {
	case variant%4 == 1 && len(c.register.Secondaries) > 0 && 1+len(c.register.Secondaries) == c.minMembers:
		c.removeMember(c.nodes[nodeIndex(c.register.Secondaries[0])])
		c.expect("the promotion of a needed standby", settleTimeout, promoted)
	case variant%4 == 2 && spare != nil:
		p.handleEvent(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(spare.id)})
		c.expect("the end of a replaced standby", settleTimeout, func() bool {
			gaveUpSpare := !c.register.Has(nodeID(spare.id)) && len(p.replica.State().Learners) < 2
			return gaveUpSpare || len(p.replica.State().Standby) == 0
		})
	default:
		p.handleEvent(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(s.id)})
		c.expect("the readmission of a standby", settleTimeout, func() bool { return c.whyUnsettled(c.wantMembers) == "" })
	}
}

// swapPrimary has meta make a secondary the primary, and the primary a secondary, without an ask.
// Only the new primary is told at once.
func (c *Cluster) swapPrimary(s *node) {
	swap := consensus.Ask{Type: proto.CTUpgradeToPrimary, Node: nodeID(s.id)}
	if next, ok := c.nextConfig(&envelope{from: nodeIndex(c.register.Primary), ask: &swap}); ok && s.isServing() && s.replica.Ballot() == c.register.Ballot {
		c.setRegister(next, s.id, nil)
		c.sendConfig(s.id)
	}
}

// replaceHungPrimary exchanges the primary of a group that has no member to spare. The group must
// write again although the former primary acknowledges nothing.
func (c *Cluster) replaceHungPrimary(s *node) {
	p := c.primary()
	p.logStalled = true
	p.proposeWrite()
	c.runFor(100 * time.Millisecond)
	c.swapPrimary(s)
	c.noNewLearners = false
	c.expectWrite("a write after the exchange of a hung primary", slowMemberTimeout)
}

func (c *Cluster) removeMember(s *node) {
	c.lastFault = c.now
	c.primary().handleEvent(&consensus.Event{Kind: consensus.EventRemove, Node: nodeID(s.id)})
	c.expect("the removal of a secondary", timing.Slow, func() bool { return !c.register.Has(nodeID(s.id)) })
	c.runFor(250 * time.Millisecond)
}

// spareNode returns a running node outside the group other than the given one, or nil.
func (c *Cluster) spareNode(except *node) (spare *node) {
	c.eachNode(func(n *node) {
		if n != except && !n.down && !n.paused && !c.register.Has(nodeID(n.id)) {
			spare = n
		}
	})
	return spare
}
