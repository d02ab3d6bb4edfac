package sim

import (
	"testing"

	"pegasus/netcore/testenv"
)

// anyScenario draws the options of a seed for the scenario that its remainder chooses.
func anyScenario(seed uint64) Options {
	return DrawScenario(scenarios[seed%uint64(len(scenarios))].name, seed)
}

// TestScenarios runs each partial fault alone, and logs the worst figures.
func TestScenarios(t *testing.T) {
	t.Parallel()
	for _, sc := range scenarios {
		t.Run(sc.name, func(t *testing.T) {
			var worst Figures
			for seed := range *scenarioSeedsFlag {
				r := Run(DrawScenario(sc.name, *fromFlag+seed+1), nil)
				report(t, r)
				f := r.Figures
				worst = Figures{max(worst.Gap, f.Gap), max(worst.SlowFor, f.SlowFor), max(worst.Changes, f.Changes), worst.Viable + f.Viable}
			}
			if worst.Viable == 0 {
				t.Error("no partition had enough sound members, so nothing was checked")
			}
			t.Logf("%d partitions: longest gap %d ms, last slow write after %d ms, at most %d changes",
				worst.Viable, worst.Gap/millisecond, worst.SlowFor/millisecond, worst.Changes)
		})
	}
}

// TestPartialFaultsInStorms mixes partial faults with all others, for the safety checkers.
func TestPartialFaultsInStorms(t *testing.T) {
	t.Parallel()
	for seed := range testenv.Rounds(6 * *scenarioSeedsFlag) {
		report(t, Run(DrawPartial(*fromFlag+seed+1), nil))
	}
}
