package walk

import (
	"time"

	"pegasus/consensus"
	"pegasus/netcore/proto"
)

// Outage is a fault that never ends. A group that only recovers when everything has healed would
// pass all other checks, so these demand progress while the fault lasts.
type Outage uint8

// The outages. All but the first strike a group that is at rest.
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
	outages
)

var outageNames = [outages]string{
	"none", "stay-down", "hung-secondary", "slow-secondary", "isolated", "dead-learner", "hung-learner",
	"bad-learner", "bad-checkpoints", "lost-messages", "rolled-back",
}

// String names the outage in reports.
func (o Outage) String() string { return outageNames[o] }

// outageShare: one history in this many has an outage.
const outageShare = 3

// finish ends a history: the group must come to rest, and make progress under the plan's outage.
func (c *Cluster) finish(p *Plan) {
	if p.Outage == StayDown {
		c.stayDown()
	}
	c.end(p.Bury, p.Load)
	if p.Outage <= StayDown {
		return
	}
	// Meta may refuse an ask for ever, for example the promotion of a learner that is not needed.
	if c.failure != nil || !c.settled() || len(c.reg.Secondaries) == 0 {
		return
	}
	c.printf("== outage %v\n", p.Outage)
	c.orderly = true
	victim := c.nodes[index(c.reg.Secondaries[p.Victim%len(c.reg.Secondaries)])]
	c.trouble = c.now
	switch p.Outage {
	case HungSecondary:
		c.hungSecondary(victim, p.Victim%2 == 0)
	case SlowSecondary:
		c.slowSecondary(victim)
		c.probation(victim, p.Victim)
	case Isolated:
		if p.Victim%2 == 0 {
			victim = c.primary()
		}
		c.isolate(victim)
	case RolledBack:
		c.restoreMembers(p.Victim)
	default:
		c.disturbRebuild(p.Outage, victim, p.Victim)
	}
}

func (c *Cluster) primary() *node { return c.nodes[index(c.reg.Primary)] }

// settled reports whether the group is at rest and no replica waits for meta.
func (c *Cluster) settled() bool {
	asking := false
	c.each(func(n *node) { asking = asking || n.serves() && c.reg.Has(nodeID(n.id)) && n.replica.State().Asking })
	return !asking && c.rest(c.want) == ""
}

// running counts the nodes that are neither down nor paused.
func (c *Cluster) running() (count int) {
	c.each(func(n *node) {
		if !n.down && !n.paused {
			count++
		}
	})
	return count
}

// expect lets time pass until done holds, and fails with the description what after limit.
func (c *Cluster) expect(what string, limit time.Duration, done func() bool) {
	for from := c.now; c.failure == nil && !done(); c.reads() {
		if c.now-from > int64(limit) {
			c.fail("progress", "%s: not within %v; the register is %s", what, limit, configText(&c.reg))
		}
		c.live(250 * time.Millisecond)
	}
}

// expectWrite demands that a write which is made from now on is acknowledged.
func (c *Cluster) expectWrite(what string, limit time.Duration) {
	c.expect(what, limit, c.writer())
}

// writer returns a condition that makes a write each time, until one of its writes is acknowledged.
func (c *Cluster) writer() func() bool {
	first := c.serial
	return func() bool {
		if c.lastAnswered > first {
			return true
		}
		c.primary().write1()
		return false
	}
}

// rebuild proposes the next node in turn as a learner, unless enough learn already.
func (c *Cluster) rebuild(primary *node) {
	if 1+len(c.reg.Secondaries)+primary.reportedLearners >= c.want {
		return
	}
	for range Size {
		c.turn = (c.turn + 1) % Size
		if n := c.nodes[c.turn]; n != nil && !n.down && !n.paused && !c.reg.Has(nodeID(n.id)) {
			primary.step(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(n.id)})
			return
		}
	}
}

// stayDown heals all but the nodes that do not run. While one member works, the group must grow to
// as many members as there are running nodes, and write if these are enough.
func (c *Cluster) stayDown() {
	c.printf("== outage %v\n", StayDown)
	c.heal(func(*node) {})
	c.orderly = true
	hopeless := func() bool {
		works := false
		c.each(func(n *node) {
			works = works || c.reg.Has(nodeID(n.id)) && !n.down && !n.paused && !n.failed()
		})
		return !works
	}
	members := min(c.want, c.running())
	c.expect("a rebuild on the running nodes", restPatience, func() bool { return hopeless() || c.rest(members) == "" })
	written := c.writer()
	if members >= c.min {
		c.expect("a write on the running nodes", restPatience, func() bool { return hopeless() || written() })
	}
	c.orderly = false
}

// slowPatience is how long a hung member may block writes: a node is removed for being slow at
// most once in SlowPer.
var slowPatience = timing.SlowPer + 2*timing.Slow

// hungSecondary demands writes without a secondary whose log hangs, if enough members remain.
// Reads must go on in any case, also after a hand-over to that secondary.
func (c *Cluster) hungSecondary(s *node, handOver bool) {
	p := c.primary()
	s.stuckLog = true
	p.write1()
	if handOver {
		p.step(&consensus.Event{Kind: consensus.EventHandOver, Node: nodeID(s.id)})
	}
	c.expect("a read beside a hung secondary", 2*timing.HandOver, func() bool { return p.replica.MayRead(p.clock()) })
	if len(c.reg.Secondaries) >= c.min {
		c.expectWrite("a write without the hung secondary", slowPatience)
	}
}

// slowSecondary demands that a slow secondary never costs the group its right to write.
func (c *Cluster) slowSecondary(s *node) {
	for range 2 * timing.Slow / time.Second {
		s.stuckLog = true
		c.primary().write1()
		for range 4 {
			c.live(250 * time.Millisecond)
			if 1+len(c.reg.Secondaries) < c.min {
				c.fail("progress", "%s was removed for being slow, and too few members remain to write", s.name())
			}
		}
		s.stuckLog = false
		c.live(0)
	}
	c.expectWrite("a write beside a slow secondary", timing.Slow)
}

// isolate cuts a member off from all other nodes. The others must go on if they are enough.
func (c *Cluster) isolate(victim *node) {
	if len(c.reg.Secondaries) < c.min {
		return
	}
	c.each(func(n *node) { c.cut[n.id][victim.id], c.cut[victim.id][n.id] = n != victim, n != victim })
	c.expectWrite("a write without the isolated member", 4*timing.Grace)
}

// disturbRebuild removes a secondary and lets the outage strike the rebuild that follows.
func (c *Cluster) disturbRebuild(o Outage, s *node, variant int) {
	p := c.primary()
	spare := c.running() > c.want
	if 1+len(c.reg.Secondaries) != c.want || c.want <= c.min || !spare && (o == DeadLearner || o == BadLearner) {
		return
	}
	// The group runs ahead of all other nodes while meta proposes no learner.
	p.step(&consensus.Event{Kind: consensus.EventRemove, Node: nodeID(s.id)})
	c.want--
	c.expect("the removal of a secondary", timing.Slow, func() bool { return !c.reg.Has(nodeID(s.id)) })
	for range 40 {
		p.write1()
		c.flow(4)
	}
	c.expectWrite("a write after the removal", timing.Slow)
	if o == BadLearner || o == BadCheckpoints || o != HungLearner && variant%2 == 0 {
		p.flush() // the log forgets, so the learner needs a checkpoint
	}
	c.want++
	switch o {
	case BadLearner:
		s.badInstalls = 1 << 30
	case BadCheckpoints:
		p.badShips = 1 + variant%3
	case LostMessages:
		kinds := []proto.ReplType{
			proto.ReplLearnInvite, proto.ReplLearnRequest, proto.ReplLearnCheckpoint, proto.ReplLearnData, proto.ReplLearnAck,
		}
		c.nets = append(c.nets, Net{From: -1, To: -1, Kind: Kind(kinds[variant%len(kinds)]), Left: 1 + variant%3})
	}
	p.step(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(s.id)})
	for range variant % 16 {
		c.flow(1)
	}
	c.trouble = c.now
	switch o {
	case DeadLearner:
		s.kill(0)
	case HungLearner:
		s.stuckLog = true
		for range 3 {
			c.expectWrite("a write beside a hung learner", slowPatience)
		}
		return
	}
	c.expect("the rebuild", restPatience, func() bool { return c.rest(c.want) == "" })
	c.expectWrite("a write after the rebuild", timing.Slow)
}
