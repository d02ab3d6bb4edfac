package driver

import (
	"pegasus/consensus"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Lineage is what a host stores with a ballot. r is nil when the replica is not open; stored is what
// the disk has then. A ballot whose configuration names this server is stored before the replica
// hears of it, and counts as followed already.
func (c *Claims) Lineage(r *consensus.Replica, stored proto.Lineage) proto.Lineage {
	if r == nil {
		return stored
	}
	l := r.Lineage()
	if c.Named() {
		l.Followed = max(l.Followed, c.Wanted().Ballot)
	}
	return l
}

// MustQuarantine returns why a replica that meta wants discarded must be kept anyway, or "".
// resumed is the list that the partition's primary has reported.
func MustQuarantine(r *consensus.Replica, resumed proto.Resumptions) string {
	if r == nil || plantedbug.Is(consensus.DiscardFork) {
		return ""
	}
	return r.Forked(resumed)
}

// MustSave returns the mutations to save for an operator before a replica is discarded without
// quarantine; see consensus.Effects.SaveUndecided.
func MustSave(r *consensus.Replica, resumed proto.Resumptions) []consensus.Mutation {
	if plantedbug.Is(consensus.DiscardUndecided) {
		return nil
	}
	return r.Undecided(resumed)
}
