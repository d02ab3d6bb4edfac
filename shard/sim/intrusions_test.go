package sim

import (
	"testing"

	"pegasus/netcore/testenv"
)

// ending draws the options of a run with an ending of one row. A short storm without faults leaves
// the time to that.
func ending(row uint64) func(seed uint64) Options {
	return func(seed uint64) Options {
		o := Draw(seed*uint64(len(endings)) + row)
		o.On, o.Storm, o.Splits, o.Think = [faultCount]bool{}, second, 0, 60*millisecond
		o.Upgrade = false
		return o
	}
}

func TestOperatorMistakes(t *testing.T) {
	t.Parallel()
	for seed := uint64(3167); seed < 3167+testenv.Rounds[uint64](15); seed++ {
		report(t, Run(ending(rollbackRow)(seed), nil))
		report(t, Run(ending(intrusionsRow)(seed), nil))
	}
}

func TestStallsAndCorruption(t *testing.T) {
	t.Parallel()
	for seed := range testenv.Rounds[uint64](24) {
		report(t, Run(ending(failuresRow)(seed), nil))
	}
}

// upgrading draws the options of a run that ends with an upgrade.
func upgrading(seed uint64) Options {
	o := ending(failuresRow)(seed)
	o.OldRelease, o.Upgrade = true, true
	return o
}

func TestUpgradeOfMixedVersions(t *testing.T) {
	t.Parallel()
	for seed := range testenv.Rounds[uint64](6) {
		report(t, Run(upgrading(seed), nil))
	}
}
