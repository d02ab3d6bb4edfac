package core

import (
	"testing"

	"pegasus/metasvc/core/split"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

func TestLoadOfPartitionIncludesLocalReads(t *testing.T) {
	g := newGrown(t, proto.LevelSteady)
	id := proto.NodeID{0: 2}
	g.c.st.Apply(&state.Command{Body: &state.RegisterNode{Node: state.Node{ID: id, Address: proto.NewHostPort("10.0.0.2", 34801)}}}, new(state.Delta))
	var loads []proto.ReplicaLoad
	for i := range g.a.Partitions {
		g.a.Partitions[i].Secondaries = []proto.NodeID{id}
		loads = append(loads, proto.ReplicaLoad{
			GPID: proto.GPID{App: g.a.Info.AppID, Part: int32(i)}, Bytes: 5, ReadsPerSec: 900, ReadBytesPerS: 9000, ReadP50: 100, ReadP99: 700,
		})
	}
	g.c.addMember(id, g.now).loads.Take(&proto.NodeStatusReport{Replicas: loads})
	primary := proto.ReplicaLoad{Bytes: 5, ReadsPerSec: 100, WritesPerSec: 200, ReadBytesPerS: 1000, ReadP50: 200, ReadP99: 300}
	g.say(primary, primary, primary, primary)
	wantBegun(t, g.look(3*split.ChecksInARow))

	g.a.Info.Envs = map[string]string{proto.EnvLocalReads: "true"}
	for range 2 { // the reports are left as they were
		l := g.c.Inspect().LoadOf(g.a, 1)
		if l.Bytes != 5 || l.ReadsPerSec != 1000 || l.WritesPerSec != 200 || l.ReadBytesPerS != 10000 || l.ReadP50 != 110 || l.ReadP99 != 700 {
			t.Errorf("the load of the partition is %+v", l)
		}
	}
	wantBegun(t, g.look(3*split.ChecksInARow), "table t should be split into 8 partitions: a partition has 1200 requests per second")
}
