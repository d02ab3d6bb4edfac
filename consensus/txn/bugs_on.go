//go:build pacbugs

package txn

var plantedBug Bug

// Plant builds a bug into every Partition of the process; "" removes it. No other test may run
// meanwhile.
func Plant(b Bug) { plantedBug = b }

// Planted reports whether a bug is planted.
func Planted(b Bug) bool { return b == plantedBug }
