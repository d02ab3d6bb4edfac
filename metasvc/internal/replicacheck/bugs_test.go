//go:build pacbugs

package replicacheck

import (
	"testing"

	"pegasus/netcore/health/integrity"
	"pegasus/netcore/plantedbug"
)

func TestPlantedBugs(t *testing.T) {
	defer plantedbug.Remove()
	for bug := integrity.IgnoreValue; bug <= integrity.TrustUnverified; bug++ {
		plantedbug.Plant(bug)
		if err := runScenarios(); err == nil {
			t.Errorf("no scenario notices bug %d", bug)
		} else {
			t.Logf("bug %d: %v", bug, err)
		}
	}
}
