package walk

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"time"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/proto"
)

// diskImage is a copy of the disks of a node.
type diskImage struct {
	files
	log []consensus.Mutation
}

// snapshot copies the state that a crash would leave. It returns nil if the node has no replica, a
// real log, a missing disk, or a log that may not match its store.
func (n *node) snapshot() *diskImage {
	if !n.hasFiles || n.wal != nil || n.unmounted != nil || n.logMayMismatch {
		return nil
	}
	im := &diskImage{n.files, slices.Clone(n.log)}
	im.applied, im.keptRecords = slices.Clone(n.applied[:n.flushed]), slices.Clone(n.keptRecords)
	return im
}

// content returns the batches that a restart finds, and how many are known to be committed.
func (im *diskImage) content() (all [][]byte, committed int) {
	log := slices.DeleteFunc(slices.Clone(im.log), func(m consensus.Mutation) bool { return int(m.Decree) <= im.flushed })
	// A hole in the log is reported when the replica is opened.
	tail, _, _ := driver.Join(proto.Decree(im.flushed), im.keptRecords, log)
	all = slices.Clone(im.applied)
	for i := range tail {
		all = append(all, tail[i].Batch)
	}
	return all, im.flushed + driver.Decided(tail)
}

// mutations returns the batches in the node's replica directory and in these log records.
func (n *node) mutations(log []consensus.Mutation) [][]byte {
	all, _ := (&diskImage{files{applied: n.applied[:n.flushed], flushed: n.flushed, keptRecords: n.keptRecords}, log}).content()
	return all
}

// commonPrefix is the length of the common prefix of two histories.
func commonPrefix(a, b [][]byte) (n int) {
	for n < len(a) && n < len(b) && bytes.Equal(a[n], b[n]) {
		n++
	}
	return n
}

func (n *node) loseLog() {
	if im := n.snapshot(); im != nil {
		im.log = nil
		n.rollBack(im)
	}
}

// rollBack replaces the disks of a node that is down. That takes so long that its messages in
// flight are lost.
func (n *node) rollBack(im *diskImage) {
	if !n.down || im == nil || n.snapshot() == nil {
		return
	}
	if covered := n.ledgerCanFollow(im); covered || n.c.unsafeRollbacks {
		n.c.mayHaveLostWrites = n.c.mayHaveLostWrites || !covered
		n.replaceDisks(im)
	}
}

func (n *node) replaceDisks(im *diskImage) {
	c := n.c
	c.printf("%s: is rolled back\n", n.name())
	n.files, n.log = im.files, slices.Clone(im.log)
	n.applied, n.keptRecords, n.rolledBack, n.lastFault = slices.Clone(im.applied), slices.Clone(im.keptRecords), true, c.now
	concerns := func(e envelope) bool { return e.kind != DeathNotice && (e.from == n.id || e.to == n.id) }
	c.inFlight, c.delayed, c.asks = slices.DeleteFunc(c.inFlight, concerns), slices.DeleteFunc(c.delayed, concerns), slices.DeleteFunc(c.asks, concerns)
	c.eachNode(func(m *node) { m.inbox = slices.DeleteFunc(m.inbox, concerns) })
}

// ledgerCanFollow reports whether the ledger stays valid after a rollback to an image. It models
// one fork at most, and none of the losses that the comment of package consensus lists.
func (n *node) ledgerCanFollow(im *diskImage) bool {
	c, now := n.c, n.snapshot()
	if c.fork != nil || c.wantMembers == 1 {
		return false
	}
	old, _ := im.content()
	current, _ := now.content()
	// Without checksums, a replaced tail is recognized only by its position.
	replaced := commonPrefix(old, current) < len(old) && c.checksumOf(old).IsZero()
	ok := c.checksumOf(old).IsZero() || c.supersedes(old)
	c.eachNode(func(m *node) {
		if m.replica != nil && m.replica.State().Role == consensus.Primary && m.replica.Ballot() < c.register.Ballot {
			ok = false
		}
		if replaced && m != n && (m.hasFiles || m.unmounted != nil) {
			committed := 0
			if other := m.snapshot(); other != nil {
				_, committed = other.content()
			}
			ok = ok && committed > len(old)
		}
	})
	return ok
}

// checkRoleChange checks a replica whose role has changed. A primary that was rolled back may only
// go on without acknowledged writes when none of its members is intact: then the history forks.
func (c *Cluster) checkRoleChange(n *node) {
	role := n.replica.Role()
	if n.offBranch && role != consensus.Inactive && n.replica.Ballot() >= c.fork.Ballot {
		if c.holdsLostWrites(n) {
			c.fail("overwritten", "%s holds writes that its group has lost, and takes part as %v", n.name(), role)
		}
		c.checkSaved(n)
		n.offBranch = false
	}
	// Late messages of a primary from before the fork can make a new replica on the abandoned branch.
	// It must end in quarantine like the old ones.
	if c.fork != nil && role != consensus.Inactive && n.replica.Ballot() < c.fork.Ballot && !c.register.Has(nodeID(n.id)) {
		n.offBranch = true
	}
	if !n.rolledBack || c.mayHaveLostWrites || role != consensus.Primary {
		return
	}
	s := n.replica.State()
	kept := commonPrefix(n.mutations(n.log), c.committed)
	for _, m := range s.Config.Secondaries {
		if o := c.nodes[nodeIndex(m)]; !o.rolledBack {
			// A deposed primary that resumes late lacks its successor's writes, but has no lease.
			deposed := s.Config.Ballot < c.register.Ballot && c.register.Primary != nodeID(n.id)
			if kept < len(c.committed) && !deposed {
				c.fail("rollback", "%s serves without decree %d, which its intact member %s has", n.name(), kept+1, o.name())
			}
			return
		}
	}
	at := proto.Resumption{Ballot: s.Config.Ballot, Decree: s.Prepared}
	if !slices.Equal(n.lineage.Resumed.With(at), n.lineage.Resumed) {
		c.fail("rollback", "%s serves without an intact member, and its disk does not say so", n.name())
	}
	for _, m := range s.Config.Secondaries {
		if o := c.nodes[nodeIndex(m)]; !slices.Equal(o.lineage.Resumed.With(at), o.lineage.Resumed) {
			c.fail("rollback", "%s serves before its member %s has stored the resumption", n.name(), o.name())
		}
	}
	c.printf("%s: forks the history behind decree %d\n", n.name(), kept)
	c.resumedBranch = n.mutations(n.log)
	c.abandonedBranch = slices.Clone(c.committed)
	c.fork, c.committed, c.readFloor = &at, c.committed[:kept], min(c.readFloor, kept)
	c.keepAbandoned()
	c.eachNode(func(m *node) {
		m.offBranch = !s.Config.Has(nodeID(m.id))
		if m.unmounted != nil {
			m.unmounted.offBranch = true
		}
	})
}

// holdsLostWrites reports whether a node has applied writes of the abandoned branch. It compares
// contents too: a store that returns with its disk may find records of the new branch in the log.
func (c *Cluster) holdsLostWrites(n *node) bool {
	return n.offBranch && (c.checksumsFromStart || proto.Decree(len(n.applied)) > c.fork.Decree) && max(commonPrefix(n.applied, c.committed), commonPrefix(n.applied, c.resumedBranch)) < len(n.applied)
}

// checkLearnRequest checks that a restart would not mistake the mutations that a learner requests
// for lost writes.
func (c *Cluster) checkLearnRequest(n *node, m *proto.ReplMessage) {
	if c.configs == nil || m.Type != proto.ReplLearnRequest || n.durableBallot() > n.ballot {
		return
	}
	if at, forked := n.replica.Lineage().Resumed.Fork(n.followedBallot(), 1<<62); forked {
		c.fail("quarantine", "%s learns while its disk says that it left before the resumption %v", n.name(), at)
	}
}

// checkQuarantine counts a quarantine, and checks that it has a cause.
func (c *Cluster) checkQuarantine(n *node, reason string) {
	c.quarantines[n.id]++
	c.printf("%s: quarantine: %s\n", n.name(), reason)
	if c.configs != nil && !n.offBranch {
		c.fail("quarantine", "%s is quarantined though no write was lost: %s", n.name(), reason)
	}
}

// checkSetAside checks a directory that is about to be removed or quarantined: its lost writes must
// be kept completely. A replica that has failed for another reason is exempt.
func (c *Cluster) checkSetAside(n *node, quarantined bool) {
	switch {
	case quarantined && n.flushed+len(n.keptRecords) < len(n.applied):
		c.fail("overwritten", "%s is quarantined without the records of its log", n.name())
	case quarantined || n.hasFailed() || n.discardedBeforeFork:
	case c.holdsLostWrites(n):
		c.fail("overwritten", "%s holds writes that its group has lost, and is discarded", n.name())
	default:
		c.checkSaved(n)
	}
}

// restoreMembers rolls back some members of a settled group, but never all, during a full outage or
// while the others run. All are back within a lease, so nothing may be lost.
func (c *Cluster) restoreMembers(seed int) {
	r := rand.New(rand.NewPCG(uint64(seed), 0))
	members := []*node{c.primary()}
	for _, m := range c.register.Secondaries {
		members = append(members, c.nodes[nodeIndex(m)])
	}
	r.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	c.restoreAbandoned(r, members)
	if c.fork != nil || c.mayHaveLostWrites || c.wantMembers == 1 || slices.ContainsFunc(members, func(n *node) bool { return n.rolledBack }) {
		return
	}
	if c.checksumsFromStart && len(members) > 2 && r.IntN(4) == 0 {
		c.restoreLaterProposal()
		return
	}
	restored, ballot := members[:1+r.IntN(len(members)-1)], c.register.Ballot
	for _, n := range restored {
		n.lastSnapshot = n.snapshot()
		for range r.IntN(3) {
			c.primary().proposeWrite()
			c.runFor(time.Duration(r.IntN(3)) * 100 * time.Millisecond)
		}
	}
	c.primary().proposeWrite()
	c.runFor(time.Duration(r.IntN(2)) * 200 * time.Millisecond)
	if c.register.Ballot != ballot {
		return // the intact member may have been removed for being slow
	}
	down := restored
	if r.IntN(3) > 0 {
		down = members
	}
	quick := len(down) == 1 && down[0] != c.primary() && len(members) > c.minMembers
	for _, n := range down {
		n.kill(r.IntN(2))
	}
	// After a power loss, no peer sees a connection close.
	c.inFlight = slices.DeleteFunc(c.inFlight, func(e envelope) bool { return e.kind == DeathNotice })
	for _, n := range restored {
		if r.IntN(4) == 0 {
			n.loseLog()
		} else {
			n.rollBack(n.lastSnapshot)
		}
	}
	for _, i := range r.Perm(len(down)) {
		down[i].restart()
		c.primary().proposeWrite()
		c.runFor(time.Duration(r.IntN(3)) * 100 * time.Millisecond)
	}
	if quick {
		c.expectWrite("a write beside a secondary that was rolled back", timing.Lease)
	}
	c.expect("rest after a rollback", settleTimeout, func() bool { return c.whyUnsettled(c.wantMembers) == "" })
	c.expectWrite("a write after a rollback", settleTimeout)
	if c.fork != nil {
		c.fail("rollback", "the history has forked at %v though an intact member was running", *c.fork)
	}
}

// rollbackSituations come between the other steps of histories with rollbacks.
var rollbackSituations = []func(*Explorer, *Cluster) []Step{
	(*Explorer).takeSnapshots, (*Explorer).restartFromSnapshot, (*Explorer).restartFromSnapshot, (*Explorer).rollbackInOutage,
	(*Explorer).rollbackInOutage, (*Explorer).replacedTail,
}

// takeSnapshots takes snapshots of some nodes, and lets the group write on.
func (e *Explorer) takeSnapshots(c *Cluster) []Step {
	return []Step{
		{Op: Snapshot, A: e.drawNode(c)}, {Op: Snapshot, A: e.drawNode(c)}, {Op: Propose, A: -1, N: e.between(1, 3)},
		{Op: RunFor, N: e.between(0, 300)},
	}
}

// drawRollback draws a step that restores a node's snapshot or loses its log.
func (e *Explorer) drawRollback(n int) Step {
	if e.rng.IntN(4) == 0 {
		return Step{Op: LoseLog, A: n}
	}
	return Step{Op: RollBack, A: n}
}

// restartFromSnapshot is a node that restarts from its snapshot at once. Its primary may die soon
// after.
func (e *Explorer) restartFromSnapshot(c *Cluster) []Step {
	n := e.drawNode(c)
	steps := []Step{{Op: Kill, A: n}, e.drawRollback(n), {Op: Start, A: n}, {Op: RunFor, N: e.between(0, 700)}}
	if e.rng.IntN(2) == 0 {
		steps = append([]Step{{Op: Snapshot, A: n}, {Op: Propose, A: -1, N: 1}, {Op: RunFor}}, steps...)
	}
	if e.rng.IntN(2) == 0 {
		steps = append(steps, e.primaryStops(c)...)
	}
	return steps
}

// rollbackInOutage is a full outage after which nodes that were rolled back start first. The others
// follow at once or long after.
func (e *Explorer) rollbackInOutage(c *Cluster) []Step {
	first := []int{e.drawNode(c), e.drawNode(c)}[:e.between(1, 2)]
	var steps []Step
	if e.rng.IntN(2) == 0 {
		for _, n := range first {
			steps = append(steps, Step{Op: Snapshot, A: n})
		}
		for range e.between(1, 3) {
			steps = append(steps, Step{Op: Propose, A: -1, N: 1}, Step{Op: RunFor, N: 100})
		}
	}
	c.eachNode(func(n *node) { steps = append(steps, Step{Op: Kill, A: n.id, N: e.rng.IntN(3)}) })
	for _, n := range first {
		steps = append(steps, e.drawRollback(n), Step{Op: Start, A: n})
	}
	for _, n := range e.rng.Perm(MaxNodes) {
		wait := []int{0, 300, 1000, 6000}[e.rng.IntN(4)]
		steps = append(steps, Step{Op: RunFor, N: wait}, Step{Op: Propose, A: -1, N: e.rng.IntN(4)}, Step{Op: Start, A: n})
	}
	return steps
}

// replacedTail is a snapshot of a primary with a write that reached no member and was replaced.
func (e *Explorer) replacedTail(c *Cluster) []Step {
	p := nodeIndex(c.register.Primary)
	steps := []Step{{Op: Delay, A: p, B: -1, Kind: Kind(proto.ReplPrepare), N: 1000}, {Op: Propose, A: p, N: 1}, {Op: RunFor, N: 100},
		{Op: Kill, A: p}, {Op: Snapshot, A: p}, {Op: StopDelaying}, {Op: RunFor, N: 4000}, {Op: Start, A: p}, {Op: RunFor, N: 2000}}
	for range 3 {
		steps = append(steps, Step{Op: Propose, A: -1, N: 1}, Step{Op: RunFor, N: 200})
	}
	return append(steps, Step{Op: Kill, A: p}, Step{Op: RollBack, A: p}, Step{Op: Start, A: p}, Step{Op: RunFor, N: e.between(0, 1500)})
}
