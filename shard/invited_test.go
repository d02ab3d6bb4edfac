package shard

import (
	"testing"

	"pegasus/consensus"
	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
)

// A replica that is created or opened for an invitation starts learning as soon as it is open, or
// as soon as meta has described its table. No second invitation is needed.
func TestInvitationIsKept(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	primary, g := proto.NodeID{5}, proto.GPID{App: 3}
	app := proto.AppInfo{Status: proto.AppAvailable, AppID: 3, AppName: "t", AppType: "pegasus", PartitionCount: 1, MaxReplicaCount: 3}
	invite := func(ballot proto.Ballot) {
		onShard(c.Node, 0, func(sh *Shard) {
			sh.handleMessage(primary, &proto.ReplMessage{Type: proto.ReplLearnInvite, Learner: true, GPID: g, Ballot: ballot, Primary: primary})
		})
	}
	learns := func(ballot proto.Ballot) {
		t.Helper()
		testenv.Eventually(t, "it learns", func() bool {
			return onPartition(c.Node, g, func(p *partition) bool {
				return p != nil && p.replica != nil && p.replica.Role() == consensus.Learner && p.replica.Ballot() == ballot
			})
		})
	}
	invite(1)
	if onPartition(c.Node, g, func(p *partition) bool { return p != nil }) {
		t.Fatal("a replica of an unknown table")
	}
	onShard(c.Node, 0, func(sh *Shard) { (&assignment{apps: []proto.AppInfo{app}}).deliver(sh) })
	learns(1) // it had to be made

	onShard(c.Node, 0, func(sh *Shard) { sh.partitions[g].close() })
	testenv.Eventually(t, "it is closed", func() bool { return onPartition(c.Node, g, func(p *partition) bool { return p == nil }) })
	invite(2)
	learns(2) // it had to be opened
}
