package sim

import (
	"testing"

	"pegasus/netcore/testenv"
)

// anyClockScenario draws the options of a seed for the clock scenario that its remainder chooses.
func anyClockScenario(seed uint64) Options {
	return DrawClockScenario(clockScenarios[seed%uint64(len(clockScenarios))].name, seed)
}

// TestClockScenarios runs each clock scenario.
func TestClockScenarios(t *testing.T) {
	t.Parallel()
	for _, sc := range clockScenarios {
		t.Run(sc.name, func(t *testing.T) {
			for seed := range testenv.Rounds(4 * *scenarioSeedsFlag) {
				report(t, Run(DrawClockScenario(sc.name, *fromFlag+seed+1), nil))
			}
		})
	}
}

// TestClockStepsInStorms mixes wrong clocks with all other faults.
func TestClockStepsInStorms(t *testing.T) {
	t.Parallel()
	for seed := range testenv.Rounds(10 * *scenarioSeedsFlag) {
		report(t, Run(DrawClocks(*fromFlag+seed+1), nil))
	}
	for _, seed := range failedWithClocks {
		report(t, Run(DrawClocks(seed), nil))
	}
}
