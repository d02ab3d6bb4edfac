package recovery

import (
	"slices"
	"testing"

	"pegasus/netcore/proto"
)

// After a restart no replica reports as primary, and the secondaries have not heard of the last
// commit.
func TestReplicaThatKnowsTheLastCommitIsChosen(t *testing.T) {
	list := []Candidate{
		{proto.NodeID{1}, proto.ReplicaReport{Ballot: 3, Prepared: 9, Committed: 8}},
		{proto.NodeID{2}, proto.ReplicaReport{Ballot: 3, Prepared: 9, Committed: 9}},
	}
	for range 2 {
		if best, _ := ChooseReplica(list); best != (proto.NodeID{2}) {
			t.Errorf("%v is chosen from %+v", best, list)
		}
		slices.Reverse(list)
	}
}
