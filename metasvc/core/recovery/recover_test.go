package recovery

import (
	"strings"
	"testing"

	"pegasus/netcore/proto"
)

func TestRecoverChildWithoutBallot(t *testing.T) {
	type replicas = []proto.ReplicaReport
	parent := func(partitions int32) proto.ReplicaReport {
		return proto.ReplicaReport{GPID: proto.GPID{App: 1}, Ballot: 4, Prepared: 20, Committed: 20, Partitions: partitions}
	}
	child := func(ballot proto.Ballot, decree proto.Decree) proto.ReplicaReport {
		return proto.ReplicaReport{GPID: proto.GPID{App: 1, Part: 1}, Ballot: ballot, Prepared: decree, Committed: decree, Partitions: 2}
	}
	failed := child(0, 10)
	failed.Failure = "corruption"
	const fromSplit, isLost = "partition 1.1 of table t continues from its split", "partition 1.1 of table t is lost"
	const mayBeStale = "partition 1.1 of table t may have writes after its split in a failed replica on replica:2"
	for _, c := range []struct {
		name    string
		servers []replicas
		primary byte // counted from 1
		ballot  proto.Ballot
		hint    string
	}{
		{"completed split", []replicas{{parent(2), child(0, 10)}}, 1, 5, fromSplit},
		{"earlier attempt", []replicas{{parent(2), child(0, 5)}, {parent(2), child(0, 10)}}, 2, 5, fromSplit},
		{"replica with a ballot", []replicas{{parent(2), child(0, 10)}, {child(2, 10)}}, 2, 3, ""},
		{"abandoned split", []replicas{{parent(1), child(0, 10)}}, 0, proto.InvalidBallot, ""},
		{"server that left the parent", []replicas{{parent(2)}, {parent(1), child(0, 5)}}, 0, 0, isLost},
		{"empty replica", []replicas{{parent(2), child(0, 0)}}, 0, 0, isLost},
		{"failed replica", []replicas{{parent(2), failed}}, 0, 0, isLost},
		{"failed replica on another server", []replicas{{parent(2), child(0, 10)}, {failed}}, 0, 0, mayBeStale},
	} {
		t.Run(c.name, func(t *testing.T) {
			var hellos []*proto.NodeHello
			for i, held := range c.servers {
				hellos = append(hellos, &proto.NodeHello{
					Node: proto.NodeID{byte(i + 1)}, Address: proto.NewHostPort("replica", uint16(i+1)), Replicas: held,
					Apps: []proto.AppInfo{{AppID: 1, AppName: "t", PartitionCount: 2, InitPartitionCount: 1}},
				})
			}
			cmd, hint, lost := rebuild(hellos)
			if p := cmd.Apps[0].Partitions[1]; p.Primary != (proto.NodeID{c.primary}) || p.Ballot != c.ballot {
				t.Errorf("primary %v with ballot %d, want server %d with ballot %d", p.Primary, p.Ballot, c.primary, c.ballot)
			}
			if !strings.HasPrefix(hint, c.hint) || (hint == "") != (c.hint == "") || (lost > 0) != (c.hint == isLost || c.hint == mayBeStale) {
				t.Errorf("%d partitions lost with hint %q, want %q", lost, hint, c.hint)
			}
		})
	}
}
