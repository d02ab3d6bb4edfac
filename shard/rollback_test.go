package shard

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/request/tableenv"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/recovery"
	"pegasus/shard/nodetest/fixture"
)

// rolledBackGroup stops a group of two and restores one server to the time before its last ten
// writes, whose keys begin with "late".
func rolledBackGroup(t *testing.T, role func(*group, proto.GPID) *groupNode) (g *group, restored, intact *groupNode) {
	g = newGroup(t, []int{1, 1}, noFailover)
	g.meta.GroupTable(1, 1, 2)
	g.full(1, 1, 2)
	g.write("early")
	restored, intact = role(g, part0), g.nodes[0]
	if intact == restored {
		intact = g.nodes[1]
	}
	g.same(1, 1)
	image := fixture.CopyDir(t, restored.dir)
	g.write("late")
	g.same(1, 1)
	g.meta.With(func() { g.meta.HoldAcks = true }) // neither is removed while they stop
	stopTogether(restored, intact)
	g.meta.With(func() { g.meta.HoldAcks = false })
	if err := errors.Join(os.RemoveAll(restored.dir), os.Rename(image, restored.dir)); err != nil {
		t.Fatal(err)
	}
	return g, restored, intact
}

func (g *group) write(prefix string) {
	g.t.Helper()
	c := g.client()
	for i := range 10 {
		if err := c.put(1, 1, fmt.Sprint(prefix, i), prefix); err != nil {
			g.t.Fatal(err)
		}
	}
}

func TestRolledBackMemberCatchesUp(t *testing.T) {
	t.Parallel()
	for name, role := range map[string]func(*group, proto.GPID) *groupNode{
		"primary": (*group).primary, "secondary": (*group).secondary,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g, restored, intact := rolledBackGroup(t, role)
			restored.restart(1)
			intact.restart(1)
			if v, err := g.client().get(1, 1, "late9"); err != nil || v != "late" {
				t.Fatalf("the last acknowledged write is %q, %v", v, err)
			}
			g.write("after")
			g.full(1, 1, 2)
			g.same(1, 1)
		})
	}
}

// The quarantined directory must open with every write, also those that only the log had.
func TestQuarantineKeepsLostWrites(t *testing.T) {
	t.Parallel()
	g, restored, intact := rolledBackGroup(t, (*group).primary)
	restored.opts.Timing = quickTiming()
	restored.restart(1)
	g.full(1, 1, 1)
	for _, prefix := range []string{"other", "branch"} {
		g.write(prefix)
	}
	restored.stop() // the resumption outlives the process
	restored.opts.Timing = intact.opts.Timing
	restored.restart(1)
	intact.restart(1)
	g.full(1, 1, 2)
	g.same(1, 1)
	var dirs []string
	testenv.Eventually(t, "the replica is quarantined", func() bool {
		dirs, _ = filepath.Glob(filepath.Join(intact.dir, datadir.ReplicasDir, "*"+string(datadir.AsQuarantined)))
		return len(dirs) == 1
	})
	dir := onPartition(intact.node, part0, func(p *partition) datadir.Replica { return p.dir })
	dir.Path = dirs[0]
	found, err := recovery.Reopen(part0, dir, intact.node.storeOptionsOf(part0, 1, new(tableenv.Parse(nil))))
	if err != nil {
		t.Fatal(err)
	}
	defer found.Store.Close()
	if s := found.State(); int(s.Committed)+len(s.Log) != 20 {
		t.Errorf("it has %d decrees in its store and %d beside it, want 20 in all", s.Committed, len(s.Log))
	}
}
