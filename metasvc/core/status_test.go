package core

import (
	"testing"

	"pegasus/netcore/health/loadreport"
	"pegasus/netcore/proto"
)

// A leader that has missed a node's load updates asks for the full list, once.
func TestStatusIsAskedForAgain(t *testing.T) {
	c, now := New(testOptions()), Now{Mono: 1e12, Unix: 1000}
	step := func(ev Event) *Effects {
		t.Helper()
		out := new(Effects)
		if err := c.Step(now, ev, out); err != nil {
			t.Fatal(err)
		}
		return out
	}
	step(Leadership{Role: Leading})
	hello := &proto.NodeHello{Node: nodeID(1), Address: proto.NewHostPort("10.0.0.1", 34801), Incarnation: 1}
	ack := step(Committed{Data: step(Hello{Link: 1, Msg: hello}).Propose[0].Data}).Send[0].Msg.(*proto.NodeHelloAck)
	if !ack.StatusChanges {
		t.Fatal("the node is not told that it may leave out what did not change")
	}
	const replicas = 200
	teller := loadreport.DeltaEncoder{}
	tell := func(reads int64, arrives bool) (asked bool) {
		m := &proto.NodeStatusReport{Node: nodeID(1)}
		for i := range replicas {
			m.Replicas = append(m.Replicas, proto.ReplicaLoad{GPID: proto.GPID{App: 1, Part: int32(i)}, ReadsPerSec: reads})
		}
		teller.Encode(m)
		if arrives {
			step(Status{Link: 1, Msg: m})
		}
		b := step(Beacon{Link: 1, Msg: &proto.NodeBeacon{Node: nodeID(1), Incarnation: 1}}).Send[0].Msg.(*proto.NodeBeaconAck)
		return b.WholeStatus
	}
	for range 2 {
		if tell(100, true) {
			t.Error("asked for all although nothing is missing")
		}
	}
	tell(1000, false)
	if !tell(1000, true) {
		t.Error("what was lost is not asked for")
	}
	teller = loadreport.DeltaEncoder{}
	if tell(1000, true) {
		t.Error("asked for all again, right after it was told")
	}
	if got := len(c.Inspect().Loads(nodeID(1))); got != replicas {
		t.Errorf("%d loads are known", got)
	}
}
