package shard

import (
	"fmt"
	"net"
	"testing"
	"time"
)

// patientTiming never takes a silent node for a dead one while a test runs.
func patientTiming(o *Options) {
	o.Timing.Lease, o.Timing.Grace = 20*time.Minute, time.Hour
}

// A dead server is detected by its connections, so writes continue without waiting for the grace
// period. It rejoins from the logs, without a full copy.
func TestDeadSecondaryHoldsUpNobody(t *testing.T) {
	t.Parallel()
	const partitions = warmAhead + 1 // ticked in two parts
	g := newGroup(t, []int{1, 2}, patientTiming)
	g.meta.GroupTable(1, partitions, 3)
	g.full(1, partitions, 2)
	victim := g.add(2) // it leads nothing: how a dead primary is replaced is another matter
	g.full(1, partitions, 3)
	c := g.client()
	put := func(value string) {
		t.Helper()
		for i := range partitions {
			if err := c.put(1, partitions, fmt.Sprint(i), value); err != nil {
				t.Fatal(err)
			}
		}
	}
	put("before")
	victim.stop()
	put("while it is gone")
	g.full(1, partitions, 2)
	victim.restart(1)
	g.full(1, partitions, 3)
	if n := victim.stat(installs); n > 0 {
		t.Errorf("%d partitions were copied", n)
	}
	put("after")
	g.same(1, partitions)
}

// A server that breaks its connections and takes new ones has not died.
func TestBrokenConnectionsKillNobody(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1}, patientTiming)
	g.meta.GroupTable(1, 1, 2)
	g.full(1, 1, 2)
	before := g.meta.Config(part0)
	c := g.client()
	for round := range 5 {
		for _, m := range g.nodes {
			onShard(m.node, 0, func(sh *Shard) {
				sh.peers.Break(net.ErrClosed)
			})
		}
		if err := c.put(1, 1, "k", fmt.Sprint(round)); err != nil {
			t.Fatal(err)
		}
	}
	if now := g.meta.Config(part0); now.Ballot != before.Ballot {
		t.Errorf("%+v became %+v", before, now)
	}
}
