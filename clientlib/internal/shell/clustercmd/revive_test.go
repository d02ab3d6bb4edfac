package clustercmd

import (
	"testing"

	"pegasus/netcore/proto"
)

func TestSurvivorHasTheMostData(t *testing.T) {
	type nodes = []proto.DDDNodeInfo
	intact := func(b proto.Ballot, d proto.Decree) proto.DDDNodeInfo {
		return proto.DDDNodeInfo{IsAlive: true, IsCollected: true, Ballot: b, LastPreparedDecree: d}
	}
	damaged := func(kept proto.Decree) proto.DDDNodeInfo {
		return proto.DDDNodeInfo{IsAlive: true, Ballot: 7, Damage: &proto.LogDamage{Kept: kept, Last: 100}}
	}
	for name, c := range map[string]struct {
		nodes nodes
		want  int
	}{
		"down or unusable":     {nodes{{}, {IsAlive: true}}, -1},
		"highest ballot":       {nodes{intact(3, 90), intact(4, 80), intact(4, 70)}, 1},
		"latest damage":        {nodes{damaged(20), damaged(60), damaged(40)}, 1},
		"intact with as much":  {nodes{damaged(50), intact(3, 50)}, 1},
		"damaged keeps more":   {nodes{intact(3, 49), damaged(50)}, 1},
		"damaged, others down": {nodes{{}, damaged(0)}, 1},
	} {
		var want *proto.DDDNodeInfo
		if c.want >= 0 {
			want = &c.nodes[c.want]
		}
		if got := chooseSurvivor(&proto.DDDPartitionInfo{Dropped: c.nodes}); got != want {
			t.Errorf("%s: chose %+v", name, got)
		}
	}
}
