package core

import (
	"slices"
	"testing"
	"time"

	"pegasus/metasvc/core/probation"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// rejoinRig has five servers and one partition, whose primary has just removed server 3. That
// server stays alive, and no learner ever joins.
type rejoinRig struct {
	*leaderRig
	g proto.GPID
}

func newRejoinRig(t *testing.T, minReplicas int32) rejoinRig {
	r := rejoinRig{newLeaderRig(t, "a", nil), proto.GPID{App: 1}}
	r.opt.AssignDelay, r.opt.MinWriteReplicas = 10*time.Minute, minReplicas
	for n := 1; n <= 5; n++ {
		r.helloFrom(n, short(nodeID(n)), "", clusterversion.Latest)
	}
	r.run(Request{Token: 1, Args: &proto.CreateAppRequest{AppName: "t", Options: proto.CreateAppOptions{
		PartitionCount: 1, ReplicaCount: 3, AppType: "pegasus", IsStateful: true,
	}}})
	r.change(proto.CTAssignPrimary, 1)
	r.change(proto.CTUpgradeToSecondary, 2)
	r.change(proto.CTUpgradeToSecondary, 3)
	r.pass(10)
	r.report("")
	r.change(proto.CTDowngradeToInactive, 3)
	return r
}

func (r rejoinRig) change(typ proto.ConfigType, n int) {
	r.t.Helper()
	config := proto.PartitionConfig{GPID: r.g, Ballot: r.st.Partition(r.g).Ballot + 1, Primary: nodeID(1)}
	r.run(Update{Link: 1, Msg: &proto.UpdateConfig{Config: config, Type: typ, Node: nodeID(n), From: nodeID(1)}})
	if r.st.Partition(r.g).Ballot != config.Ballot {
		r.t.Fatalf("%v of server %d was refused", typ, n)
	}
}

func (r rejoinRig) report(failure string) {
	r.run(Report{Link: 3, Msg: &proto.NodeReport{Node: nodeID(3), Replicas: []proto.ReplicaReport{{GPID: r.g, Failure: failure}}}})
}

// untilCopy returns the seconds until a server without the data is proposed, or 0 if none is within
// the limit. The peers of server 3 report the faults meanwhile.
func (r rejoinRig) untilCopy(limit int, faults ...proto.LinkFault) int {
	for second := 1; second <= limit; second++ {
		r.now.Mono += int64(time.Second)
		for n := 1; n <= 5; n++ {
			r.run(Beacon{Link: uint64(n), Msg: &proto.NodeBeacon{Node: nodeID(n), Incarnation: 1, Links: &proto.LinkReport{Faults: faults}}})
		}
		r.run(Tick{})
		if as := r.asks[r.g]; as != nil && as.to != nil && !slices.Contains(r.st.Partition(r.g).LastDrops, as.node) {
			return second
		}
	}
	return 0
}

// A server that loses large packets fails to rejoin sooner than most of its peers notice the fault.
func TestLateProbationCausesNoCopy(t *testing.T) {
	r := newRejoinRig(t, 2)
	if after := r.untilCopy(10); after != 0 {
		t.Fatalf("a copy was proposed after %d s, before the verdict", after)
	}
	if r.untilCopy(30, proto.LinkFault{Peer: nodeID(3), Kind: proto.LinkUnstable}) != 0 || !r.byID[nodeID(3)].probation {
		t.Fatalf("want a probation without a copy, have the proposal %+v", r.asks[r.g])
	}
	r.untilCopy(int(probation.FirstTerm/time.Second) + 2)
	if as := r.asks[r.g]; as == nil || as.to == nil || as.node != nodeID(3) {
		t.Errorf("the proposal after the probation is %+v, want the former member", as)
	}
}

func TestFormerMemberThatCannotRejoinIsReplaced(t *testing.T) {
	for _, tc := range []struct {
		name        string
		minReplicas int32
		prepare     func(rejoinRig)
		want        int // seconds
	}{
		{"no verdict", 2, func(rejoinRig) {}, 15},
		{"failed replica", 2, func(r rejoinRig) { r.report("disk error") }, 5},
		{"too few members to write", 3, func(rejoinRig) {}, 5},
		{"probation off", 2, func(r rejoinRig) { r.opt.NoProbation = true }, 5},
		{"no assign delay", 2, func(r rejoinRig) { r.opt.AssignDelay = 0 }, 5},
	} {
		r := newRejoinRig(t, tc.minReplicas)
		tc.prepare(r)
		if got := r.untilCopy(30); got != tc.want {
			t.Errorf("%s: a copy is proposed after %d s, want %d s", tc.name, got, tc.want)
		}
	}
}
