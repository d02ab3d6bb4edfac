//go:build pacbugs

package scrub_test

import (
	"testing"

	"pegasus/netcore/health/integrity"
	"pegasus/netcore/plantedbug"
)

func TestPlantedBugs(t *testing.T) {
	defer plantedbug.Remove()
	for bug := integrity.SkipLastFile; bug <= integrity.ForgetDamage; bug++ {
		plantedbug.Plant(bug)
		if runScenarios(t) == nil {
			t.Errorf("no scenario notices bug %d", bug)
		}
	}
}
