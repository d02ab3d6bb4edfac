package core

import (
	"fmt"
	"testing"
	"time"

	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// leaderRig is a leader whose proposals are committed at once.
type leaderRig struct {
	*Core
	t    *testing.T
	now  Now
	ack  *proto.NodeHelloAck // the last one
	body any                 // of the last reply
}

// newLeaderRig starts from a snapshot, if there is one. Without entropy it assigns no UUIDs, like
// an earlier release.
func newLeaderRig(t *testing.T, entropy string, snapshot []byte) *leaderRig {
	opt := testOptions()
	opt.Entropy = []byte(entropy)
	r := &leaderRig{Core: New(opt), t: t, now: Now{Mono: int64(time.Hour), Unix: 1000}}
	if snapshot != nil {
		st, err := state.ReadSnapshot(snapshot)
		if err != nil {
			t.Fatal(err)
		}
		r.run(Restored{State: st})
	}
	r.run(Leadership{Role: Leading})
	return r
}

func (r *leaderRig) run(first Event) {
	for events := []Event{first}; len(events) > 0; events = events[1:] {
		var out Effects
		if err := r.Step(r.now, events[0], &out); err != nil {
			r.t.Fatal(err)
		}
		for _, p := range out.Propose {
			events = append(events, Committed{Data: p.Data})
		}
		for _, s := range out.Send {
			if ack, ok := s.Msg.(*proto.NodeHelloAck); ok {
				r.ack = ack
			}
		}
		for _, reply := range out.Reply {
			r.body = reply.Body
		}
	}
}

// pass lets seconds pass in which the connected servers send beacons.
func (r *leaderRig) pass(seconds int) {
	for range seconds {
		r.now.Mono += int64(time.Second)
		for link, m := range r.byLink {
			r.run(Beacon{Link: link, Msg: &proto.NodeBeacon{Node: m.id, Incarnation: r.st.Node(m.id).Incarnation}})
		}
		r.run(Tick{})
	}
}

// hello introduces a process of node 1, whose link has the number of its incarnation.
func (r *leaderRig) hello(host int, incarnation int64, cluster proto.ClusterUUID, tables ...proto.TableIdentity) *proto.NodeHelloAck {
	r.run(Hello{Link: uint64(incarnation), Msg: &proto.NodeHello{
		Node: nodeID(1), Address: proto.NewHostPort(fmt.Sprint("host", host), 1), Shards: 1,
		Incarnation: incarnation, Cluster: cluster, Tables: tables,
	}})
	return r.ack
}

func (r *leaderRig) create(name string) proto.TableIdentity {
	r.run(Request{Token: 1, Args: &proto.CreateAppRequest{AppName: name, Options: proto.CreateAppOptions{
		PartitionCount: 1, ReplicaCount: 1, AppType: "pegasus", IsStateful: true,
	}}})
	a := r.st.AppByName(name)
	if a == nil {
		r.t.Fatalf("create %s: %+v", name, r.body)
	}
	return r.st.TableIdentity(a.Info.AppID)
}

func TestUpgradeAssignsUUIDs(t *testing.T) {
	old := newLeaderRig(t, "", nil)
	old.hello(1, 1, proto.ClusterUUID{})
	old.create("t")
	before := old.st.AppendSnapshot(nil)

	upgraded := newLeaderRig(t, "a", before)
	upgraded.hello(1, 1, proto.ClusterUUID{})
	upgraded.pass(12)
	cluster, table := upgraded.st.ClusterUUID(), upgraded.st.TableIdentity(1)
	if cluster.IsZero() || table.UUID.IsZero() {
		t.Fatalf("cluster %q, table %+v", cluster, table)
	}
	// The state from before the upgrade is restored, and the server that comes has stored only the
	// cluster UUID.
	restored := newLeaderRig(t, "b", before)
	if ack := restored.hello(1, 2, cluster); ack.Err != proto.ErrOK || ack.Cluster != cluster {
		t.Fatalf("the registered server got %+v", ack)
	}
	restored.pass(12)
	if restored.st.TableIdentity(1) != table {
		t.Errorf("table %+v, want %+v", restored.st.TableIdentity(1), table)
	}
	// A UUID that a server has stored wins over the derived one.
	table.UUID = proto.TableUUID{9}
	adopting := newLeaderRig(t, "c", before)
	if ack := adopting.hello(1, 2, cluster, table); ack.Err != proto.ErrOK || adopting.st.TableIdentity(1) != table {
		t.Errorf("table %+v, want %+v; the server got %+v", adopting.st.TableIdentity(1), table, ack)
	}
}

func TestRolledBackStateReusesNoIdentity(t *testing.T) {
	first := newLeaderRig(t, "a", nil)
	cluster := first.hello(1, 1, proto.ClusterUUID{}).Cluster
	snapshot := first.st.AppendSnapshot(nil)
	lost := first.create("t")

	told := newLeaderRig(t, "b", snapshot)
	told.hello(1, 1, cluster, lost)
	if next := told.create("t"); next.AppID == lost.AppID {
		t.Errorf("number %d is used again", next.AppID)
	}
	untold := newLeaderRig(t, "c", snapshot)
	reused := untold.create("t") // with the same number, name and second
	ack := untold.hello(1, 1, cluster, lost)
	if ack.Refusal == nil || len(ack.Refusal.Tables) != 1 || ack.Refusal.Tables[0] != reused {
		t.Errorf("a server with %+v is not told to make room for %+v: %+v", lost, reused, ack)
	}
}

func TestSecondProcessWithOneNodeID(t *testing.T) {
	for name, host := range map[string]int{"same address": 1, "other address": 2} {
		t.Run(name, func(t *testing.T) {
			r := newLeaderRig(t, "a", nil)
			cluster := r.hello(1, 1, proto.ClusterUUID{}).Cluster
			for second := range 5 {
				why := r.hello(host, 2, cluster).Refusal
				if why == nil || why.Duplicate != (second == 4) {
					t.Fatalf("after %d s beside the original: %+v", second, why)
				}
				r.pass(1)
			}
			r.run(LinkClosed{Link: 1})
			for range 5 {
				r.pass(1)
				if r.hello(host, 2, cluster).Err == proto.ErrOK {
					t.Fatal("the clone took the place of the stopped original")
				}
			}
			if ack := r.hello(host, 3, cluster); ack.Err != proto.ErrOK {
				t.Errorf("a new process after the end of the original got %+v", ack.Refusal)
			}
		})
	}
}

func TestEvacuationEnds(t *testing.T) {
	begin := func(t *testing.T) *leaderRig {
		r := newLeaderRig(t, "a", nil)
		r.hello(1, 1, proto.ClusterUUID{})
		r.create("t")
		r.run(Request{Token: 1, Args: &proto.DropAppRequest{AppName: "t"}})
		for _, body := range state.BeginEvacuation(7, r.st.App(1), r.now.Unix) {
			r.run(Committed{Data: state.AppendCommand(nil, &state.Command{Body: body})})
		}
		if a := r.st.App(1); !r.st.Evacuating(a) || len(a.Info.Envs) != 1 {
			t.Fatalf("the table is %+v", a.Info)
		}
		return r
	}
	check := func(r *leaderRig, available bool) {
		r.pass(3)
		_, busy := r.st.Evacuation()
		if a := r.st.App(1); busy || a.Available() != available || a.Info.AppName != "t" || len(a.Info.Envs) > 0 || a.Info.ExpireSecond != 1100 {
			r.t.Errorf("evacuation under way: %v; the table is %+v", busy, a.Info)
		}
	}
	t.Run("without its job", func(t *testing.T) { check(begin(t), false) })
	t.Run("by a recall", func(t *testing.T) {
		r := begin(t)
		r.run(Request{Token: 1, Args: &proto.RecallAppRequest{AppID: 1}})
		check(r, true)
	})
}
