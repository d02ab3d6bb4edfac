package walk

import (
	"slices"
	"time"

	"pegasus/consensus"
)

// probation plays meta's proposals for a server with a bad network, in a group that is at rest.
func (c *Cluster) probation(s *node, variant int) {
	c.expect("rest before a probation", restPatience, func() bool { return c.rest(c.want) == "" })
	if c.failure != nil || !c.settled() || !slices.Contains(c.reg.Secondaries, nodeID(s.id)) ||
		1+len(c.reg.Secondaries) != c.want || c.want <= c.min {
		return
	}
	c.trouble = c.now
	if variant%4 == 0 {
		s.forceTakeOver()
		c.expect("a forced take-over", timing.Lease, func() bool { return c.reg.Primary == nodeID(s.id) })
		c.expectWrite("a write after a forced take-over", timing.Grace)
		return
	}
	p := c.primary()
	c.holding = true
	defer func() { c.holding = false }()
	c.removeMember(s)
	p.step(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(s.id), Standby: true})
	for range 4 {
		c.expectWrite("a write beside a standby", timing.Slow)
		if c.live(250 * time.Millisecond); c.reg.Has(nodeID(s.id)) {
			c.fail("progress", "the standby %s was promoted", s.name())
		}
	}
	promoted := func() bool { return c.reg.Has(nodeID(s.id)) }
	switch spare := c.spareNode(s); {
	case variant%4 == 1 && len(c.reg.Secondaries) > 0 && 1+len(c.reg.Secondaries) == c.min:
		c.removeMember(c.nodes[index(c.reg.Secondaries[0])])
		c.expect("the promotion of a needed standby", restPatience, promoted)
	case variant%4 == 2 && spare != nil:
		p.step(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(spare.id)})
		c.expect("the end of a replaced standby", restPatience, func() bool {
			gaveUpSpare := !c.reg.Has(nodeID(spare.id)) && len(p.replica.State().Learners) < 2
			return gaveUpSpare || len(p.replica.State().Standby) == 0
		})
	default:
		p.step(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(s.id)})
		c.expect("the readmission of a standby", restPatience, func() bool { return c.rest(c.want) == "" })
	}
}

func (n *node) forceTakeOver() {
	if n.replica != nil {
		n.forced = n.replica.Ballot()
		n.step(&consensus.Event{Kind: consensus.EventTakeOver})
	}
}

func (c *Cluster) removeMember(s *node) {
	c.trouble = c.now
	c.primary().step(&consensus.Event{Kind: consensus.EventRemove, Node: nodeID(s.id)})
	c.expect("the removal of a secondary", timing.Slow, func() bool { return !c.reg.Has(nodeID(s.id)) })
	c.live(250 * time.Millisecond)
}

// spareNode returns a running node outside the group other than the given one, or nil.
func (c *Cluster) spareNode(except *node) (spare *node) {
	c.each(func(n *node) {
		if n != except && !n.down && !n.paused && !c.reg.Has(nodeID(n.id)) {
			spare = n
		}
	})
	return spare
}
