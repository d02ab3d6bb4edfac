package metasvc

import (
	"testing"

	"pegasus/metasvc/core/control"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// Large answers are cached for other clients, but each must carry the time of its own request.
func TestRoutingAnswerHasClusterStateOnRequest(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1)
	startNode(t, 1, g.metas())
	g.create("t", 2*control.PieceSize, 1)
	query := func(q proto.QueryCfgRequest) *proto.ClusterState {
		t.Helper()
		var a proto.QueryCfgResponse
		q.AppName = "t"
		if err := ask(t, g.peers[0].Address, proto.CodeCMQueryPartitionConfigByIndex, &q, &a); err != proto.ErrOK || a.Err != proto.ErrOK {
			t.Fatal(err, a.Err)
		}
		return a.Cluster
	}
	var last int64
	for _, q := range []proto.QueryCfgRequest{{Short: true}, {PartitionIndices: []int32{0}}, {}, {}} {
		if state := query(q); state != nil {
			t.Errorf("%+v was answered with %+v", q, state)
		}
		q.WantCluster = true
		state := query(q)
		if state == nil || state.Version < clusterversion.Baseline || state.Micros <= last {
			t.Fatalf("%+v was answered with %+v after the time %d", q, state, last)
		}
		last = state.Micros
	}
}
