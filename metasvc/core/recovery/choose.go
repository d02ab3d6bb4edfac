package recovery

import (
	"cmp"

	"pegasus/netcore/proto"
)

// Candidate is a replica that could become the only member.
type Candidate struct {
	Node   proto.NodeID
	Report proto.ReplicaReport
}

// ChooseReplica picks the replica with which a partition continues. Every replica holds a prefix of
// the history, and members have all acknowledged writes. So it considers the replicas that have
// prepared the highest decree that any knows to be committed, and prefers the highest ballot, then
// a primary, then the highest prepared decree. The committed decree breaks a tie, because a replica
// that has committed more than the chosen one is quarantined.
func ChooseReplica(list []Candidate) (best proto.NodeID, highest proto.Ballot) {
	committed := proto.Decree(0)
	for i := range list {
		committed = max(committed, list[i].Report.Committed)
		highest = max(highest, list[i].Report.Ballot)
	}
	primary := func(r *proto.ReplicaReport) int {
		if r.Role == RolePrimary {
			return 1
		}
		return 0
	}
	var with *proto.ReplicaReport
	for i := range list {
		r := &list[i].Report
		if r.Prepared < committed {
			continue
		}
		if with == nil || cmp.Or(cmp.Compare(r.Ballot, with.Ballot), cmp.Compare(primary(r), primary(with)),
			cmp.Compare(r.Prepared, with.Prepared), cmp.Compare(r.Committed, with.Committed)) > 0 {
			best, with = list[i].Node, r
		}
	}
	return best, highest
}

// RolePrimary is consensus.Primary; its numbers are those of the node protocol.
const RolePrimary = 1
