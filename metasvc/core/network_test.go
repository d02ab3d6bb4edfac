package core

import (
	"testing"
	"time"

	"pegasus/netcore/proto"
)

func TestLeaderLimitsTheClaimsOfLinkReports(t *testing.T) {
	r := newLeaderRig(t, "a", nil)
	for n := 1; n <= 3; n++ {
		hello := &proto.NodeHello{Node: nodeID(n), Address: proto.NewHostPort("host", uint16(n)), Shards: 1, Incarnation: 1}
		r.run(Hello{Link: uint64(n), Msg: hello})
	}
	faultsAfter := func(report proto.LinkReport) int {
		for range 3 { // long enough to confirm a fault
			r.now.Mono += int64(time.Second)
			for n := 1; n <= 3; n++ {
				r.run(Beacon{Link: uint64(n), Msg: &proto.NodeBeacon{Node: nodeID(n), Incarnation: 1, Links: &report}})
			}
			r.run(Tick{})
		}
		return len(r.network.Faults(r.now.Mono))
	}
	slow := func(n int) []proto.LinkFault { return []proto.LinkFault{{Peer: nodeID(n), Kind: proto.LinkSlow}} }
	if n := faultsAfter(proto.LinkReport{Faults: slow(4)}); n != 0 {
		t.Errorf("%d faults of an unregistered server", n)
	}
	padded := proto.LinkReport{
		Faults:     append(make([]proto.LinkFault, proto.MaxReportedLinks), slow(3)...),
		Responsive: append(make([]proto.NodeID, proto.MaxReportedLinks), nodeID(3)),
	}
	if faultsAfter(padded) != 0 || r.byID[nodeID(3)].vouched != 0 {
		t.Error("the leader has used entries beyond the limit")
	}
	if n := faultsAfter(proto.LinkReport{Faults: slow(3)}); n != 1 {
		t.Errorf("%d faults of a registered server, want 1", n)
	}
}

func TestHandOverDeadlineOnProbationOutlastsOtherChanges(t *testing.T) {
	for _, tc := range []struct {
		name      string
		probation bool
		primary   int // after the change
		pending   bool
	}{
		{"same primary on probation", true, 1, true},
		{"handed over", true, 2, false},
		{"sound primary", false, 1, false},
	} {
		r := newLeaderRig(t, "a", nil)
		for n := 1; n <= 3; n++ {
			r.hello(n, 1, proto.ClusterUUID{})
		}
		r.create("t")
		g, primary := proto.GPID{App: 1}, r.byID[nodeID(1)]
		r.settled(g)
		primary.probation = tc.probation
		r.ask(r.now, g, action{typ: proto.CTUpgradeToPrimary, node: nodeID(2), to: primary}, &Effects{})
		deadline := r.asks[g].deadline

		r.now.Mono += int64(time.Second)
		change := move{primary: nodeID(tc.primary)}
		change.GPID, change.OldPrimary = g, primary.id
		r.indexChange(r.now, change)
		if as := r.asks[g]; (as != nil && as.deadline == deadline) != tc.pending {
			t.Errorf("%s: the proposal is %+v, want pending: %v", tc.name, as, tc.pending)
		}
	}
}
