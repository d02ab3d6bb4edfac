package sim

import (
	"iter"

	"pegasus/consensus"
	"pegasus/netcore/proto"
)

// checkReadLeases checks every secondary that would answer reads now, whether or not one arrives.
// It must have verified all that is committed, and nobody may be able to commit without it: neither
// a primary of a later ballot, which could remove it at once, nor a child of its partition.
func (v *serving) checkReadLeases(part int) {
	s := v.s
	if !s.o.LocalReads {
		return
	}
	for holder := range s.replicasOf(part) {
		if !holder.leased() {
			continue
		}
		id, ballot := holder.n.id, holder.machine.Ballot()
		if has, end := holder.machine.Verified(), proto.Decree(len(s.history.parts[part].prints)); has < end {
			s.fail("read-lease", part, "node %d has a read lease and decree %d of %d", id, has, end)
		}
		if child := part + int(holder.own); child < s.o.most() && s.born(child) {
			s.fail("read-lease", part, "node %d has a read lease for the keys of partition %d", id, child)
		}
		for r := range s.replicasOf(part) {
			if m := r.machine; m.Ballot() > ballot && m.Role() == consensus.Primary && !m.State().Holding {
				s.fail("read-lease", part, "node %d has a read lease of ballot %d while node %d may commit under %d",
					id, ballot, r.n.id, m.Ballot())
			}
		}
	}
}

// localRead checks that a secondary has applied the last acknowledged write of a key that it reads.
func (v *serving) localRead(r *replica, key int) {
	v.checkReadLeases(r.part)
	if last := v.s.halves.last; key < len(last) {
		v.s.history.serves(r.n, r.part, r.media.store.AppliedDecree(), last[key].decree)
	}
}

// replicasOf yields the replicas of a partition in all running processes.
func (s *Sim) replicasOf(part int) iter.Seq[*replica] {
	return func(yield func(*replica) bool) {
		for _, n := range s.nodes {
			if n.up && n.parts[part] != nil && !yield(n.parts[part]) {
				return
			}
		}
	}
}
