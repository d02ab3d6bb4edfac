//go:build system

package journal

import (
	"slices"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// These tests wait for the detection of a stalled disk, which a stall of the machine restarts.

func TestStalledLeaderHandsOver(t *testing.T) {
	t.Parallel()
	g, disks := onFaultyDisks(t, 3)
	old := g.leader(t)
	old.j.ShareProblems(func() []proto.Problem { return []proto.Problem{{Name: "shared"}} })
	others := slices.DeleteFunc(slices.Clone(g), func(m *member) bool { return m == old })
	thaw := disks[old].freeze(t)
	old.j.Propose([]byte("blocks Raft"))

	others.commitOn(t, "during the stall")
	testenv.Eventually(t, "the stalled member names its successor", func() bool {
		s, _ := old.t.ready()
		return !s.Leading && s.LeaderID != "" && s.LeaderID != old.cfg.Self && old.j.Disk().Withdrawn
	})
	testenv.Eventually(t, "the stalled member answers surveys", func() bool {
		return slices.ContainsFunc(others[0].j.Survey(time.Second), func(m MemberState) bool { return len(m.Problems) == 1 })
	})

	thaw()
	g.commitOn(t, "after the stall")
	testenv.Eventually(t, "the disk is healthy", func() bool { return old.j.Disk() == DiskState{} })
}

func TestNobodyWithdrawsWhenAllDisksStall(t *testing.T) {
	t.Parallel()
	g, disks := onFaultyDisks(t, 3)
	leader := g.leader(t)
	var thaws []func()
	for _, m := range g {
		thaws = append(thaws, disks[m].freeze(t))
	}
	leader.j.Propose([]byte("blocks Raft"))
	testenv.Eventually(t, "the leader reports its disk", func() bool { return leader.j.Disk().Stalled })
	for _, m := range g {
		if m.j.Disk().Withdrawn {
			t.Errorf("%s withdrew", m.cfg.Self)
		}
	}
	for _, thaw := range thaws {
		thaw()
	}
	g.commitOn(t, "after the stall")
}
