package walk

import (
	"slices"
	"time"

	"pegasus/consensus"
	"pegasus/netcore/proto"
)

// probation plays meta's proposals for a server with a bad network, in a group that is at rest.
func (c *Cluster) probation(s *node, variant int) {
	c.expect("rest before a probation", restPatience, func() bool { return c.rest(c.want) == "" })
	if c.failure != nil || !c.settled() || !slices.Contains(c.reg.Secondaries, nodeID(s.id)) ||
		1+len(c.reg.Secondaries) != c.want || c.want <= c.min {
		return
	}
	c.trouble = c.now
	p := c.primary()
	c.holding = true
	defer func() { c.holding = false }()
	c.removeMember(s)
	if variant%4 == 0 && len(c.reg.Secondaries) > 0 {
		c.replaceHungPrimary(c.nodes[index(c.reg.Secondaries[0])])
		return
	}
	p.step(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(s.id), Standby: true})
	for range 4 {
		c.expectWrite("a write beside a standby", timing.Slow)
		c.live(250 * time.Millisecond)
		if c.reg.Has(nodeID(s.id)) {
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

// exchange has meta make a secondary the primary, and the primary a secondary, without an ask. Only
// the new primary is told at once.
func (c *Cluster) exchange(s *node) {
	swap := consensus.Ask{Type: proto.CTUpgradeToPrimary, Node: nodeID(s.id)}
	if next, ok := c.next(&envelope{from: index(c.reg.Primary), ask: &swap}); ok && s.serves() && s.replica.Ballot() == c.reg.Ballot {
		c.register(next, s.id, nil)
		c.tell(s.id)
	}
}

// replaceHungPrimary exchanges the primary of a group that has no member to spare. The group must
// write again although the former primary acknowledges nothing.
func (c *Cluster) replaceHungPrimary(s *node) {
	p := c.primary()
	p.stuckLog = true
	p.write1()
	c.live(100 * time.Millisecond)
	c.exchange(s)
	c.holding = false
	c.expectWrite("a write after the exchange of a hung primary", slowPatience)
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
