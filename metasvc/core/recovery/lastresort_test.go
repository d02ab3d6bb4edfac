package recovery

import (
	"testing"

	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

func TestLogIsCutOnlyAsTheOperatorAccepted(t *testing.T) {
	accepted := state.Partition{Ballot: 9, Rupture: 9, Kept: 50, CutLog: true}
	damaged := func(kept proto.Decree) proto.ReplicaReport {
		return proto.ReplicaReport{Failure: "log", Damage: &proto.LogDamage{Kept: kept}}
	}
	for name, c := range map[string]struct {
		p    state.Partition
		r    proto.ReplicaReport
		want bool
	}{
		"as accepted":         {accepted, damaged(50), true},
		"done":                {accepted, proto.ReplicaReport{Committed: 50}, false},
		"more damage since":   {accepted, damaged(40), false},
		"ordinary revival":    {state.Partition{Ballot: 9, Rupture: 9, Kept: 50}, damaged(50), false},
		"later configuration": {state.Partition{Ballot: 10, Rupture: 9, Kept: 50, CutLog: true}, damaged(50), false},
	} {
		if got := CutDue(&c.p, &c.r); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
