package shard

import (
	"strings"
	"testing"
	"time"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/observability/loopstall"
	"pegasus/shard/internal/observability/slowlog"
	"pegasus/shard/nodetest/fixture"
)

// heldFor is long enough for a slow request and for a problem.
const heldFor = 600 * time.Millisecond

// holdLoop stalls a server, calls meanwhile, and keeps it stalled for heldFor more.
func holdLoop(t *testing.T, m *groupNode, meanwhile func()) {
	thaw := m.freeze()
	defer thaw()
	meanwhile()
	meter := m.node.shards[0].lag
	before, _ := meter.Overdue()
	testenv.Eventually(t, "a long stall", func() bool {
		overdue, _ := meter.Overdue()
		return overdue >= before+heldFor
	})
}

// stalledEntry returns the newest slow request, which must have waited for a held loop.
func stalledEntry(t *testing.T, m *groupNode) *slowlog.Entry {
	t.Helper()
	entries, _ := m.node.slow.Newest(1)
	// The kernel dates input by its clock ticks.
	if len(entries) == 0 || entries[0].Stages.Loop < int64(heldFor-30*time.Millisecond) {
		t.Fatalf("slow requests: %v", entries)
	}
	slowest(t, &entries[0])
	return &entries[0]
}

func TestStalledLoopIsRecordedWithTheRequestsThatWaited(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1}, patientTiming, func(o *Options) { o.SlowAfter = heldFor / 2 })
	g.meta.GroupTable(1, 1, 1)
	g.full(1, 1, 1)
	c, m := g.client(), g.primary(part0)
	if err := c.put(1, 1, "key", "v"); err != nil {
		t.Fatal(err)
	}
	conn := c.conns[m.node.Addr()]
	holdLoop(t, m, func() {
		_, hash := fixture.PartOf(1, 1, "key")
		conn.Out = conn.Out[:0]
		conn.Add(proto.CodeGet, part0, hash, fixture.KeyArgs("key", "s"))
		if _, err := conn.Conn.Write(conn.Out); err != nil {
			t.Fatal(err)
		}
	})
	if _, err := conn.Read(); err != nil {
		t.Fatal(err)
	}
	if e := stalledEntry(t, m); string(e.HashKey) != "key" {
		t.Errorf("the slow request is %v", e)
	}

	testenv.Eventually(t, "the stall is a problem", func() bool {
		stalls, _ := m.node.stalls.Newest(loopstall.Kept)
		for _, s := range stalls {
			if s.Total >= heldFor && s.Causes[loopstall.Lock] > 0 {
				return len(m.node.stalls.Problems()) == 1
			}
		}
		return false
	})
	conn.T = t
	if text := command(conn, "slow-log"); !strings.Contains(text, ": loop=") || !strings.Contains(text, "event loop 0 stalled for") {
		t.Errorf("slow-log: %s", text)
	}
}

func TestStalledPrimaryDoesNotBlameItsPeers(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []int{1, 1}, patientTiming, func(o *Options) { o.SlowAfter = heldFor / 2 })
	g.meta.GroupTable(1, 1, 2)
	g.full(1, 1, 2)
	c, primary := g.client(), g.primary(part0)
	thawMember := g.secondary(part0).freeze()
	defer thawMember()
	done := make(chan error, 1)
	go func() { done <- c.put(1, 1, "key", "v") }()
	testenv.Eventually(t, "the write waits for the member", func() bool {
		return onPartition(primary.node, part0, func(p *partition) bool { return p.writes.Newest() != nil && p.writes.Newest().Logged != 0 })
	})
	holdLoop(t, primary, thawMember)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if e := stalledEntry(t, primary); e.Stages.Peers > e.Total-int64(heldFor) {
		t.Errorf("%v blames the member for the stall", e)
	}
}
