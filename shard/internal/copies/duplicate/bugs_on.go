//go:build pacbugs

package duplicate

// planted is global because a bug belongs to the code, not to one duplication.
var planted Bug

// Plant plants one bug in all duplications of the process; NoBug removes it.
func Plant(b Bug) { planted = b }

// Planted reports whether a bug is planted. Simulator drivers use it too.
func Planted(b Bug) bool { return b == planted }
