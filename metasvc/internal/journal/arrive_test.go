package journal

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"pegasus/netcore/testenv"
	"pegasus/netcore/testenv/heldport"
)

// wipe empties the disk of a member that does not run.
func (m *member) wipe(t *testing.T) {
	t.Helper()
	if err := os.RemoveAll(m.cfg.Dir); err != nil {
		t.Fatal(err)
	}
}

// voting waits until the leader has committed a configuration with n voters.
func (g members) voting(t *testing.T, n int) {
	t.Helper()
	testenv.Eventually(t, "all members vote", func() bool {
		r := g.leader(t).j.raft
		return len(voters(r)) == n && r.CommitIndex() == r.LastIndex()
	})
}

// TestEmptyDiskDoesNotVote: an entry is on two of three members when one of them loses its disk. It
// must not elect the third, which lacks the entry; when the other one is back, nothing is lost.
func TestEmptyDiskDoesNotVote(t *testing.T) {
	g := newMembers(t, 3, 0)
	g.write(t, "first")
	lead := g.leader(t)
	others := slices.DeleteFunc(slices.Clone(g), func(m *member) bool { return m == lead })
	late, emptied := others[0], others[1]
	late.close(t)
	g.write(t, "precious")
	emptied.close(t)
	lead.close(t)
	emptied.wipe(t)
	emptied.start(t)
	late.start(t)
	testenv.Eventually(t, "the empty member says what it waits for", func() bool {
		return strings.Contains(emptied.j.Waiting(), lead.cfg.Self+" did not answer")
	})
	if s, ok := late.t.ready(); ok {
		t.Fatalf("a member that lacks an entry was elected: %+v", s)
	}
	lead.start(t)
	g.write(t, "last")
	for _, m := range g {
		testenv.Eventually(t, m.cfg.Self+" has everything", func() bool { return m.t.has("precious") && m.t.has("last") })
	}
	g.voting(t, 3)
}

// TestDisksEmptiedInTurn: every member loses its disk once, and what was written before stays.
func TestDisksEmptiedInTurn(t *testing.T) {
	g := newMembers(t, 3, 16)
	g.write(t, series("a", 40)...)
	for _, m := range g {
		m.close(t)
		m.wipe(t)
		m.start(t)
		testenv.Eventually(t, m.cfg.Self+" has everything", func() bool { return m.t.has("a0") && m.t.has("a39") })
		g.voting(t, 3)
	}
	g.write(t, "last")
}

// TestEmptyMajority: two of three lose their disks at once. The third must neither be outvoted nor
// forgotten, and they say so.
func TestEmptyMajority(t *testing.T) {
	g := newMembers(t, 3, 0)
	g.write(t, "a")
	for _, m := range g {
		m.close(t)
	}
	g[1].wipe(t)
	g[2].wipe(t)
	for _, m := range g {
		m.start(t)
	}
	for _, m := range g[1:] {
		testenv.Eventually(t, "it says that too few are left", func() bool { return strings.Contains(m.j.Waiting(), "2 of the 3 members") })
	}
	if !g[0].t.has("a") && g[0].j.raft.LastIndex() < 2 {
		t.Error("the last copy is gone")
	}
}

// TestLateMember: a new group waits for the last of its members, and needs no help then.
func TestLateMember(t *testing.T) {
	var list []Member
	for _, id := range []string{"m0", "m1", "m2"} {
		list = append(list, Member{ID: id, Address: heldport.Address(t)})
	}
	var g members
	for i := range list {
		g = append(g, &member{cfg: Config{Self: list[i].ID, Dir: t.TempDir(), Members: list, Election: 400 * time.Millisecond}})
	}
	t.Cleanup(func() {
		for _, m := range g {
			if m.j != nil {
				m.j.Close()
			}
		}
	})
	g[2].start(t)
	g[0].start(t)
	testenv.Eventually(t, "both wait for the third", func() bool {
		return strings.Contains(g[0].j.Waiting(), ", and m1 did not answer") && strings.Contains(g[2].j.Waiting(), ", and m1 did not answer")
	})
	g[1].start(t)
	g.write(t, "a")
	for _, m := range g {
		testenv.Eventually(t, m.cfg.Self+" has it", func() bool { return m.t.has("a") && m.j.Waiting() == "" })
	}
}

// TestForgottenGrowth: a group of one has grown, its first member still lists only itself, and
// loses its disk. It must not go on with a group of its own beside the one that counts it as a
// member.
func TestForgottenGrowth(t *testing.T) {
	g := grown(t, 3)
	failed := make(chan error, 1)
	g[0].close(t)
	g[0].wipe(t)
	g.leader(t)
	g[0].cfg.Fatal = func(err error) { failed <- err }
	g[0].start(t)
	select {
	case err := <-failed:
		if !strings.Contains(err.Error(), "List all members in the configuration") {
			t.Error(err)
		}
	case <-time.After(testenv.Timeout):
		t.Fatal("it has a group of its own")
	}
	g[0].close(t)
	g[0].wipe(t)
	g[0].cfg.Members = g[2].cfg.Members
	g[0].start(t)
	testenv.Eventually(t, "it joined again", func() bool { return g[0].t.has("a") })
}

// grown is a group of one that others have joined.
func grown(t *testing.T, n int) members {
	t.Helper()
	var list []Member
	for _, id := range []string{"m0", "m1", "m2"}[:n] {
		list = append(list, Member{ID: id, Address: heldport.Address(t)})
	}
	var g members
	dir := t.TempDir() // it is removed after the members are closed
	t.Cleanup(func() {
		for _, m := range g {
			if m.j != nil {
				m.j.Close()
			}
		}
	})
	for i := range n {
		g = append(g, &member{cfg: Config{Self: list[i].ID, Dir: filepath.Join(dir, list[i].ID), Members: slices.Clone(list[:i+1]), Join: i > 0}})
		g[i].start(t)
		if i == 0 {
			g.write(t, "a")
		} else {
			testenv.Succeeds(t, "the leader to add a member", func() error { return g[:i].leader(t).j.Add(list[i]) })
		}
	}
	g.voting(t, n)
	return g
}

// TestGrow: the first member of a group that has grown waits for a silent leader as long as the
// others, although its file lists only itself: otherwise it disturbs those that lead.
func TestGrow(t *testing.T) {
	g := grown(t, 3)
	alone, joined := raftConfig(&g[0].cfg), raftConfig(&g[2].cfg)
	if alone.HeartbeatTimeout != joined.HeartbeatTimeout || alone.ElectionTimeout != joined.ElectionTimeout || alone.LeaderLeaseTimeout != joined.LeaderLeaseTimeout {
		t.Errorf("the first member has the time limits %v, %v and %v, others %v, %v and %v", alone.HeartbeatTimeout, alone.ElectionTimeout,
			alone.LeaderLeaseTimeout, joined.HeartbeatTimeout, joined.ElectionTimeout, joined.LeaderLeaseTimeout)
	}
	g[0].close(t)
	g.write(t, "b")
	g[0].start(t)
	testenv.Eventually(t, "the first has everything", func() bool { return g[0].t.has("a") && g[0].t.has("b") })
}

// TestJoinWithoutNames: a server whose file names nobody but itself joins the leader that adds it.
func TestJoinWithoutNames(t *testing.T) {
	g := grown(t, 1)
	self := Member{ID: "m9", Address: heldport.Address(t)}
	g = append(g, &member{cfg: Config{Self: self.ID, Dir: t.TempDir(), Members: []Member{self}, Join: true}})
	g[1].start(t)
	defer g[1].close(t)
	if err := g[0].j.Add(self); err != nil {
		t.Fatal(err)
	}
	g.voting(t, 2)
	testenv.Eventually(t, "it has everything", func() bool { return g[1].t.has("a") })
}

// earlier is a member as releases before this one have it: Raft without a gate.
func earlier(t *testing.T, self Member, all []Member) (*raft.Raft, *tape) {
	t.Helper()
	l, err := net.Listen("tcp", self.Address)
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{Self: self.ID, Members: all, Dir: t.TempDir(), Election: 400 * time.Millisecond}
	store, err := raftboltdb.New(raftboltdb.Options{Path: filepath.Join(cfg.Dir, "raft.db"), MsgpackUseNewTimeFormat: true})
	if err != nil {
		t.Fatal(err)
	}
	snapshots := raft.NewInmemSnapshotStore()
	transport := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: stream{l, t.Context(), nil, l.Addr().String()}, MaxPool: maxPool, Timeout: dialTimeout, MsgpackUseNewTimeFormat: true, MaxRPCsInFlight: 1,
	})
	rc := raftConfig(&cfg)
	rc.LogLevel = "OFF"
	if err := raft.BootstrapCluster(rc, store, store, snapshots, transport, group(all)); err != nil {
		t.Fatal(err)
	}
	m := &tape{}
	r, err := raft.NewRaft(rc, &fsm{m: m}, store, store, snapshots, transport)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		r.Shutdown().Error()
		transport.CloseStreams()
		transport.Close()
		store.Close()
	})
	return r, m
}

// TestEarlierRelease: a group in which one member runs an earlier release begins, takes a member
// back that lost its disk, and lets the earlier one follow all of it.
func TestEarlierRelease(t *testing.T) {
	var list []Member
	for _, id := range []string{"m0", "m1", "m2"} {
		list = append(list, Member{ID: id, Address: heldport.Address(t)})
	}
	r, old := earlier(t, list[2], list)
	var g members
	for i := range 2 {
		g = append(g, &member{cfg: Config{Self: list[i].ID, Dir: t.TempDir(), Members: list, Election: 400 * time.Millisecond}})
		g[i].start(t)
	}
	t.Cleanup(func() {
		for _, m := range g {
			m.j.Close()
		}
	})
	// newer has a member of this release lead.
	newer := func() {
		testenv.Eventually(t, "a newer member leads", func() bool {
			if r.State() == raft.Leader {
				r.LeadershipTransfer().Error()
			}
			return slices.ContainsFunc(g, func(m *member) bool { _, ok := m.t.ready(); return ok })
		})
	}
	newer()
	g.write(t, "a")
	testenv.Eventually(t, "the earlier one has it", func() bool { return old.has("a") })
	for _, m := range g {
		m.close(t)
		m.wipe(t)
		m.start(t)
		if r.State() == raft.Leader {
			testenv.Eventually(t, "it says why it waits", func() bool { return strings.Contains(m.j.Waiting(), "earlier release") || m.t.has("a") })
		}
		newer()
		testenv.Eventually(t, m.cfg.Self+" has everything", func() bool { return m.t.has("a") })
		g.voting(t, 3)
	}
	g.write(t, "last")
	testenv.Eventually(t, "the earlier one has everything", func() bool { return old.has("last") })
}
