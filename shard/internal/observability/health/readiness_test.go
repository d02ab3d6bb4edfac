package health

import (
	"slices"
	"testing"

	"pegasus/netcore/proto"
)

// witnessLeases watches a wanted peer only when the test says so.
type witnessLeases struct {
	Leases
	unwatched, wanted []proto.NodeID
}

func (l *witnessLeases) Want(node proto.NodeID) { l.wanted = append(l.wanted, node) }

func (l *witnessLeases) Unwatched(limit int) []proto.NodeID {
	return l.unwatched[:min(limit, len(l.unwatched))]
}

func TestPeerThatIsDroppedDuringASilenceBecomesAWitness(t *testing.T) {
	leases := &witnessLeases{}
	r := &Readiness{Server: Server{Leases: leases}}
	tick := func(unwatched ...proto.NodeID) []proto.NodeID {
		leases.unwatched, leases.wanted = unwatched, nil
		r.keepWitnesses(true)
		return leases.wanted
	}
	stranger, neighbour := proto.NodeID{1}, proto.NodeID{2}
	tick(stranger)
	if got := tick(stranger); !slices.Equal(got, []proto.NodeID{stranger}) {
		t.Errorf("before the first witness is watched: %v", got)
	}
	if got := tick(neighbour); !slices.Equal(got, []proto.NodeID{stranger, neighbour}) {
		t.Errorf("after a neighbour was dropped: %v", got)
	}
	var crowd []proto.NodeID
	for i := range byte(2 * maxWitnesses) {
		crowd = append(crowd, proto.NodeID{3, i})
	}
	if got := tick(crowd...); len(got) != maxWitnesses {
		t.Errorf("%d witnesses in a crowd", len(got))
	}
}
