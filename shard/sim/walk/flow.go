package walk

import (
	"slices"
	"time"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Kind is the type of a message: a proto.ReplType, or one of the following constants.
type Kind uint8

// The kinds other than replication messages. Scripts use the names that String returns.
const (
	Ask       Kind = iota + Kind(proto.ReplAbsent) + 1 // a member's request to meta
	MetaReply                                          // the register, or a refusal
	Beacon
	BeaconAck
	DeathNotice // a peer's process has ended
	LogSynced   // for a planted bug: a disk operation has completed
	numKinds

	NonLease = numKinds // in a DelayRule: all but lease messages
)

// DelayRule delays the next Remaining messages of a kind (0: any) between two endpoints (-1: any).
// With Duplicate they arrive on time, and a copy is delayed.
type DelayRule struct {
	From, To  int
	Kind      Kind
	Remaining int
	Duplicate bool
}

// delayRuleFor returns the first rule that matches a message, or nil.
func (c *Cluster) delayRuleFor(from, to int, kind Kind) *DelayRule {
	lease := kind == Beacon || kind == BeaconAck
	for i := range c.delayRules {
		t := &c.delayRules[i]
		if t.Remaining != 0 && (t.From < 0 || t.From == from) && (t.To < 0 || t.To == to) && (t.Kind == 0 || t.Kind == kind || t.Kind == NonLease && !lease) {
			return t
		}
	}
	return nil
}

// intercept applies the delay rules to a message, and reports whether it must not arrive now.
func (c *Cluster) intercept(e *envelope) bool {
	t := c.delayRuleFor(e.from, e.to, e.kind)
	if t == nil {
		return false
	}
	t.Remaining--
	c.delayed = append(c.delayed, *e)
	return !t.Duplicate
}

// post queues a message for delivery, unless a DelayRule intercepts it.
func (c *Cluster) post(e *envelope) {
	switch {
	case c.intercept(e):
	case e.kind == Ask:
		c.asks = append(c.asks, *e)
	default:
		c.inFlight = append(c.inFlight, *e)
	}
}

// runFor lets time pass while disks, messages, meta and transfers to learners make progress, as far
// as the faults allow.
func (c *Cluster) runFor(d time.Duration) {
	const tick = 100 * time.Millisecond
	c.runRounds(3)
	for ; d > 0 && c.failure == nil; d -= tick {
		c.advanceClock(int64(min(d, tick)))
		c.runRounds(4)
		if c.ticks%5 == 0 && !c.metaPaused {
			c.runMetaLeader()
		}
	}
}

// runRounds runs up to a number of rounds. In each, the nodes do their disk work, meta handles the
// asks, and the messages in flight arrive. It stops early when none is in flight.
func (c *Cluster) runRounds(rounds int) {
	for range rounds {
		for _, n := range c.nodes {
			if n != nil && !n.paused && !n.down {
				n.work()
			}
		}
		if len(c.asks) > 0 && !c.metaPaused {
			asks := c.asks
			c.asks = c.spareAsks[:0]
			for i := range asks {
				c.deliver(&asks[i])
			}
			c.spareAsks = asks
		}
		if len(c.inFlight) == 0 {
			return
		}
		mail := c.inFlight
		c.inFlight = c.spareInFlight[:0]
		for i := range mail {
			if to := mail[i].to; to != meta && c.nodes[to].paused {
				c.nodes[to].inbox = append(c.nodes[to].inbox, mail[i])
				continue
			}
			c.deliver(&mail[i])
		}
		c.spareInFlight = mail
	}
}

// requeueInbox queues the messages that arrived during a pause for the next round.
func (n *node) requeueInbox() {
	if len(n.inbox) > 0 {
		n.c.inFlight = slices.Concat(n.inbox, n.c.inFlight)
		n.inbox = n.inbox[:0]
	}
}

// work runs the pending disk operations of a node.
func (n *node) work() {
	n.appliedAtRoundStart = len(n.applied)
	if !n.ballotStalled {
		n.completeMetadataWrites()
	}
	if n.writeRounds++; !n.logStalled && n.writeRounds > n.processID%2 { // some disks are slower than a message
		n.completeWrite()
	}
	n.startWrite()
	if n.mountPending {
		n.mount()
	}
	n.endExpiredUses()
	if n.lifecycle != nil && !n.diskFull && n.lifecycle.Resume() {
		n.stepPending = true
	}
	if n.lifecycle != nil && n.stepPending {
		n.runTaskStep(n.lifecycle.Step())
	}
	if len(n.logReads) > 0 {
		n.readLog(n.logStalled)
	}
	if len(n.checkpointRequests) > 0 {
		n.sendCheckpoints(consumeFailure(&n.sendsToFail))
	}
	if len(n.installs) > 0 && n.c.ticks >= n.installTick && !(n.logStalled && n.wal != nil) {
		n.installCheckpoints(consumeFailure(&n.installsToFail))
	}
}

// consumeFailure reports whether an attempt fails, and counts the remaining failures down.
func consumeFailure(remaining *int) bool {
	if *remaining == 0 {
		return false
	}
	*remaining--
	return true
}

// readLog answers the replica's log reads, one at a time. A range that cannot be read now may be
// readable later.
func (n *node) readLog(failed bool) bool {
	if len(n.logReads) == 0 {
		return false
	}
	q := n.logReads[0]
	ev := consensus.Event{Kind: consensus.EventLogRead, Node: q.Learner}
	size, log := 0, n.log
	if n.wal != nil {
		log = n.wal.read(q.From, q.To)
	}
	for _, m := range log {
		if !failed && m.Decree == q.From+proto.Decree(len(ev.Mutations)) && m.Decree <= q.To && (size == 0 || size+len(m.Batch) <= q.Bytes) {
			ev.Mutations = append(ev.Mutations, m)
			size += len(m.Batch)
		}
	}
	ev.Failed = len(ev.Mutations) == 0
	n.logReads = slices.Delete(n.logReads, 0, 1)
	n.handleEvent(&ev)
	return true
}

// sendCheckpoints offers the requested checkpoints. Copying one holds the store for a while.
func (n *node) sendCheckpoints(failed bool) {
	ships := n.checkpointRequests
	n.checkpointRequests = nil
	for _, l := range ships {
		if !n.isScripted() {
			n.beginUse(n.c.ticks % 3)
		}
		n.handleEvent(&consensus.Event{Kind: consensus.EventCheckpointSent, Node: l, Decree: proto.Decree(len(n.applied)), Failed: failed})
	}
}

// installCheckpoints fetches the checkpoints that the replica has asked for. A fetched one replaces
// the store once that has no users.
func (n *node) installCheckpoints(failed bool) {
	installs := n.installs
	n.installs = nil
	for _, i := range installs {
		from := n.c.nodes[nodeIndex(i.From)]
		if failed || !from.isServing() || len(from.applied) < int(i.Decree) || !n.lifecycle.Want(driver.Install) {
			n.handleEvent(&consensus.Event{Kind: consensus.EventCheckpointInstalled, Decree: i.Decree, Failed: true})
			continue
		}
		n.checkpoint = slices.Clone(from.applied[:i.Decree])
		n.lifecycle.StartReady(n)
	}
}

// handleAsk compares and swaps the register by its ballot, and replies with the register.
func (c *Cluster) handleAsk(e *envelope) {
	if e.ask.Config.Ballot != c.register.Ballot+1 && !plantedbug.Is(consensus.BlindRegister) {
		c.sendConfig(e.from)
		return
	}
	next, ok := c.nextConfig(e)
	if !ok || c.asksToRefuse > 0 {
		c.asksToRefuse = max(0, c.asksToRefuse-1)
		// The empty configuration is a refusal.
		c.post(&envelope{from: meta, to: e.from, kind: MetaReply, processID: c.nodes[e.from].processID, config: &consensus.Config{}})
		return
	}
	was := c.register
	c.setRegister(next, e.from, e.asker)
	c.sendConfig(nodeIndex(was.Primary))
	for _, m := range was.Secondaries {
		c.sendConfig(nodeIndex(m))
	}
	if !slices.Contains(was.Secondaries, e.ask.Node) {
		c.sendConfig(nodeIndex(e.ask.Node))
	}
}

// nextConfig returns the configuration that a request leads to. Meta starts from the current
// members, not from those in the request.
func (c *Cluster) nextConfig(e *envelope) (next consensus.Config, ok bool) {
	node, from := e.ask.Node, nodeID(e.from)
	next = consensus.Config{Ballot: c.register.Ballot + 1, Primary: c.register.Primary, Secondaries: slices.Clone(c.register.Secondaries)}
	at, leads := slices.Index(next.Secondaries, node), from == c.register.Primary
	switch typ := e.ask.Type; {
	case typ == proto.CTPrimaryForceUpdateBallot && leads:
	case typ == proto.CTUpgradeToSecondary && leads && at < 0 && node != from && len(next.Secondaries) < c.wantMembers:
		next.Secondaries = append(next.Secondaries, node)
	case typ == proto.CTRemove && leads && at >= 0:
		next.Secondaries = slices.Delete(next.Secondaries, at, at+1)
	case typ == proto.CTUpgradeToPrimary && leads && at >= 0:
		next.Primary, next.Secondaries[at] = node, from
	case typ == proto.CTUpgradeToPrimary && node == from && at >= 0:
		next.Primary, next.Secondaries = node, slices.Delete(next.Secondaries, at, at+1)
	default:
		return next, false
	}
	return next, true
}

// sendConfig sends the register to a node.
func (c *Cluster) sendConfig(to int) {
	if c.sentConfig == nil || c.sentConfig.Ballot != c.register.Ballot {
		c.sentConfig = new(c.register)
	}
	c.post(&envelope{from: meta, to: to, kind: MetaReply, processID: c.nodes[to].processID, config: c.sentConfig})
}

// runMetaLeader models the meta leader: it pushes the configuration to nodes that are behind, and
// proposes to remove failed members and to add missing ones.
func (c *Cluster) runMetaLeader() {
	primary := nodeIndex(c.register.Primary)
	for _, n := range c.nodes {
		if n == nil || n.down || n.paused {
			continue
		}
		if c.discardUnneeded && c.ticks%20 == 0 {
			n.discard()
		}
		if n.lifecycle == nil || n.claims.Wanted().Ballot < c.register.Ballot ||
			n.isServing() && (n.replica.Ballot() < c.register.Ballot || n.replica.Primary().IsZero()) {
			c.sendConfig(n.id)
		}
	}
	p := c.nodes[primary]
	if p.down || p.paused || c.cut[meta][primary] {
		return
	}
	if p.lifecycle == nil || p.reportedFailure {
		p.askForTransfer()
		return
	}
	for _, m := range c.register.Secondaries {
		if c.nodes[nodeIndex(m)].reportedFailure {
			p.handleEvent(&consensus.Event{Kind: consensus.EventRemove, Node: m})
			return
		}
	}
	if 1+len(c.register.Secondaries) >= c.wantMembers || c.noNewLearners {
		return
	}
	if c.limitLearners {
		c.proposeNextLearner(p)
		return
	}
	for i := range c.nodes {
		// The first candidate rotates.
		n := c.nodes[(i+c.ticks/5)%MaxNodes]
		if n != nil && !n.down && n.id != primary && !slices.Contains(c.register.Secondaries, nodeID(n.id)) {
			p.handleEvent(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(n.id)})
			return
		}
	}
}

// discard has a node discard a healthy replica that is no member of a complete group. Meta does so
// occasionally, and only in every other history, because it would hide a primary that waits for
// ever for a silent predecessor.
func (n *node) discard() {
	c := n.c
	var resumed proto.Resumptions
	if p := c.primary(); p.replica != nil {
		resumed = p.replica.Lineage().Resumed
	}
	// The real meta waits for minutes with a healthy group, so the primary has its lineage by then.
	restored := false
	c.eachNode(func(m *node) { restored = restored || m.rolledBack })
	if (n.offBranch || restored) && c.whyUnsettled(c.wantMembers) != "" {
		return
	}
	if n.isServing() && n.replica.Role() == consensus.Inactive && 1+len(c.register.Secondaries) >= c.wantMembers && !c.register.Has(nodeID(n.id)) &&
		n.claims.Discard(n.lifecycle, n.replica, c.register.Ballot) {
		if reason := driver.MustQuarantine(n.replica, resumed); reason != "" {
			n.quarantineOnClose = true
			c.checkQuarantine(n, reason)
		} else {
			n.saveUndecided(driver.MustSave(n.replica, resumed))
		}
		n.discardedBeforeFork = c.fork == nil
		n.close()
	}
}
