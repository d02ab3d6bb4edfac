package metasvc

import (
	"slices"
	"strings"
	"testing"

	"pegasus/metasvc/console"
	"pegasus/metasvc/internal/history"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// The failovers in the charts come from the replicated events, so a new leader has them too.
func TestEveryMetaServerMarksAFailover(t *testing.T) {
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
	app := g.create("t", 1, 3)
	primary := g.members("t", 3)[0][0]
	nodes[slices.IndexFunc(nodes, func(n *node) bool { return n.address.String() == primary })].close()
	var h console.History
	testenv.Eventually(t, "the failover is marked", func() bool {
		g.api("/api/v1/table/history?name=t", &h)
		return len(h.Failovers) > 0
	})
	// These nodes send no usage, like those of release 1.6.0.
	if h.Failovers[0].Partitions != 1 || len(h.Points) != 0 || h.Step != proto.UsagePeriodSeconds || h.LeaderSince == 0 {
		t.Errorf("the history is %+v", h)
	}
	status, _, body := page(t, g.peers[g.leader()].Address, "/api/v1/table/history?name=none", "")
	if status != 404 || !strings.Contains(body, `"none"`) {
		t.Errorf("a table that does not exist: %d %s", status, body)
	}
	for _, s := range g.servers {
		for _, table := range []int32{history.Cluster, app} {
			testenv.Eventually(t, "every meta server has the mark", func() (same bool) {
				s.OnLoop(func() { same = slices.Equal(s.Watch.History(table).Failovers, h.Failovers) })
				return same
			})
		}
	}
}
