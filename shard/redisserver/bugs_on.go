//go:build pacbugs

package redisserver

var plantedBug Bug

// Plant builds a bug into every Redis port of the process; "" removes it. No other test may
// run meanwhile.
func Plant(b Bug) { plantedBug = b }

func planted(b Bug) bool { return b == plantedBug }
