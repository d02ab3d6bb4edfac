package walk

import (
	"slices"
	"time"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Kind is what an envelope holds: a ReplType, or one of these.
type Kind uint8

// Kinds beside those of replication messages.
const (
	Ask  Kind = iota + Kind(proto.ReplAbsent) + 1 // of a member, to meta
	Tell                                          // of meta: the register
	Beacon
	BeaconAck
	Death // news that a process is gone
	Saved // for a planted bug: a disk operation has completed
	kinds

	Data = kinds // everything but lease messages
)

// Net catches messages on their way: the next Left of a kind (0: any) between two endpoints (-1:
// any). With Copy they arrive all the same, and once more later.
type Net struct {
	From, To int
	Kind     Kind
	Left     int
	Copy     bool
}

// netFor returns the first net that takes such a message, or nil.
func (c *Cluster) netFor(from, to int, kind Kind) *Net {
	lease := kind == Beacon || kind == BeaconAck
	for i := range c.nets {
		t := &c.nets[i]
		if t.Left != 0 && (t.From < 0 || t.From == from) && (t.To < 0 || t.To == to) && (t.Kind == 0 || t.Kind == kind || t.Kind == Data && !lease) {
			return t
		}
	}
	return nil
}

// caught delays an envelope that a Net catches; it reports false if the envelope is to arrive now.
func (c *Cluster) caught(e *envelope) bool {
	t := c.netFor(e.from, e.to, e.kind)
	if t == nil {
		return false
	}
	t.Left--
	c.late = append(c.late, *e)
	return !t.Copy
}

// post sends something.
func (c *Cluster) post(e *envelope) {
	switch {
	case c.caught(e):
	case e.kind == Ask:
		c.asks = append(c.asks, *e)
	default:
		c.mail = append(c.mail, *e)
	}
}

// live lets time pass while everything that is not hindered goes on by itself: disks, messages,
// meta, transfers to learners.
func (c *Cluster) live(d time.Duration) {
	const beat = 100 * time.Millisecond
	c.flow(3)
	for ; d > 0 && c.failure == nil; d -= beat {
		c.beat(int64(min(d, beat)))
		c.flow(4)
		if c.beats%5 == 0 && !c.deaf {
			c.govern()
		}
	}
}

// flow delivers the messages in flight, and the ones that they cause, for a number of rounds.
func (c *Cluster) flow(rounds int) {
	for range rounds {
		for _, n := range c.nodes {
			if n != nil && !n.paused && !n.down {
				n.work()
			}
		}
		if len(c.asks) > 0 && !c.deaf {
			asks := c.asks
			c.asks = c.spareAsks[:0]
			for i := range asks {
				c.arrive(&asks[i])
			}
			c.spareAsks = asks
		}
		if len(c.mail) == 0 {
			return
		}
		mail := c.mail
		c.mail = c.spareMail[:0]
		for i := range mail {
			if to := mail[i].to; to != meta && c.nodes[to].paused {
				c.nodes[to].inbox = append(c.nodes[to].inbox, mail[i])
				continue
			}
			c.arrive(&mail[i])
		}
		c.spareMail = mail
	}
}

// unbuffer queues the messages that arrived while the process was paused for the next delivery.
func (n *node) unbuffer() {
	if len(n.inbox) > 0 {
		n.c.mail = slices.Concat(n.inbox, n.c.mail)
		n.inbox = n.inbox[:0]
	}
}

// work runs the pending disk operations of a node.
func (n *node) work() {
	n.shown = len(n.applied)
	if !n.stuckBallot {
		n.save()
	}
	if n.took++; !n.stuckLog && n.took > n.life%2 { // some disks are slower than a message
		n.complete()
	}
	n.startWrite()
	if n.mounts {
		n.mount()
	}
	n.leave()
	if n.fate != nil && !n.full && n.fate.Resume() {
		n.due = true
	}
	if n.fate != nil && n.due {
		n.do(n.fate.Step())
	}
	if len(n.reads) > 0 {
		n.readLog(n.stuckLog)
	}
	if len(n.ships) > 0 {
		n.ship(fails(&n.badShips))
	}
	if len(n.installs) > 0 && n.c.beats >= n.ready && !(n.stuckLog && n.wal != nil) {
		n.install(fails(&n.badInstalls))
	}
}

// fails reports whether an attempt fails, and counts the remaining failures down.
func fails(remaining *int) bool {
	if *remaining == 0 {
		return false
	}
	*remaining--
	return true
}

// readLog answers the replica's log reads, one at a time. A range that cannot be read now may be
// readable later.
func (n *node) readLog(failed bool) bool {
	if len(n.reads) == 0 {
		return false
	}
	q := n.reads[0]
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
	n.reads = slices.Delete(n.reads, 0, 1)
	n.step(&ev)
	return true
}

// ship offers the checkpoints that were asked for. They are copied for a while.
func (n *node) ship(failed bool) {
	ships := n.ships
	n.ships = nil
	for _, l := range ships {
		if !n.byHand() {
			n.enter(n.c.beats % 3)
		}
		n.step(&consensus.Event{Kind: consensus.EventCheckpointSent, Node: l, Decree: proto.Decree(len(n.applied)), Failed: failed})
	}
}

// install fetches the checkpoints that the replica has asked for. A fetched one replaces the store
// once that has no users.
func (n *node) install(failed bool) {
	installs := n.installs
	n.installs = nil
	for _, i := range installs {
		from := n.c.nodes[index(i.From)]
		if failed || !from.serves() || len(from.applied) < int(i.Decree) || !n.fate.Want(driver.Install) {
			n.step(&consensus.Event{Kind: consensus.EventCheckpointInstalled, Decree: i.Decree, Failed: true})
			continue
		}
		n.checkpoint = slices.Clone(from.applied[:i.Decree])
		n.fate.StartReady(n)
	}
}

// judge is meta's register: compare-and-swap on the ballot, with the register as the answer.
func (c *Cluster) judge(e *envelope) {
	if e.ask.Config.Ballot != c.reg.Ballot+1 && !plantedbug.Is(consensus.BlindRegister) {
		c.tell(e.from)
		return
	}
	next, ok := c.next(e)
	if !ok || c.reject > 0 {
		c.reject = max(0, c.reject-1)
		c.post(&envelope{from: meta, to: e.from, kind: Tell, life: c.nodes[e.from].life, config: &consensus.Config{}}) // an error
		return
	}
	was := c.reg
	c.register(next, e.from, e.asker)
	c.tell(index(was.Primary))
	for _, m := range was.Secondaries {
		c.tell(index(m))
	}
	if !slices.Contains(was.Secondaries, e.ask.Node) {
		c.tell(index(e.ask.Node))
	}
}

// next returns the configuration that a request leads to. Meta starts from the current members, not
// from those in the request.
func (c *Cluster) next(e *envelope) (next consensus.Config, ok bool) {
	node, from := e.ask.Node, nodeID(e.from)
	next = consensus.Config{Ballot: c.reg.Ballot + 1, Primary: c.reg.Primary, Secondaries: slices.Clone(c.reg.Secondaries)}
	at, leads := slices.Index(next.Secondaries, node), from == c.reg.Primary
	switch typ := e.ask.Type; {
	case typ == proto.CTPrimaryForceUpdateBallot && leads:
	case typ == proto.CTUpgradeToSecondary && leads && at < 0 && node != from && len(next.Secondaries) < c.want:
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

// tell sends the register to a node.
func (c *Cluster) tell(to int) {
	if c.said == nil || c.said.Ballot != c.reg.Ballot {
		c.said = new(c.reg)
	}
	c.post(&envelope{from: meta, to: to, kind: Tell, life: c.nodes[to].life, config: c.said})
}

// govern models the meta leader: it pushes the configuration to nodes that are behind, and proposes
// to remove failed members and to add missing ones.
func (c *Cluster) govern() {
	primary := index(c.reg.Primary)
	for _, n := range c.nodes {
		if n == nil || n.down || n.paused {
			continue
		}
		if c.tidy && c.beats%20 == 0 {
			n.discard()
		}
		if n.fate == nil || n.claims.Wanted().Ballot < c.reg.Ballot ||
			n.serves() && (n.replica.Ballot() < c.reg.Ballot || n.replica.Primary().IsZero()) {
			c.tell(n.id)
		}
	}
	p := c.nodes[primary]
	if p.down || p.paused || c.cut[meta][primary] {
		return
	}
	if p.fate == nil || p.reportedFailure {
		p.transfer()
		return
	}
	for _, m := range c.reg.Secondaries {
		if c.nodes[index(m)].reportedFailure {
			p.step(&consensus.Event{Kind: consensus.EventRemove, Node: m})
			return
		}
	}
	if 1+len(c.reg.Secondaries) >= c.want || c.holding {
		return
	}
	if c.orderly {
		c.rebuild(p)
		return
	}
	for i := range c.nodes {
		// Not always the same one.
		n := c.nodes[(i+c.beats/5)%Size]
		if n != nil && !n.down && n.id != primary && !slices.Contains(c.reg.Secondaries, nodeID(n.id)) {
			p.step(&consensus.Event{Kind: consensus.EventAddLearner, Node: nodeID(n.id)})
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
	c.each(func(m *node) { restored = restored || m.rolledBack })
	if (n.offBranch || restored) && c.rest(c.want) != "" {
		return
	}
	if n.serves() && n.replica.Role() == consensus.Inactive && 1+len(c.reg.Secondaries) >= c.want && !c.reg.Has(nodeID(n.id)) &&
		n.claims.Discard(n.fate, n.replica, c.reg.Ballot) {
		if reason := driver.MustQuarantine(n.replica, resumed); reason != "" {
			n.quarantined = true
			c.quarantines(n, reason)
		} else {
			n.saveUndecided(driver.MustSave(n.replica, resumed))
		}
		n.discardedEarly = c.fork == nil
		n.close()
	}
}
