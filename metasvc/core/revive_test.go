package core

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// revivedOnce is a leader whose only partition has moved from node 1 to node 2 by a revival at
// ballot 5 and decree 400. Both replicas have failed; without a LogDamage a replica is unusable.
type revivedOnce struct {
	t   *testing.T
	c   *Core
	now Now
}

func newRevivedOnce(t *testing.T, v proto.ClusterVersion, damage [2]*proto.LogDamage) revivedOnce {
	g := proto.GPID{App: 1}
	r := revivedOnce{t, withState(t, testOptions(), tableNamed("t")), Now{Mono: int64(time.Hour), Unix: 1000}}
	stepAll(t, r.c, r.now, Leadership{Role: Leading})
	for i, d := range damage {
		stepAll(t, r.c, r.now, Hello{Link: uint64(i + 1), Msg: &proto.NodeHello{
			Node: nodeID(i + 1), Address: proto.NewHostPort(fmt.Sprint("n", i+1), 1), Incarnation: 1,
			ClusterVersion: v, MaxClusterVersion: clusterversion.Latest,
			Replicas: []proto.ReplicaReport{{GPID: g, Failure: "failed", Damage: d}},
		}})
	}
	for _, a := range []*state.Appoint{
		{GPID: g, Next: 3, Node: nodeID(1)},
		{GPID: g, Ballot: 3, Next: 5, Node: nodeID(2), Rupture: true, Kept: 400},
	} {
		if res := r.c.st.Apply(&state.Command{Body: a}, &state.Delta{}); res.Err != proto.ErrOK {
			t.Fatalf("%+v: %+v", a, res)
		}
	}
	return r
}

// offers returns the decrees that the diagnosis offers to keep, in ascending order, and its reason.
func (r revivedOnce) offers() (kept []proto.Decree, reason string) {
	out := stepAll(r.t, r.c, r.now, Request{Args: &proto.DDDDiagnoseRequest{PID: proto.GPID{App: -1, Part: -1}}})
	p := out.Reply[0].Body.(*proto.DDDDiagnoseResponse).Partitions[0]
	for _, n := range p.Dropped {
		if n.Damage != nil {
			kept = append(kept, n.Damage.Kept)
		}
	}
	slices.Sort(kept)
	return kept, p.Reason
}

func TestLastResortPrefersThePresentHistory(t *testing.T) {
	for name, c := range map[string]struct {
		damage [2]*proto.LogDamage
		want   []proto.Decree
	}{
		"abandoned branch":        {[2]*proto.LogDamage{{Ballot: 3, Kept: 1000}, {Ballot: 5, Kept: 600}}, []proto.Decree{600}},
		"nothing else is left":    {[2]*proto.LogDamage{{Ballot: 3, Kept: 1000}, nil}, []proto.Decree{1000}},
		"common history":          {[2]*proto.LogDamage{{Ballot: 3, Kept: 400}, {Ballot: 5, Kept: 300}}, []proto.Decree{300, 400}},
		"primary with old ballot": {[2]*proto.LogDamage{{Ballot: 3, Kept: 1000}, {Ballot: 2, Kept: 401}}, []proto.Decree{401}},
	} {
		if got, _ := newRevivedOnce(t, clusterversion.Latest, c.damage).offers(); !slices.Equal(got, c.want) {
			t.Errorf("%s: offers %v, want %v", name, got, c.want)
		}
	}
}

func TestLastResortNeedsClusterVersion6(t *testing.T) {
	for v, want := range map[proto.ClusterVersion]proto.ErrCode{
		clusterversion.DamagedLogRevival - 1: proto.ErrNotImplemented,
		clusterversion.DamagedLogRevival:     proto.ErrOK,
	} {
		r, allowed := newRevivedOnce(t, v, [2]*proto.LogDamage{nil, {Ballot: 5, Kept: 600}}), want == proto.ErrOK
		if kept, reason := r.offers(); (len(kept) == 1) != allowed || strings.Contains(reason, "finalize_upgrade") == allowed {
			t.Errorf("version %d: offers %v, with reason %q", v, kept, reason)
		}
		g := proto.GPID{App: 1}
		out := stepAll(t, r.c, r.now, Request{Args: &proto.BalancerRequest{
			GPID: g, Force: new(true), CutLogAfter: new(proto.Decree(600)),
			ActionList: []proto.ProposalAction{{Type: proto.CTAssignPrimary, HPNode: proto.NewHostPort("n2", 1)}},
		}})
		if got, p := out.Reply[0].Body.(*proto.BalancerResponse).Err, r.c.st.Partition(g); got != want || p.CutLog != allowed {
			t.Errorf("version %d: %v, partition %+v", v, got, p)
		}
	}
}
