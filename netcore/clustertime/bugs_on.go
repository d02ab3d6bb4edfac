//go:build pacbugs

package clustertime

var plantedBug Bug

// Plant builds a bug into every Keeper and Poll of the process; "" removes it. No other test may
// run meanwhile.
func Plant(b Bug) { plantedBug = b }

func planted(b Bug) bool { return b == plantedBug }
