package shard

import (
	"testing"

	"pegasus/netcore/proto"
)

// Without shard ports, peers reach any loop, which forwards their messages in runs.
func TestReplicationThroughTheNodePort(t *testing.T) {
	t.Parallel()
	const partitions = 6
	g := newGroup(t, []int{3, 3, 2}, func(o *Options) { o.ShardPort = 0 })
	g.meta.GroupTable(1, partitions, 3)
	g.full(1, partitions, 3)
	c := g.client()
	for i := range 4 * partitions {
		if err := c.put(1, partitions, string(rune('a'+i)), "v"); err != nil {
			t.Fatal(err)
		}
	}

	const unknownApp = 99
	var ownedBy [3]proto.GPID
	for part := range int32(len(ownedBy)) {
		id := proto.GPID{App: unknownApp, Part: part}
		ownedBy[proto.Placement(id, len(ownedBy))] = id
	}
	frame := []byte{proto.ReplVersion}
	for _, owner := range []int{1, 1, 1, 0, 1, 2, 2} {
		frame = proto.AppendReplMessage(frame, &proto.ReplMessage{Type: proto.ReplArchived, GPID: ownedBy[owner]})
	}
	onShard(g.nodes[0].node, 0, func(sh *Shard) {
		before := sh.stats.CrossLoop
		err := sh.handleReplFrame(g.nodes[1].id, frame)
		if posted := sh.stats.CrossLoop - before; err != nil || posted != 3 {
			t.Errorf("%d messages posted for 3 runs: %v", posted, err)
		}
	})
}
