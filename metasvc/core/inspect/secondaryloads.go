package inspect

import (
	"iter"

	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// SecondaryLoads yields the loads that the secondaries of a partition last reported, if its table
// has local reads.
func (c *Controller) SecondaryLoads(a *state.App, i int) iter.Seq2[proto.NodeID, *proto.ReplicaLoad] {
	return func(yield func(proto.NodeID, *proto.ReplicaLoad) bool) {
		if !a.Info.LocalReads() {
			return
		}
		g := proto.GPID{App: a.Info.AppID, Part: int32(i)}
		for _, id := range a.Partitions[i].Secondaries {
			if m := c.Member(id); m != nil && !yield(id, m.Loads().Of(g)) {
				return
			}
		}
	}
}

// WithSecondaryReads returns the load of a primary with the reads of its secondaries added. The
// median is the mean of the members' medians by their traffic, and the p99 the worst of theirs.
func (c *Controller) WithSecondaryReads(a *state.App, i int, primary *proto.ReplicaLoad) *proto.ReplicaLoad {
	sum := primary
	for _, l := range c.SecondaryLoads(a, i) {
		if l.ReadsPerSec <= 0 {
			continue
		}
		if sum == primary {
			sum = new(*primary)
		}
		if sum.ReadsPerSec <= 0 { // its latencies are no measurement
			sum.ReadsPerSec, sum.ReadP99 = 0, 0
		}
		reads := sum.ReadsPerSec + l.ReadsPerSec
		sum.ReadP50, sum.ReadP99 = (sum.ReadP50*sum.ReadsPerSec+l.ReadP50*l.ReadsPerSec)/reads, max(sum.ReadP99, l.ReadP99)
		sum.ReadsPerSec, sum.ReadBytesPerS = reads, sum.ReadBytesPerS+l.ReadBytesPerS
	}
	return sum
}
