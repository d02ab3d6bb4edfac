package probation

import (
	"slices"
	"testing"
	"time"

	"pegasus/netcore/proto"
)

func id(n int) proto.NodeID { return proto.NodeID{0: byte(n)} }

// rig is a cluster of servers numbered from 1, whose reports follow from a rule.
type rig struct {
	*Tracker
	now      time.Duration
	size     int
	disabled bool
	unheard  int
	stalled  int
}

func newRig(size int) *rig { return &rig{Tracker: New(3 * time.Second), now: time.Hour, size: size} }

// faults returns the fault that a server reports about a peer, or 0.
type faults func(from, peer int) proto.LinkFaultKind

func sound(int, int) proto.LinkFaultKind { return 0 }

// bad has the other servers report the given ones.
func bad(kind proto.LinkFaultKind, servers ...int) faults {
	return func(from, peer int) proto.LinkFaultKind {
		if slices.Contains(servers, peer) && !slices.Contains(servers, from) {
			return kind
		}
		return 0
	}
}

func (r *rig) run(d time.Duration, rule faults) {
	for end := r.now + d; r.now < end; r.now += period {
		for from := 1; from <= r.size && r.now%time.Second == 0; from++ {
			report := &proto.LinkReport{Watched: int32(r.size - 1)}
			for peer := 1; peer <= r.size; peer++ {
				if kind := rule(from, peer); kind != 0 {
					report.Faults = append(report.Faults, proto.LinkFault{Peer: id(peer), Kind: kind})
				}
			}
			r.Report(int64(r.now), id(from), report, r.registered)
		}
		heard := func(n proto.NodeID) bool { return n != id(r.unheard) }
		stalled := func(n proto.NodeID) bool { return n == id(r.stalled) }
		r.Judge(int64(r.now), Cluster{Stalled: stalled, Heard: heard, Alive: r.size, Total: r.size, Enabled: !r.disabled})
	}
}

func (r *rig) registered(n proto.NodeID) bool { return n == id(int(n[0])) && int(n[0]) <= r.size }

func (r *rig) expect(t *testing.T, want ...int) {
	t.Helper()
	var got []int
	for n := 1; n <= r.size; n++ {
		if r.OnProbation(id(n)) {
			got = append(got, n)
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("on probation: %v, want %v", got, want)
	}
}

func TestTermGrowsWithEachRelapseAndIsForgotten(t *testing.T) {
	r := newRig(5)
	serve := func(term time.Duration) {
		t.Helper()
		r.run(3*time.Second, bad(proto.LinkSlow, 2))
		r.run(term-time.Second, sound)
		r.expect(t, 2)
		r.run(2*time.Second, sound)
		r.expect(t)
	}
	for _, seconds := range []time.Duration{10, 20, 40, 80, 160, 320, 600, 600} {
		serve(seconds * time.Second)
	}
	r.run(memory, sound)
	if len(r.servers) > 0 || r.InForce() {
		t.Errorf("%d records are left", len(r.servers))
	}
	serve(FirstTerm)
}

func TestOnlyAMinorityIsPutOnProbation(t *testing.T) {
	r := newRig(5)
	r.run(3*time.Second, bad(proto.LinkSlow, 1, 2))
	r.expect(t, 1, 2)
	r.run(5*time.Second, func(_, peer int) proto.LinkFaultKind { return bad(proto.LinkSlow, 1, 2, 3)(0, peer) })
	r.expect(t, 1, 2)

	r = newRig(5)
	r.run(5*time.Second, func(int, int) proto.LinkFaultKind { return proto.LinkUnstable })
	r.expect(t)
	if r.InForce() || len(r.Faults(int64(r.now))) != 5 {
		t.Errorf("faults %+v", r.Faults(int64(r.now)))
	}
}

func TestLinkNeedsTheReportsOfBothEnds(t *testing.T) {
	r := newRig(3)
	link := func(both bool) faults {
		return func(from, peer int) proto.LinkFaultKind {
			if from == 1 && peer == 3 || both && from == 3 && peer == 1 {
				return proto.LinkSlow
			}
			return 0
		}
	}
	r.run(5*time.Second, link(false))
	if r.InForce() {
		t.Fatal("a single report caused a probation")
	}
	r.run(5*time.Second, link(true))
	r.expect(t)
	if !r.LinkOnProbation(id(3), id(1)) || r.LinkOnProbation(id(1), id(2)) {
		t.Fatalf("faults %+v", r.Faults(int64(r.now)))
	}
	r.run(FirstTerm+time.Second, sound)
	if r.InForce() {
		t.Error("the link was not readmitted")
	}
}

func TestSilenceCountsOnlyWhileTheLeaderHearsTheServer(t *testing.T) {
	r := newRig(5)
	r.unheard = 2
	r.run(10*time.Second, bad(proto.LinkSilent, 2))
	r.unheard = 0
	r.run(2*time.Second, bad(proto.LinkSilent, 2))
	r.expect(t)
	r.run(2*time.Second, bad(proto.LinkSilent, 2))
	r.expect(t, 2)
	r.run(time.Second, sound)
	r.expect(t)
}

func TestRestartAndSwitchEndAProbation(t *testing.T) {
	r := newRig(5)
	r.run(3*time.Second, bad(proto.LinkSlow, 2))
	r.Restarted(id(2))
	r.run(time.Second, sound)
	r.expect(t)

	r.run(3*time.Second, bad(proto.LinkSlow, 2))
	r.expect(t, 2)
	r.disabled = true
	r.run(time.Second, bad(proto.LinkSlow, 2))
	r.expect(t)
	if len(r.Faults(int64(r.now))) != 1 {
		t.Error("the fault is not listed while probation is off")
	}
}

func TestStalledDiskIsNoNetworkFault(t *testing.T) {
	r := newRig(5)
	r.stalled = 2
	r.run(10*time.Second, bad(proto.LinkUnstable, 2))
	r.expect(t)
}

func TestUnregisteredPeersAreIgnored(t *testing.T) {
	r := newRig(3)
	report := &proto.LinkReport{Faults: []proto.LinkFault{{Peer: id(2), Kind: proto.LinkSlow}, {Peer: id(4), Kind: proto.LinkSlow}}}
	r.Report(1, id(1), report, r.registered)
	if r.servers[id(4)] != nil || !r.servers[id(1)].reports(id(2)) {
		t.Errorf("the tracker keeps the faults %v, want only that of server 2", r.servers[id(1)].faults)
	}
}

func TestFaultsOfAReportAreBounded(t *testing.T) {
	r, report := newRig(0), &proto.LinkReport{}
	for n := range 2 * proto.MaxReportedLinks {
		report.Faults = append(report.Faults, proto.LinkFault{Peer: proto.NodeID{2, byte(n >> 8), byte(n)}, Kind: proto.LinkSlow})
	}
	r.Report(1, id(1), report, func(proto.NodeID) bool { return true })
	if peers := len(r.servers) - 1; peers != proto.MaxReportedLinks {
		t.Errorf("the tracker keeps %d peers, want %d", peers, proto.MaxReportedLinks)
	}
}
