package shard

import (
	"os"
	"sync"
	"testing"
	"time"

	"pegasus/consensus"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest/fixture"
)

// These tests demand progress while a fault lasts, or right after it ends, with no restart or
// change of ballot to help.

// behindGroup returns a group of two whose third server was removed and now needs a checkpoint.
// The meta proposes nothing until resume is called.
func behindGroup(t *testing.T) (g *group, behind *groupNode, resume func()) {
	g = newGroup(t, []int{1, 1, 1}, smallLog, patientTiming)
	g.meta.GroupTable(1, 1, 3)
	g.full(1, 1, 3)
	g.meta.With(func() { g.meta.Group.Frozen = true })
	behind = g.secondary(part0)
	testenv.Eventually(t, "a secondary is removed", func() bool {
		onPartition(g.primary(part0).node, part0, func(p *partition) any {
			p.step(&consensus.Event{Kind: consensus.EventRemove, Node: behind.id})
			return nil
		})
		return len(g.meta.Config(part0).Secondaries) == 1
	})
	g.full(1, 1, 2)
	g.outgrow(2 << 20)
	return g, behind, func() { g.meta.With(func() { g.meta.Group.Frozen = false }) }
}

// obstruct puts a file where a server needs a directory of its replica, and returns its removal.
func obstruct(t *testing.T, m *groupNode, dir func(datadir.Replica) string) (remove func()) {
	path := onPartition(m.node, part0, func(p *partition) string { return dir(p.dir) })
	if err := os.RemoveAll(path); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	return func() {
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRebuildRetriesCheckpoints(t *testing.T) {
	t.Parallel()
	for _, failing := range []string{"to be made", "to be fetched"} {
		t.Run(failing, func(t *testing.T) {
			t.Parallel()
			g, learner, resume := behindGroup(t)
			primary := g.primary(part0)
			var remove func()
			if failing == "to be made" {
				remove = obstruct(t, primary, datadir.Replica.Checkpoints)
			} else {
				remove = obstruct(t, learner, datadir.Replica.Staging)
			}
			resume()
			testenv.Eventually(t, "a second checkpoint is tried", func() bool { return primary.stat(checkpoints) >= 2 })
			if err := g.client().put(1, 1, "k", "beside a learner that cannot finish"); err != nil {
				t.Fatal(err)
			}
			remove()
			g.full(1, 1, 3)
			g.same(1, 1)
			primary.nothingLeft()
		})
	}
}

// The real meta proposes no other server while one is reported as a learner, and a pin that is
// left behind holds the log.
func TestRebuildMovesOnFromDeadLearner(t *testing.T) {
	t.Parallel()
	g, learner, resume := behindGroup(t)
	primary := g.primary(part0)
	obstruct(t, learner, datadir.Replica.Staging)
	resume()
	testenv.Eventually(t, "a checkpoint is offered", func() bool { return primary.stat(checkpoints) > 0 })
	learner.stop()
	testenv.Eventually(t, "the primary reports no learner", func() bool {
		return fixture.Get(g.meta, func() bool {
			r := g.meta.Reports[part0]
			return r.Role == int32(consensus.Primary) && len(r.Learners) == 0
		})
	})
	primary.nothingLeft()
	g.add(1)
	g.full(1, 1, 3)
	g.same(1, 1)
}

// The server of the secondary keeps its leases, so only its delay shows that it is in the way.
func TestWritesGoOnWithoutHungSecondary(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1, 1}, patientTiming, func(o *Options) {
		// A removal that a stall of the machine causes must not delay the intended one for long.
		o.Timing.Slow, o.Timing.SlowPer = time.Second, time.Second
	})
	g.meta.GroupTable(1, 1, 3)
	g.full(1, 1, 3)
	hung, release := g.secondary(part0), make(chan struct{})
	unblock := sync.OnceFunc(func() { close(release) })
	t.Cleanup(unblock)
	if err := onPartition(hung.node, part0, func(p *partition) error {
		started := make(chan struct{})
		err := p.shard.log.Lane().Submit(func() { close(started); <-release })
		if err == nil {
			<-started
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	c := g.client()
	testenv.Eventually(t, "a write is acknowledged without the hung secondary", func() bool {
		err := c.put(1, 1, "k", "v")
		config := g.meta.Config(part0)
		return err == nil && !holds(&config, hung.id)
	})
	unblock()
	g.full(1, 1, 3)
	g.same(1, 1)
}
