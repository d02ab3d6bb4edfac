package sim

import (
	"testing"

	"pegasus/shard/sim/walk"
)

// failedSteps are the seeds of step-by-step sessions that have found a bug. Add every seed that
// `make sim` reports; seeds of whole clusters go into failedFresh.
var failedSteps = []uint64{
	7024374240117281, 7024611841929645, 4618710612540312538, 4618710630875472957, 695 | walk.Rollbacks, 958 | walk.Rollbacks,
	4618710641036073171, 4618710641703567807, 7024623276177940, 4618710640344583841, 4618710642582568566,
	4618710671596379064, 4618710676055166576, 4618710691064265091, 7024699778255715,
	4618710714812811472, 4618710721477029253, 4618710818887489767, 7024792928846222,
	4618710854976736778, 4618710863195559983, 13842083073301395997, 4618711037419236310,
	7025535338481399, 6924554562979582529, 6924554615200843196, 11536240642017442478,
	7025604259323858, 6924555568257210977,
}

// failedFresh are the seeds of whole clusters that have failed.
var failedFresh = []uint64{
	7024649533777220, 7024652549413697, 7024657627778776, 7024663764377127, 7024667893020952,
	7024672016586306, 7024693737740918, 7024695080002322, 7024702446641434, 7024703724772145,
	7024705747285010, 7024798407577557, 7024797757061391, 7024847517993300, 7025571086314342,
}

// failedWithClocks are the seeds of storms with clock steps that have failed.
var failedWithClocks = []uint64{126, 571, 7000000389}

// failedScenarios are the seeds of scenarios that have failed.
var failedScenarios = []struct {
	name string
	seed uint64
}{
	{"large-packet-loss", 7026166803019548},
	{"large-packet-loss", 2},
}

func TestScenariosWithFixedSeeds(t *testing.T) {
	t.Parallel()
	for _, f := range failedScenarios {
		report(t, Run(DrawScenario(f.name, f.seed), nil))
	}
}

// TestFixedSteps is the deterministic counterpart of the step-by-step part of TestFreshSeeds.
func TestFixedSteps(t *testing.T) {
	t.Parallel()
	sessions := uint64(100)
	if testing.Short() {
		sessions = 10
	}
	seeds := failedSteps
	for i := range sessions {
		seed := (i + 1) | i%2*walk.Checksums
		seeds = append(seeds, seed, seed|walk.RealLogs, seed|walk.Rollbacks)
	}
	for _, seed := range seeds {
		if found, _ := walk.Session(seed, nil); found != nil {
			reportSteps(t, stepTotals{found: found, seed: seed})
			return
		}
	}
}
