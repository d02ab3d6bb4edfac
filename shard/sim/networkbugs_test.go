//go:build pacbugs

package sim

import (
	"testing"

	"pegasus/metasvc/core/control"
	"pegasus/netcore/health/linkhealth"
)

// exposingScenario names the scenario in which each bug of the rules for partial faults shows.
var exposingScenario = map[string]string{
	"keep-silent-connections": "dead-connections",
	"never-probe":             "unused-large-packets",
	"forget-outages":          "flapping-link",
	"ignore-peaks":            "stuttering-server",
	"ignore-loss":             "loss-under-traffic",
	"slow-without-floor":      "far-zone",
	"slow-without-comparison": "all-delayed",
	"blame-peers-for-pause":   "all-paused",

	"freeze-stops-fail-over":  "frozen-cluster",
	"copy-while-frozen":       "frozen-cluster",
	"dead-if-leader-deaf":     "cut-from-leader",
	"no-probation":            "delayed-server",
	"probation-always-on":     "probation-off",
	"probation-by-one-peer":   "delayed-link",
	"probation-for-majority":  "half-lose-large-packets",
	"probation-below-minimum": "several-delayed",
	"keep-slow-primary":       "delayed-server",
	"never-exchange-primary":  "delayed-and-cut-from-leader",
	"no-standby":              "delayed-server",
	"readmit-at-once":         "delayed-server",
	"term-does-not-grow":      "delayed-server",
	"never-readmit":           "delayed-server",
	"ignore-bad-links":        "delayed-link",
}

// findInScenarios is the part of TestPlantedBugs for partial faults.
func findInScenarios(t *testing.T, seeds recordedSeeds) {
	for _, b := range linkhealth.Bugs {
		findInScenario(t, seeds, b)
	}
	for _, b := range control.NetworkBugs {
		findInScenario(t, seeds, b)
	}
}

func findInScenario[B ~string](t *testing.T, seeds recordedSeeds, b B) {
	name := string(b)
	if !chosen(name) {
		return
	}
	t.Run(name, func(t *testing.T) {
		scenario, known := exposingScenario[name]
		if !known {
			t.Fatal("exposingScenario names no scenario for this bug")
		}
		run := inClusters(func(seed uint64) Options { return DrawScenario(scenario, seed) })
		seeds.find(t, name, planted(b, run), run)
	})
}
