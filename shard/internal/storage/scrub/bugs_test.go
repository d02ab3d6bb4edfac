//go:build pacbugs

package scrub_test

import (
	"testing"

	"pegasus/netcore/health/integrity"
)

func TestPlantedBugs(t *testing.T) {
	defer integrity.Plant(integrity.NoBug)
	for bug := integrity.SkipLastFile; bug <= integrity.ForgetDamage; bug++ {
		integrity.Plant(bug)
		if runScenarios(t) == nil {
			t.Errorf("no scenario notices bug %d", bug)
		}
	}
}
