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

// mutationTree holds that tree and the settings of the checks.
type mutationTree struct {
	checksumsAllowed   bool // The cluster version allows checksums.
	checksumsFromStart bool // It always did, so every mutation is in the tree.
	unsafeRollbacks    bool // Disks are rolled back even where writes may be lost.
	mayHaveLostWrites  bool // That has happened, so only checkersDespiteLoss apply.

	proposals      map[string]*proposal // The key is the batch, which is unique.
	quarantines    [MaxNodes]int        // It counts the quarantines of each node.
	abandonedDisks [MaxNodes]*diskImage // These hold committed writes that the fork has lost.
}

// checkersDespiteLoss are the checkers whose failures no rollback excuses.
var checkersDespiteLoss = []string{"branch", "panic", "live", "progress", "gap", "log"}

// proposal is a mutation in the tree.
type proposal struct {
	checksum proto.HistoryChecksum
	parent   string         // This is the batch of the previous decree; empty for decree 1.
	holders  [MaxNodes]bool // These nodes have had the mutation at some time.
}

// updateClusterVersion tells a node the cluster version.
func (n *node) updateClusterVersion() {
	if n.checksumsEnabled = n.c.checksumsAllowed; n.checksumsEnabled && n.replica != nil {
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

// checkPath checks that a node applies a mutation directly after its parent.
func (c *Cluster) checkPath(n *node, d proto.Decree, batch []byte) {
	if p := c.proposals[string(batch)]; c.checksumsFromStart && p.parent != n.batchOf(d-1) {
		c.fail("branch", "%s applies %q after %q; it was proposed after %q", n.name(), batch, n.batchOf(d-1), p.parent)
	}
}

// checkHolders checks that a primary commits only a mutation that all its members have had.
func (c *Cluster) checkHolders(n *node, batch []byte) {
	if !c.checksumsFromStart || n.replica.Role() != consensus.Primary {
		return
	}
	for _, m := range n.replica.State().Config.Secondaries {
		if !c.proposals[string(batch)].holders[nodeIndex(m)] {
			c.fail("branch", "%s commits %q, which its member %s has never had", n.name(), batch, nodeName(m))
		}
	}
}

// supersedes reports whether the history outranks the content of a snapshot wherever they differ.
// Otherwise they differ in a write without a checksum, or in one that a later primary committed
// without acknowledging it.
func (c *Cluster) supersedes(snapshot [][]byte) bool {
	n := commonPrefix(snapshot, c.committed)
	return n == len(snapshot) || n == len(c.committed) || c.checksumOf(c.committed[:n+1]).Ballot > c.checksumOf(snapshot).Ballot
}

// keepAbandoned remembers the disks that hold committed writes which a fork has just lost.
func (c *Cluster) keepAbandoned() {
	c.eachNode(func(n *node) {
		if im := n.snapshot(); im != nil {
			if all, committed := im.content(); commonPrefix(all[:committed], c.abandonedBranch) > len(c.committed) {
				c.abandonedDisks[n.id] = im
			}
		}
	})
}

// restoreAbandoned gives a member of a settled group one of the abandonedDisks. The group must keep
// its history, and quarantine that replica.
func (c *Cluster) restoreAbandoned(r *rand.Rand, members []*node) {
	at := slices.IndexFunc(members, func(n *node) bool { return c.abandonedDisks[n.id] != nil })
	if at < 0 || c.mayHaveLostWrites || !c.checksumsFromStart {
		return
	}
	n, history := members[at], slices.Clone(c.committed)
	if r.IntN(2) == 0 {
		c.eachNode((*node).flush)
	}
	down := []*node{n}
	if r.IntN(2) == 0 {
		down = members
	}
	for _, m := range down {
		m.kill(0)
	}
	c.inFlight = slices.DeleteFunc(c.inFlight, func(e envelope) bool { return e.kind == DeathNotice })
	c.mayHaveLostWrites, c.quarantines[n.id] = true, 0
	im := *c.abandonedDisks[n.id]
	logKept := r.IntN(4) == 0 // only the disk of the store is restored, so the replica fails
	if logKept {
		all, committed := im.content()
		im.applied, im.flushed, im.keptRecords, im.log = all[:committed], committed, nil, n.log
	}
	n.replaceDisks(&im)
	n.logMayMismatch = logKept
	held, reached := im.content()
	// A member's tail may have brought the writes back.
	differs := commonPrefix(held[:reached], history) < reached
	idle := r.IntN(2) == 0
	for i := 0; !idle && i < reached; i++ {
		c.primary().proposeWrite() // it waits for the member
	}
	for _, m := range down {
		m.restart()
	}
	c.expect("rest after an abandoned branch has returned", settleTimeout, func() bool { return c.whyUnsettled(c.wantMembers) == "" })
	if kept := commonPrefix(c.primary().applied, history); kept < len(history) {
		c.fail("branch", "the group has lost decree %d to an abandoned branch", kept+1)
	}
	if differs && c.quarantines[n.id] == 0 && !logKept && (c.register.Has(nodeID(n.id)) || idle && reached > len(history)) {
		c.fail("branch", "%s has given up the writes of an abandoned branch without quarantine", n.name())
	}
}

// restoreLaterProposal restores a primary to a snapshot whose last write was proposed after the one
// that the group has committed in its place. A member that keeps running must preserve the history.
func (c *Cluster) restoreLaterProposal() {
	first, second := c.primary(), c.nodes[nodeIndex(c.register.Secondaries[0])]
	for _, net := range []DelayRule{{From: first.id, To: second.id}, {From: second.id, To: -1}} {
		net.Kind, net.Remaining = Kind(proto.ReplPrepare), 1000
		c.delayRules = []DelayRule{net}
		c.nodes[net.From].proposeWrite()
		c.runFor(100 * time.Millisecond)
		c.Do(Step{Op: Kill, A: net.From})
		c.delayRules, c.delayed = nil, c.delayed[:0]
		c.runFor(3 * timing.Grace)
	}
	im := second.snapshot()
	c.restartFailedNodes()
	c.expect("rest after two failovers", settleTimeout, c.isSettled)
	c.Do(Step{Op: HandOver, A: -1, B: second.id})
	c.runFor(time.Second)
	trusted := func(m proto.NodeID) bool { return c.nodes[nodeIndex(m)].replica.State().Trusted }
	if im == nil || !c.isSettled() || c.primary() != second || !slices.ContainsFunc(c.register.Secondaries, trusted) {
		return
	}
	second.kill(0)
	second.replaceDisks(im)
	c.inFlight = slices.DeleteFunc(c.inFlight, func(e envelope) bool { return e.kind == DeathNotice })
	second.restart()
	c.expect("rest after a rollback", settleTimeout, c.isSettled)
}

// discardedTail is a snapshot of a primary with writes that reached no member. Fewer writes replace
// them before the snapshot returns, often during a full outage.
func (e *Explorer) discardedTail(c *Cluster) []Step {
	p := nodeIndex(c.register.Primary)
	steps := []Step{
		{Op: Delay, A: p, B: -1, Kind: Kind(proto.ReplPrepare), N: 1000}, {Op: Propose, A: p, N: e.between(1, 4)}, {Op: RunFor, N: 100},
		{Op: Kill, A: p}, {Op: Snapshot, A: p}, {Op: StopDelaying}, {Op: RunFor, N: 4000}, {Op: Start, A: p}, {Op: RunFor, N: 2000},
	}
	for range e.between(1, 3) {
		steps = append(steps, Step{Op: Propose, A: -1, N: 1}, Step{Op: RunFor, N: 200})
	}
	if e.rng.IntN(2) == 0 {
		steps = append(steps, Step{Op: HandOver, A: -1, B: p}, Step{Op: RunFor, N: 500})
	}
	outage := e.rng.IntN(2) == 0
	c.eachNode(func(n *node) {
		if outage || n.id == p {
			steps = append(steps, Step{Op: Kill, A: n.id})
		}
	})
	steps = append(steps, Step{Op: RollBack, A: p}, Step{Op: Start, A: p}, Step{Op: RunFor, N: []int{0, 300, 7000}[e.rng.IntN(3)]}, Step{Op: Flush, A: p})
	c.eachNode(func(n *node) { steps = append(steps, Step{Op: Start, A: n.id}) })
	return append(steps, Step{Op: RunFor, N: e.between(0, 1500)})
}

// checksumSituations replace rollbackSituations in histories with checksums.
var checksumSituations = append(slices.Clone(rollbackSituations), (*Explorer).discardedTail, (*Explorer).discardedTail)
