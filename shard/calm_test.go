package shard

import (
	"testing"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/engine/mem"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// Replicas with nothing under way are not ticked. A put, and what leases bring, has them ticked until they have nothing under way again.
func TestCalmReplicasAreNotTicked(t *testing.T) {
	t.Parallel()
	const partitions = warmAhead + 1 // ticked in two parts
	// With short leases a busy machine loses one again and again, and never becomes calm.
	g := newGroup(t, []int{1, 1, 1}, quickly, func(o *Options) { o.Timing = consensus.DefaultTiming() })
	g.meta.GroupTable(1, partitions, 3)
	g.full(1, partitions, 3)
	ticked := func(m *groupNode) (n int) {
		onShard(m.node, 0, func(sh *Shard) { n = len(sh.ticks.ticking) })
		return n
	}
	calm := func(what string) {
		t.Helper()
		testenv.Eventually(t, "nobody is ticked "+what, func() bool {
			for _, m := range g.nodes {
				if ticked(m) > 0 {
					return false
				}
			}
			return true
		})
	}
	calm("at first")
	c := g.client()
	if err := c.put(1, partitions, "key", "value"); err != nil {
		t.Fatal(err)
	}
	calm("after a put")
	for _, m := range g.nodes {
		onShard(m.node, 0, func(sh *Shard) {
			if n, _ := sh.applying.Gathered(); n > 0 {
				t.Errorf("%d mutations wait to be applied, and no tick comes", n)
			}
		})
	}
	dead := g.nodes[0]
	dead.stop()
	testenv.Eventually(t, "the others are ticked, and lead all partitions", func() bool {
		for i := range int32(partitions) {
			if m := g.primary(proto.GPID{App: 1, Part: i}); m == dead || m.node == nil {
				return false
			}
		}
		return true
	})
	g.full(1, partitions, 2)
}

// A replica whose store is being moved is still looked at when it serves again: what it had under way must go on.
func TestMovingReplicaIsTickedAgain(t *testing.T) {
	t.Parallel()
	s := newSolo(t, disk.NewMem(1), "/log")
	p := s.open(solo1, mem.New(mem.Options{}))
	s.do(func() {
		p.unquiesce()
		if !p.life.Want(driver.Move) || !p.life.Begin(driver.Move) {
			t.Error("its store is in use")
		}
		p.tick()
		if !p.ticking {
			t.Error("forgotten while its store was being moved")
		}
		p.life.End("")
		p.tick()
		if p.ticking {
			t.Error("ticked with nothing under way")
		}
	})
}
