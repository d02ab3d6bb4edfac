package core

import (
	"bytes"
	"testing"

	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

func TestRoutingHasZonesOnlyWithLocalReads(t *testing.T) {
	s := newScaleSim(t, 12, 48, 1)
	s.lead()
	st := s.c.st
	table := st.Tables()[0].Info.AppName
	change := func(b state.Body) {
		before := st.Revision()
		st.Apply(&state.Command{Body: b}, new(state.Delta))
		if st.Revision() == before {
			t.Fatalf("%T leaves cached answers valid", b)
		}
	}
	for i, n := range st.Nodes() {
		next := *n
		next.Zone, next.ShardPort = "zone of "+n.Address.String(), int32(i%2)*1000
		change(&state.RegisterNode{Node: next})
	}
	encoded := func(q proto.QueryCfgRequest) []byte {
		q.AppName = table
		return proto.AppendResult(nil, s.c.Routing().Query(&q))
	}
	check := func(on bool) {
		for _, q := range []proto.QueryCfgRequest{{}, {Short: true}, {PartitionIndices: []int32{1}}} {
			q.WantShards = new(true)
			var r proto.QueryCfgResponse
			if err := proto.UnmarshalArgs(encoded(q), &r); err != nil {
				t.Fatal(err)
			}
			if err := r.Expand(); err != nil {
				t.Fatal(err)
			}
			members := map[proto.HostPort]bool{}
			for _, p := range r.Partitions {
				members[p.HPPrimary] = true
				for _, secondary := range p.HPSecondaries {
					members[secondary] = true
				}
			}
			zones := 0
			for _, x := range r.Shards {
				if x.Zone == "zone of "+x.HPServer.String() {
					zones++
				}
			}
			if r.LocalReads != on || on && zones != len(members) || !on && zones != 0 {
				t.Errorf("setting %v, query %+v: %v, %+v", on, q, r.LocalReads, r.Shards)
			}
		}
	}

	check(false)
	apache := encoded(proto.QueryCfgRequest{})
	change(&state.UpdateAppEnv{Request: proto.UpdateAppEnvRequest{
		AppName: table, Op: proto.AppEnvOpSet, Keys: []string{proto.EnvLocalReads}, Values: []string{"true"},
	}})
	check(true)
	if !bytes.Equal(encoded(proto.QueryCfgRequest{}), apache) {
		t.Error("the setting changes the answer to a client of Apache Pegasus")
	}
}
