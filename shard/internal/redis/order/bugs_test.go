//go:build pacbugs

package order

import (
	"testing"

	"pegasus/netcore/plantedbug"
)

func TestPlantedBugs(t *testing.T) {
	defer plantedbug.Remove()
	for _, bug := range Bugs {
		plantedbug.Plant(bug)
		if exploreAll(spread, allCommands(), 2) == "" {
			t.Errorf("no pipeline finds %s", bug)
		}
	}
}
