package core

import (
	"testing"

	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// stepAlone runs an event without committing its proposals, and returns them and the proposals
// that it sends to replica servers.
func (r *leaderRig) stepAlone(ev Event) (journal []Proposed, sent []*proto.Proposal) {
	var out Effects
	if err := r.Step(r.now, ev, &out); err != nil {
		r.t.Fatal(err)
	}
	for _, s := range out.Send {
		if p, ok := s.Msg.(*proto.Proposal); ok {
			sent = append(sent, p)
		}
	}
	return out.Propose, sent
}

// createWithoutUUID commits a new table, and returns the uncommitted command with its UUID.
func (r *leaderRig) createWithoutUUID() Proposed {
	r.t.Helper()
	create, _ := r.stepAlone(Request{Token: 1, Args: &proto.CreateAppRequest{AppName: "t", Options: proto.CreateAppOptions{
		PartitionCount: 1, ReplicaCount: 1, AppType: "pegasus", IsStateful: true,
	}}})
	journal, sent := r.stepAlone(Committed{Data: create[0].Data})
	if len(sent) > 0 || len(journal) != 1 {
		r.t.Fatalf("before the table has a UUID: %d proposals to servers, %d commands", len(sent), len(journal))
	}
	return journal[0]
}

func TestFirstPrimaryWaitsForTheTableUUID(t *testing.T) {
	r := newLeaderRig(t, "a", nil)
	r.hello(1, 1, proto.ClusterUUID{})
	uuid := r.createWithoutUUID()
	force := true
	_, sent := r.stepAlone(Request{Token: 2, Args: &proto.BalancerRequest{GPID: proto.GPID{App: 1}, Force: &force,
		ActionList: []proto.ProposalAction{{Type: proto.CTAssignPrimary, HPNode: proto.NewHostPort("host1", 1)}}}})
	if len(sent) > 0 {
		t.Errorf("a forced proposal was sent without the UUID: %+v", sent[0])
	}
	_, sent = r.stepAlone(Committed{Data: uuid.Data})
	if want := r.st.TableUUID(1); want.IsZero() || len(sent) != 1 || sent[0].Settings.Table != want {
		t.Errorf("proposals %+v, want one with UUID %q", sent, want)
	}
}

// A new leader assigns the UUIDs that its predecessor has not committed, and only then a primary.
func TestFirstPrimaryWaitsForUUIDsOfANewLeader(t *testing.T) {
	for name, entropy := range map[string]string{"table UUID lost": "a", "no cluster UUID": ""} {
		old := newLeaderRig(t, entropy, nil)
		cluster := old.hello(1, 1, proto.ClusterUUID{}).Cluster
		if entropy != "" {
			old.createWithoutUUID()
		} else {
			old.create("t")
			old.run(Committed{Data: state.AppendCommand(nil, &state.Command{Body: state.SetTableUUID(1, proto.TableUUID{1})})})
		}
		r := newLeaderRig(t, "b", old.st.AppendSnapshot(nil))
		r.hello(1, 1, cluster)
		for seconds := 0; r.asks[proto.GPID{App: 1}] == nil; seconds++ {
			if seconds == 60 {
				t.Fatalf("%s: the partition gets no primary", name)
			}
			r.pass(1)
		}
		if r.st.ClusterUUID().IsZero() || r.st.TableUUID(1).IsZero() {
			t.Errorf("%s: a primary was proposed with UUIDs %q and %q", name, r.st.ClusterUUID(), r.st.TableUUID(1))
		}
	}
}
