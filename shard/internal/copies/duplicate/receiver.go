package duplicate

import (
	"pegasus/engine"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Identity has the UUIDs of a table and its cluster, and the cluster version.
type Identity struct {
	Cluster proto.ClusterUUID
	Table   proto.TableUUID
	Version proto.ClusterVersion
}

// Verdict encodes the answer of this table to a guard.
func (id Identity) Verdict(outcome proto.GuardOutcome) []byte {
	return proto.Marshal(nil, &proto.DuplicateVerdict{Cluster: id.Cluster, Table: id.Table, Outcome: outcome, Version: id.Version})
}

// maxWatermarks bounds the watermarks that a primary remembers.
const maxWatermarks = 4096

// Admit checks the guard of a DUPLICATE on the primary of partition part. own are the duplications
// of the table, whose receipts identify the clusters that it sends to. GuardRetry means that the
// watermark has to be read from the store and passed to Verify.
func (p *Position) Admit(g *proto.DuplicateGuard, self Identity, own []proto.TableDuplication, part int32) proto.GuardOutcome {
	switch {
	case self.Cluster.Conflicts(g.Cluster):
		return proto.GuardOtherCluster
	case self.Table.Conflicts(g.Table):
		return proto.GuardOtherTable
	}
	for i := range own {
		if own[i].ClusterID == g.Origin && p.receiptOf(&own[i], part).Cluster.Conflicts(g.Sender) {
			return proto.GuardOtherSender
		}
	}
	if g.Expect > p.watermarks[g.Key] && !plantedbug.Is(IgnoreWatermark) {
		return proto.GuardRetry
	}
	if g.Mark != 0 {
		// The sender expects this mark only after it was committed.
		p.remember(g.Key, g.Mark)
	}
	return proto.GuardPassed
}

// Verify takes the timetag that the store has under the key of a guard, 0 for none. It reports
// whether the table still has everything that it has confirmed to the sender.
func (p *Position) Verify(g *proto.DuplicateGuard, timetag uint64) bool {
	stored := engine.TimetagTimestamp(timetag)
	if stored >= g.Expect {
		p.remember(g.Key, stored)
	}
	return stored >= g.Expect
}

func (p *Position) remember(key string, mark int64) {
	if p.watermarks == nil || len(p.watermarks) >= maxWatermarks {
		p.watermarks = map[string]int64{}
	}
	p.watermarks[key] = max(p.watermarks[key], mark)
}

// ForgetWatermarks makes the next guards read the store, whose contents may be replaced.
func (p *Position) ForgetWatermarks() { p.watermarks = nil }
