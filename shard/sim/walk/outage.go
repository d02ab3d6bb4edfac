package walk

import (
	"time"

	"pegasus/consensus"
	"pegasus/netcore/proto"
)

// Outage is a fault that never ends. A group that only recovers when everything has healed would
// pass all other checks, so these demand progress while the fault lasts.
type Outage uint8

// The outages. All after StayDown strike a settled group.
const (
	NoOutage       Outage = iota
	StayDown              // nodes that are down or paused after the last step stay so
	HungSecondary         // the log of a secondary completes no write
	SlowSecondary         // it takes seconds for each
	Isolated              // a member reaches meta and no other node
	DeadLearner           // a learner dies
	HungLearner           // the log of a learner completes no further write
	BadLearner            // a learner cannot fetch checkpoints
	BadCheckpoints        // the primary cannot make its first checkpoints
	LostMessages          // the first messages of one kind of a rebuild are lost
	RolledBack            // members restart with less than they had, while all others run
	numOutages
)

var outageNames = [numOutages]string{
	"none", "stay-down", "hung-secondary", "slow-secondary", "isolated", "dead-learner", "hung-learner",
	"bad-learner", "bad-checkpoints", "lost-messages", "rolled-back",
}

// String names the outage in reports.
func (o Outage) String() string { return outageNames[o] }

// outageShare is the number of histories of which one has an outage.
const outageShare = 3

// finish ends a history: the group must settle, and make progress under the plan's outage.
func (c *Cluster) finish(p *Plan) {
	if p.Outage == StayDown {
		c.stayDown()
	}
	c.healAndSettle(p.DeadNode, p.KeepWriting)
	if p.Outage <= StayDown {
		return
	}
	// Meta may refuse an ask for ever, for example the promotion of a learner that is not needed.
	if c.failure != nil || !c.isSettled() || len(c.register.Secondaries) == 0 {
		return
	}
	c.printf("== outage %v\n", p.Outage)
	c.limitLearners = true
	victim := c.nodes[nodeIndex(c.register.Secondaries[p.Variant%len(c.register.Secondaries)])]
	c.lastFault = c.now
	switch p.Outage {
	case HungSecondary:
		c.hangSecondary(victim, p.Variant%2 == 0)
	case SlowSecondary:
		c.slowDownSecondary(victim)
		c.runProbation(victim, p.Variant)
	case Isolated:
		if p.Variant%2 == 0 {
			victim = c.primary()
		}
		c.isolate(victim)
	case RolledBack:
		c.restoreMembers(p.Variant)
	default:
		c.disturbRebuild(p.Outage, victim, p.Variant)
	}
}

func (c *Cluster) primary() *node { return c.nodes[nodeIndex(c.register.Primary)] }

// isSettled reports whether the group is complete and stable, and no member waits for meta.
func (c *Cluster) isSettled() bool {
	asking := false
	c.eachNode(func(n *node) {
		asking = asking || n.isServing() && c.register.Has(nodeID(n.id)) && n.replica.State().Asking
	})
	return !asking && c.whyUnsettled(c.wantMembers) == ""
}

// countRunning counts the nodes that are neither down nor paused.
func (c *Cluster) countRunning() (count int) {
	c.eachNode(func(n *node) {
		if !n.down && !n.paused {
			count++
		}
	})
	return count
}

// expect lets time pass until done holds. After limit, it fails and names the goal.
func (c *Cluster) expect(goal string, limit time.Duration, done func() bool) {
	for from := c.now; c.failure == nil && !done(); c.checkReads() {
		if c.now-from > int64(limit) {
			c.fail("progress", "%s: not within %v; the register is %s", goal, limit, configText(&c.register))
		}
		c.runFor(250 * time.Millisecond)
	}
}

// expectWrite demands that a write which is made from now on is acknowledged.
func (c *Cluster) expectWrite(goal string, limit time.Duration) {
	c.expect(goal, limit, c.writeUntilAcknowledged())
}

// writeUntilAcknowledged returns a condition for expect that proposes a write on each call, until
// one of its writes is acknowledged.
func (c *Cluster) writeUntilAcknowledged() func() bool {
	first := c.lastToken
	return func() bool {
		if c.lastAckedToken > first {
			return true
		}
		c.primary().proposeWrite()
		return false
	}
}

// proposeNextLearner proposes the next node in turn as a learner, unless there are enough.
func (c *Cluster) proposeNextLearner(primary *node) {
	if 1+len(c.register.Secondaries)+primary.reportedLearners >= c.wantMembers {
		return
	}
	for range MaxNodes {
		c.lastLearner = (c.lastLearner + 1) % MaxNodes
		if n := c.nodes[c.lastLearner]; n != nil && !n.down && !n.paused && !c.register.Has(nodeID(n.id)) {
			primary.handleEvent(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(n.id)})
			return
		}
	}
}

// stayDown heals all but the nodes that do not run. While one member works, the group must grow to
// as many members as there are running nodes, and write if these are enough.
func (c *Cluster) stayDown() {
	c.printf("== outage %v\n", StayDown)
	c.heal(func(*node) {})
	c.limitLearners = true
	hopeless := func() bool {
		works := false
		c.eachNode(func(n *node) {
			works = works || c.register.Has(nodeID(n.id)) && !n.down && !n.paused && !n.hasFailed()
		})
		return !works
	}
	members := min(c.wantMembers, c.countRunning())
	c.expect("a rebuild on the running nodes", settleTimeout, func() bool { return hopeless() || c.whyUnsettled(members) == "" })
	written := c.writeUntilAcknowledged()
	if members >= c.minMembers {
		c.expect("a write on the running nodes", settleTimeout, func() bool { return hopeless() || written() })
	}
	c.limitLearners = false
}

// slowMemberTimeout is how long a hung member may block writes: a node is removed for being slow at
// most once in SlowPer.
var slowMemberTimeout = timing.SlowPer + 2*timing.Slow

// hangSecondary stalls the log of a secondary, and demands writes without it if enough members
// remain. Reads must go on in any case, also after a hand-over to that secondary.
func (c *Cluster) hangSecondary(s *node, handOver bool) {
	p := c.primary()
	s.logStalled = true
	p.proposeWrite()
	if handOver {
		p.handleEvent(&consensus.Event{Kind: consensus.EventHandOver, Node: nodeID(s.id)})
	}
	c.expect("a read beside a hung secondary", 2*timing.HandOver, func() bool { return p.replica.MayRead(p.clock()) })
	if len(c.register.Secondaries) >= c.minMembers {
		c.expectWrite("a write without the hung secondary", slowMemberTimeout)
	}
}

// slowDownSecondary delays each write of a secondary's log. The group must keep enough members to
// write.
func (c *Cluster) slowDownSecondary(s *node) {
	for range 2 * timing.Slow / time.Second {
		s.logStalled = true
		c.primary().proposeWrite()
		for range 4 {
			c.runFor(250 * time.Millisecond)
			if 1+len(c.register.Secondaries) < c.minMembers {
				c.fail("progress", "%s was removed for being slow, and too few members remain to write", s.name())
			}
		}
		s.logStalled = false
		c.runFor(0)
	}
	c.expectWrite("a write beside a slow secondary", timing.Slow)
}

// isolate cuts a member off from all other nodes. The others must go on if they are enough.
func (c *Cluster) isolate(victim *node) {
	if len(c.register.Secondaries) < c.minMembers {
		return
	}
	c.eachNode(func(n *node) { c.cut[n.id][victim.id], c.cut[victim.id][n.id] = n != victim, n != victim })
	c.expectWrite("a write without the isolated member", 4*timing.Grace)
}

// disturbRebuild removes a secondary and lets the outage strike the rebuild that follows.
func (c *Cluster) disturbRebuild(o Outage, s *node, variant int) {
	p := c.primary()
	spare := c.countRunning() > c.wantMembers
	if 1+len(c.register.Secondaries) != c.wantMembers || c.wantMembers <= c.minMembers || !spare && (o == DeadLearner || o == BadLearner) {
		return
	}
	// The group runs ahead of all other nodes while meta proposes no learner.
	p.handleEvent(&consensus.Event{Kind: consensus.EventRemove, Node: nodeID(s.id)})
	c.wantMembers--
	c.expect("the removal of a secondary", timing.Slow, func() bool { return !c.register.Has(nodeID(s.id)) })
	for range 40 {
		p.proposeWrite()
		c.runRounds(4)
	}
	c.expectWrite("a write after the removal", timing.Slow)
	if o == BadLearner || o == BadCheckpoints || o != HungLearner && variant%2 == 0 {
		p.flush() // the log forgets, so the learner needs a checkpoint
	}
	c.wantMembers++
	switch o {
	case BadLearner:
		s.installsToFail = 1 << 30
	case BadCheckpoints:
		p.sendsToFail = 1 + variant%3
	case LostMessages:
		kinds := []proto.ReplType{
			proto.ReplLearnInvite, proto.ReplLearnRequest, proto.ReplLearnCheckpoint, proto.ReplLearnData, proto.ReplLearnAck,
		}
		c.delayRules = append(c.delayRules, DelayRule{From: -1, To: -1, Kind: Kind(kinds[variant%len(kinds)]), Remaining: 1 + variant%3})
	}
	p.handleEvent(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(s.id)})
	for range variant % 16 {
		c.runRounds(1)
	}
	c.lastFault = c.now
	switch o {
	case DeadLearner:
		s.kill(0)
	case HungLearner:
		s.logStalled = true
		for range 3 {
			c.expectWrite("a write beside a hung learner", slowMemberTimeout)
		}
		return
	}
	c.expect("the rebuild", settleTimeout, func() bool { return c.whyUnsettled(c.wantMembers) == "" })
	c.expectWrite("a write after the rebuild", timing.Slow)
}
