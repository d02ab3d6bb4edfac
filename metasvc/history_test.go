package metasvc

import (
	"slices"
	"strings"
	"testing"

	"pegasus/metasvc/console"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// The failovers in the charts come from the replicated events, so a new leader has them too.
func TestFailoverMarksSurviveTheLeader(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3, patient)
	var nodes []*node
	for i := range 3 {
		nodes = append(nodes, startNode(t, i+1, g.metas()))
	}
	var o console.Overview
	testenv.Eventually(t, "all nodes are there", func() bool {
		g.api("/api/v1/overview", &o)
		return len(o.Nodes) == 3
	})
	g.create("t", 1, 3)
	primary := g.members("t", 3)[0][0]
	nodes[slices.IndexFunc(nodes, func(n *node) bool { return n.address.String() == primary })].close()
	var before, after console.History
	testenv.Eventually(t, "the failover is marked", func() bool {
		g.api("/api/v1/table/history?name=t", &before)
		return len(before.Failovers) > 0
	})
	// These nodes send no usage, like those of release 1.6.0.
	if before.Failovers[0].Partitions != 1 || len(before.Points) != 0 || before.Step != proto.UsagePeriodSeconds || before.LeaderSince == 0 {
		t.Errorf("the history is %+v", before)
	}
	status, _, body := page(t, g.peers[g.leader()].Address, "/api/v1/table/history?name=none", "")
	if status == 200 || status == 404 && !strings.Contains(body, `"none"`) {
		t.Errorf("a table that does not exist: %d %s", status, body)
	}
	g.stop(g.leader())
	for _, path := range []string{"/api/v1/history", "/api/v1/table/history?name=t"} {
		g.api(path, &after)
		if len(after.Failovers) == 0 || after.Failovers[0] != before.Failovers[0] || after.LeaderSince < before.LeaderSince {
			t.Errorf("%s of the next leader is %+v, want the failovers %v", path, after, before.Failovers)
		}
	}
}
