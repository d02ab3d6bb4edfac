//go:build pacbugs

package sim

import (
	"testing"

	"pegasus/consensus"
	"pegasus/consensus/localread"
)

// findWithLocalReads is the part of TestPlantedBugs for package localread. Here the histories of
// the clients alone must show a bug.
func findWithLocalReads(t *testing.T, seeds recordedSeeds) {
	for _, b := range []localread.Bug{localread.IgnoreWindow, localread.IgnorePartitions} {
		run := withLocalReads(b, "linear")
		if chosen(string(b)) {
			t.Run(string(b), func(t *testing.T) { seeds.find(t, string(b), planted(b, run), run) })
		}
	}
}

// withLocalReads makes a trial with one checker, and with the faults that a bug needs.
func withLocalReads(b any, checker string) trial {
	return inClusters(func(seed uint64) Options {
		o := DrawLocalReads(seed)
		o.Replicas, o.MinWrite, o.Partitions, o.Splits = 3, 0, 2, 0
		o.Think, o.Gap, o.Only = 20*millisecond, second, checker
		o.On = [faultCount]bool{FaultDrift: true, FaultLeaseMessages: true, FaultLeaseChanges: true}
		switch b {
		case consensus.SplitDuringReadLease:
			o.Splits, o.On = 1, [faultCount]bool{FaultLeaseMessages: true}
		case localread.IgnorePartitions:
			o.Splits, o.On = 1, [faultCount]bool{FaultMetaSplit: true}
		case consensus.GrantWithoutLease:
			o.Gap, o.On[FaultLeaseMessages] = 3*second, false
		}
		return o
	})
}
