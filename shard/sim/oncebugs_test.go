//go:build pacbugs

package sim

import (
	"testing"

	"pegasus/clientlib/route"
	"pegasus/engine/receipt"
)

// onceFocus has the settings for the bugs that show only when a restarted node becomes the primary,
// or when a long pipeline loses many attempts.
var onceFocus = map[receipt.Bug]func(*Options){
	receipt.AcceptFutureID: func(o *Options) { o.Once.WrongClocks, o.Once.Snapshots = true, 0 },
	receipt.KeepSupersededLocal: func(o *Options) {
		o.Once.Depth, o.Once.Pipelines, o.Once.Timeout, o.Think = 6, 4, 15*second, 20*millisecond
	},
	receipt.RestoreOldSnapshot:    func(o *Options) { o.FlushEvery, o.Once.Snapshots = 500*millisecond, 50 },
	receipt.RestoreWithoutHorizon: func(o *Options) { o.FlushEvery, o.Once.Snapshots, o.Once.Budget = 500*millisecond, 100, 1<<10 },
}

// findWithIDs is the part of TestPlantedBugs for writes with IDs.
func findWithIDs(t *testing.T, seeds recordedSeeds) {
	for _, b := range receipt.Bugs {
		findByOnceChecker(t, seeds, b)
	}
	for _, b := range route.Bugs {
		findByOnceChecker(t, seeds, b)
	}
}

func findByOnceChecker[B ~string](t *testing.T, seeds recordedSeeds, b B) {
	run := inClusters(func(seed uint64) Options {
		o := DrawOnce(seed)
		if focus := onceFocus[receipt.Bug(b)]; focus != nil {
			o.On = [faultCount]bool{FaultCrash: true, FaultPowerAll: true}
			o.Gap, o.Once.Loss = 3*second, 200
			focus(&o)
		}
		o.Only = "once"
		return o
	})
	if name := string(b); chosen(name) {
		t.Run(name, func(t *testing.T) { seeds.find(t, name, planted(b, run), run) })
	}
}
