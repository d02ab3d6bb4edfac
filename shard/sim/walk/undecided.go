package walk

import (
	"bytes"
	"slices"

	"pegasus/consensus"
)

// finishUndecided ends the write that Effects.SaveUndecided has started. It fails on a full disk,
// and in every third beat.
func (n *node) finishUndecided() {
	tail, failed := n.undecided, n.full || n.c.beats%3 == 0
	n.undecided = nil
	if !failed {
		n.saveUndecided(tail)
	}
	n.step(&consensus.Event{Kind: consensus.EventUndecidedSaved, Failed: failed})
	n.fate.Leave()
}

func (n *node) saveUndecided(tail []consensus.Mutation) {
	for _, m := range tail {
		n.c.printf("%s: save undecided %d@%d %s\n", n.name(), m.Decree, m.Ballot, m.Batch)
	}
	n.saved = append(n.saved, tail...)
}

// checkSaved checks a replica of the abandoned branch that joins the group or is discarded: every
// lost write in its log must have been saved, although the replica does not know it as committed.
func (c *Cluster) checkSaved(n *node) {
	if !n.offBranch {
		return
	}
	own := n.mutations(n.held()) // the log forgets a replica that failed, or whose disk was missing
	kept := int(c.fork.Decree)
	if c.chained {
		kept = common(c.resumed, c.abandoned)
	}
	for i := max(kept, len(n.applied)); i < common(own, c.abandoned); i++ {
		same := func(m consensus.Mutation) bool { return int(m.Decree) == i+1 && bytes.Equal(m.Batch, own[i]) }
		if !slices.ContainsFunc(n.saved, same) {
			c.fail("overwritten", "%s gives up decree %d, which its group has lost, without saving it", n.name(), i+1)
		}
	}
}
