package rebalance

import (
	"testing"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/internal/balance"
	"pegasus/netcore/health/loadreport"
	"pegasus/netcore/proto"
)

// readingLeader has servers that report the reads of one replica each.
type readingLeader struct {
	Leader
	reads map[proto.NodeID]int64
}

type readingMember struct {
	control.Member
	loads loadreport.List
}

func (m *readingMember) Loads() *loadreport.List { return &m.loads }

func (l readingLeader) Member(id proto.NodeID) control.Member {
	m := new(readingMember)
	m.loads.Take(&proto.NodeStatusReport{Replicas: []proto.ReplicaLoad{{ReadsPerSec: l.reads[id]}}})
	return m
}

func TestReadsOfSecondariesStayWithTheReplicas(t *testing.T) {
	for _, c := range []struct {
		name                   string
		primary, first, second int64
		withRole, withReplica  int64
	}{
		{"only at the primary", 900, 0, 0, 900, 0},
		{"spread evenly", 300, 300, 300, 0, 300},
		{"mostly at the primary", 700, 100, 100, 600, 100},
		{"only at one secondary", 0, 900, 0, 0, 300},
	} {
		first, second := proto.NodeID{1}, proto.NodeID{2}
		controller := Controller{Leader: readingLeader{reads: map[proto.NodeID]int64{first: c.first, second: c.second}}}
		q := balance.Partition{Reads: c.primary, Writes: 10}
		controller.addSecondaryReads(&q, proto.GPID{}, []proto.NodeID{first, second})
		if q.Reads != c.withRole || q.Writes != 10+c.withReplica {
			t.Errorf("%s: the primary carries %d, and every member %d", c.name, q.Reads, q.Writes)
		}
	}
}
