package walk

import (
	"bytes"
	"slices"

	"pegasus/consensus"
)

// finishUndecided ends the write that Effects.SaveUndecided has started. It fails on a full disk,
// and in every third tick.
func (n *node) finishUndecided() {
	tail, failed := n.pendingUndecided, n.diskFull || n.c.ticks%3 == 0
	n.pendingUndecided = nil
	if !failed {
		n.saveUndecided(tail)
	}
	n.handleEvent(&consensus.Event{Kind: consensus.EventUndecidedSaved, Failed: failed})
	n.lifecycle.Leave()
}

func (n *node) saveUndecided(tail []consensus.Mutation) {
	for _, m := range tail {
		n.c.printf("%s: save undecided %d@%d %s\n", n.name(), m.Decree, m.Ballot, m.Batch)
	}
	n.savedUndecided = append(n.savedUndecided, tail...)
}

// checkSaved checks a replica of the abandoned branch that joins the group or is discarded: every
// lost write in its log must have been saved, although the replica does not know it as committed.
func (c *Cluster) checkSaved(n *node) {
	if !n.offBranch {
		return
	}
	// The log forgets a replica that failed, or whose disk was missing.
	own := n.mutations(n.liveRecords())
	kept := int(c.fork.Decree)
	if c.checksumsFromStart {
		kept = commonPrefix(c.resumedBranch, c.abandonedBranch)
	}
	for i := max(kept, len(n.applied)); i < commonPrefix(own, c.abandonedBranch); i++ {
		same := func(m consensus.Mutation) bool { return int(m.Decree) == i+1 && bytes.Equal(m.Batch, own[i]) }
		if !slices.ContainsFunc(n.savedUndecided, same) {
			c.fail("overwritten", "%s gives up decree %d, which its group has lost, without saving it", n.name(), i+1)
		}
	}
}
