//go:build system

package journal

import (
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/netcore/testenv"
)

// Heartbeats pass while appends hang, so Raft alone would keep this leader and commit nothing.
// The detection takes seconds without a stall, so the test is not in the quick tier.
func TestLeaderThatLosesLargePacketsHandsOver(t *testing.T) {
	t.Parallel()
	g, networks := newMembers(t, 3, 0), map[*member]*faultyNetwork{}
	for _, m := range g {
		m.close(t)
		networks[m] = new(faultyNetwork)
		m.cfg.Dial, m.cfg.Election = networks[m].dial, time.Second
		m.start(t)
	}
	old := g.leader(t)
	large := func(size int) bool { return size > 1400 }
	networks[old].loses.Store(&large)
	old.j.Propose([]byte(strings.Repeat("hangs", 1000)))

	others := slices.DeleteFunc(slices.Clone(g), func(m *member) bool { return m == old })
	others.commitOn(t, strings.Repeat("large", 1000))
	testenv.Eventually(t, "the old leader follows", func() bool {
		s, _ := old.t.ready()
		return !s.Leading && s.LeaderID != ""
	})
}
