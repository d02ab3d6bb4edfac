//go:build pacbugs

package replicacheck

import (
	"testing"

	"pegasus/netcore/health/integrity"
)

func TestPlantedBugs(t *testing.T) {
	defer integrity.Plant(integrity.NoBug)
	for bug := integrity.IgnoreValue; bug <= integrity.TrustUnverified; bug++ {
		integrity.Plant(bug)
		if err := runScenarios(); err == nil {
			t.Errorf("no scenario notices bug %d", bug)
		} else {
			t.Logf("bug %d: %v", bug, err)
		}
	}
}
