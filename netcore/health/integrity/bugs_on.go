//go:build pacbugs

package integrity

var planted Bug

// Plant builds a bug into the whole process; NoBug removes it. Tests that call it run alone.
func Plant(b Bug) { planted = b }

// Planted reports whether a bug is planted.
func Planted(b Bug) bool { return b == planted }
