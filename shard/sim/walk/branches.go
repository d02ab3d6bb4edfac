package walk

import (
	"math/rand/v2"
	"slices"
	"time"

	"pegasus/consensus"
	"pegasus/netcore/proto"
)

// The checks of history checksums. All mutations form a tree, in which each is the child of the
// mutation that it was proposed after. Whichever disks are rolled back, every store must hold one
// path of that tree, and members that serve together the same.

// branches is that tree.
type branches struct {
	finalized bool // the cluster version allows checksums
	chained   bool // it did so from the start
	reckless  bool // disks are rolled back even where writes may be lost
	lossy     bool // that has happened, so only the failures in despiteLoss count

	proposals   map[string]*proposal // by batch
	quarantined [Size]int
	beforeFork  [Size]*image // disks with committed writes that the fork has lost
}

// despiteLoss are the kinds of failure that no rollback excuses.
var despiteLoss = []string{"branch", "panic", "live", "progress", "gap", "log"}

type proposal struct {
	checksum proto.HistoryChecksum
	parent   string
	holders  [Size]bool // the nodes that have ever had it
}

// hearVersion tells a node the cluster version.
func (n *node) hearVersion() {
	if n.finalized = n.c.finalized; n.finalized && n.replica != nil {
		n.replica.EnableChecksums()
	}
}

// noteAppend adds a mutation that a node is about to append to the tree.
func (c *Cluster) noteAppend(n *node, m *consensus.Mutation) {
	if m.Checksum.IsZero() {
		return
	}
	p := c.proposals[string(m.Batch)]
	if p == nil {
		p = &proposal{checksum: m.Checksum, parent: n.batchOf(m.Decree - 1)}
		c.proposals[string(m.Batch)] = p
	}
	p.holders[n.id] = true
}

// noteCheckpoint records the mutations that a node has received in a checkpoint.
func (c *Cluster) noteCheckpoint(n *node) {
	for _, batch := range n.applied {
		if p := c.proposals[string(batch)]; p != nil {
			p.holders[n.id] = true
		}
	}
}

// batchOf returns the batch that a running replica has under a decree.
func (n *node) batchOf(d proto.Decree) string {
	if d > 0 && int(d) <= len(n.applied) {
		return string(n.applied[d-1])
	}
	for _, records := range [][]consensus.Mutation{n.pending, n.log} {
		for i := len(records) - 1; i >= 0; i-- {
			if records[i].Decree == d {
				return string(records[i].Batch)
			}
		}
	}
	return ""
}

// checksumOf returns the checksum that a store with these batches keeps.
func (c *Cluster) checksumOf(batches [][]byte) proto.HistoryChecksum {
	if len(batches) > 0 {
		if p := c.proposals[string(batches[len(batches)-1])]; p != nil {
			return p.checksum
		}
	}
	return proto.HistoryChecksum{}
}

// checkPath checks a mutation that a node has applied.
func (c *Cluster) checkPath(n *node, d proto.Decree, batch []byte) {
	if p := c.proposals[string(batch)]; c.chained && p.parent != n.batchOf(d-1) {
		c.fail("branch", "%s applies %q after %q; it was proposed after %q", n.name(), batch, n.batchOf(d-1), p.parent)
	}
}

// checkHolders checks that a primary commits only a mutation that all its members have had.
func (c *Cluster) checkHolders(n *node, batch []byte) {
	if !c.chained || n.replica.Role() != consensus.Primary {
		return
	}
	for _, m := range n.replica.State().Config.Secondaries {
		if !c.proposals[string(batch)].holders[index(m)] {
			c.fail("branch", "%s commits %q, which its member %s has never had", n.name(), batch, nodeName(m))
		}
	}
}

// supersedes reports whether the history outranks the content of a snapshot wherever they differ.
// Otherwise they differ in a write without a checksum, or in one that a later primary committed
// without acknowledging it.
func (c *Cluster) supersedes(snapshot [][]byte) bool {
	n := common(snapshot, c.history)
	return n == len(snapshot) || n == len(c.history) || c.checksumOf(c.history[:n+1]).Ballot > c.checksumOf(snapshot).Ballot
}

// keepAbandoned remembers the disks that hold committed writes which a fork has just lost.
func (c *Cluster) keepAbandoned() {
	c.each(func(n *node) {
		if im := n.snapshot(); im != nil {
			if all, committed := im.content(); common(all[:committed], c.abandoned) > len(c.history) {
				c.beforeFork[n.id] = im
			}
		}
	})
}

// restoreAbandoned puts such a disk under a member of a group at rest. The group must keep its
// history, and quarantine that replica.
func (c *Cluster) restoreAbandoned(r *rand.Rand, members []*node) {
	at := slices.IndexFunc(members, func(n *node) bool { return c.beforeFork[n.id] != nil })
	if at < 0 || c.lossy || !c.chained {
		return
	}
	n, history := members[at], slices.Clone(c.history)
	if r.IntN(2) == 0 {
		c.each((*node).flush)
	}
	down := []*node{n}
	if r.IntN(2) == 0 {
		down = members
	}
	for _, m := range down {
		m.kill(0)
	}
	c.mail = slices.DeleteFunc(c.mail, func(e envelope) bool { return e.kind == Death })
	c.lossy, c.quarantined[n.id] = true, 0
	im := *c.beforeFork[n.id]
	logKept := r.IntN(4) == 0 // only the disk of the store is restored, so the replica fails
	if logKept {
		all, committed := im.content()
		im.applied, im.flushed, im.kept, im.log = all[:committed], committed, nil, n.log
	}
	n.replaceDisks(&im)
	n.mixed = logKept
	held, reached := im.content()
	differs := common(held[:reached], history) < reached // a member's tail may have brought the writes back
	idle := r.IntN(2) == 0
	for i := 0; !idle && i < reached; i++ {
		c.primary().write1() // it waits for the member
	}
	for _, m := range down {
		m.restart()
	}
	c.expect("rest after an abandoned branch has returned", restPatience, func() bool { return c.rest(c.want) == "" })
	if kept := common(c.primary().applied, history); kept < len(history) {
		c.fail("branch", "the group has lost decree %d to an abandoned branch", kept+1)
	}
	if differs && c.quarantined[n.id] == 0 && !logKept && (c.reg.Has(nodeID(n.id)) || idle && reached > len(history)) {
		c.fail("branch", "%s has given up the writes of an abandoned branch without quarantine", n.name())
	}
}

// restoreLaterProposal restores a primary to a snapshot whose last write was proposed after the one
// that the group has committed in its place. A member that keeps running must preserve the history.
func (c *Cluster) restoreLaterProposal() {
	first, second := c.primary(), c.nodes[index(c.reg.Secondaries[0])]
	for _, net := range []Net{{From: first.id, To: second.id}, {From: second.id, To: -1}} {
		net.Kind, net.Left = Kind(proto.ReplPrepare), 1000
		c.nets = []Net{net}
		c.nodes[net.From].write1()
		c.live(100 * time.Millisecond)
		c.Do(Step{Op: Kill, A: net.From})
		c.nets, c.late = nil, c.late[:0]
		c.live(3 * timing.Grace)
	}
	im := second.snapshot()
	c.repair()
	c.expect("rest after two failovers", restPatience, c.settled)
	c.Do(Step{Op: HandOver, A: -1, B: second.id})
	c.live(time.Second)
	trusted := func(m proto.NodeID) bool { return c.nodes[index(m)].replica.State().Trusted }
	if im == nil || !c.settled() || c.primary() != second || !slices.ContainsFunc(c.reg.Secondaries, trusted) {
		return
	}
	second.kill(0)
	second.replaceDisks(im)
	c.mail = slices.DeleteFunc(c.mail, func(e envelope) bool { return e.kind == Death })
	second.restart()
	c.expect("rest after a rollback", restPatience, c.settled)
}

// discardedTail is a snapshot of a primary with writes that reached no member. Fewer writes replace
// them before the snapshot returns, often during a full outage.
func (e *Explorer) discardedTail(c *Cluster) []Step {
	p := index(c.reg.Primary)
	steps := []Step{
		{Op: Catch, A: p, B: -1, Kind: Kind(proto.ReplPrepare), N: 1000}, {Op: Propose, A: p, N: e.between(1, 4)}, {Op: Live, N: 100},
		{Op: Kill, A: p}, {Op: Snapshot, A: p}, {Op: Pass}, {Op: Live, N: 4000}, {Op: Start, A: p}, {Op: Live, N: 2000},
	}
	for range e.between(1, 3) {
		steps = append(steps, Step{Op: Propose, A: -1, N: 1}, Step{Op: Live, N: 200})
	}
	if e.rng.IntN(2) == 0 {
		steps = append(steps, Step{Op: HandOver, A: -1, B: p}, Step{Op: Live, N: 500})
	}
	outage := e.rng.IntN(2) == 0
	c.each(func(n *node) {
		if outage || n.id == p {
			steps = append(steps, Step{Op: Kill, A: n.id})
		}
	})
	steps = append(steps, Step{Op: RollBack, A: p}, Step{Op: Start, A: p}, Step{Op: Live, N: []int{0, 300, 7000}[e.rng.IntN(3)]}, Step{Op: Flush, A: p})
	c.each(func(n *node) { steps = append(steps, Step{Op: Start, A: n.id}) })
	return append(steps, Step{Op: Live, N: e.between(0, 1500)})
}

// checksumSituations replace rollbackSituations in histories with checksums.
var checksumSituations = append(slices.Clone(rollbackSituations), (*Explorer).discardedTail, (*Explorer).discardedTail)
