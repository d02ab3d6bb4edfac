//go:build pacbugs

package linkhealth

var plantedBug Bug

// Plant builds a bug into every Monitor of the process; "" removes it. No other test may run
// meanwhile.
func Plant(b Bug) { plantedBug = b }

func planted(b Bug) bool { return b == plantedBug }
