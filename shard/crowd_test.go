package shard

import (
	"slices"
	"testing"
	"time"

	"pegasus/netcore/testenv"
	"pegasus/shard/internal/network/transport"
)

// asInACrowd has a server choose its neighbours, and spare beacons, as if there were thousands.
func asInACrowd(o *Options) {
	o.Crowd = transport.LargeCluster{All: -1, Brisk: -1, Round: 2 * o.Timing.Grace}
}

// Servers exchange beacons when they share a partition, and no longer.
func TestNeighbours(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 2, 1, 1}, asInACrowd)
	lonely := func() (n int) {
		for _, m := range g.nodes {
			if m.node != nil && m.node.leases.Watched() == 0 {
				n++
			}
		}
		return n
	}
	// After a stall the meta leader seems lost, so a server watches witnesses for a few rounds.
	testenv.Eventually(t, "no server watches another without a table", func() bool { return lonely() == 4 })
	g.meta.GroupTable(1, 1, 3)
	g.full(1, 1, 3)
	l := g.load(1, 1, 2)
	l.more(g, 50)
	testenv.Eventually(t, "one server watches nobody", func() bool { return lonely() == 1 })

	// A secondary takes over, and needs the other one and the fourth server at once.
	old := g.primary(part0)
	thaw := old.freeze()
	defer thaw()
	g.meta.With(func() { g.meta.Group.Away[old.id] = true })
	testenv.Eventually(t, "the others are the members", func() bool {
		c := g.meta.Config(part0)
		return c.Primary != old.id && len(c.Secondaries) == 2 && !slices.Contains(c.Secondaries, old.id)
	})
	thaw()
	l.more(g, 50)
	l.verify(g, 1, 1)
	old.stop()
	testenv.Eventually(t, "the members have let go of the former one", func() bool {
		return !slices.ContainsFunc(g.nodes, func(m *groupNode) bool { return m.node != nil && m.node.leases.Watched() > 2 })
	})

	// Calm replicas keep their neighbours over several rounds.
	began := time.Now()
	testenv.Eventually(t, "three rounds have passed", func() bool {
		if n := g.primary(part0).node.leases.Watched(); n == 0 {
			t.Fatalf("the primary watches %d servers", n)
		}
		return time.Since(began) > 3*old.opts.Crowd.Round
	})
}
