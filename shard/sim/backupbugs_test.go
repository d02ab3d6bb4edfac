//go:build pacbugs

package sim

import (
	"testing"

	"pegasus/consensus/cut"
	"pegasus/metasvc/core/control"
)

// findWithBackups is the part of TestPlantedBugs for backups.
func findWithBackups(t *testing.T, seeds recordedSeeds) {
	checkedBy := func(checker string) trial {
		return inClusters(func(seed uint64) Options {
			o := DrawBackups(seed)
			o.Only = checker
			return o
		})
	}
	for _, b := range cut.Bugs {
		run := checkedBy("cut")
		if b == cut.WaitForRelease {
			run = checkedBy("cut-pause")
		}
		if chosen(string(b)) {
			t.Run(string(b), func(t *testing.T) { seeds.find(t, string(b), planted(b, run), run) })
		}
	}
	for _, b := range control.BackupBugs {
		run := checkedBy("cut")
		if chosen(string(b)) {
			t.Run(string(b), func(t *testing.T) { seeds.find(t, string(b), planted(b, run), run) })
		}
	}
}
