//go:build pacbugs

package plantedbug

// Enabled says whether this build can have bugs.
const Enabled = true

// planted keeps its type, so equal constants of two packages are different bugs.
var planted any

// Plant builds one bug into the whole process. No other test may run until Remove.
func Plant(bug any) { planted = bug }

// Remove removes the planted bug.
func Remove() { planted = nil }

// Is reports whether the bug is planted.
func Is(bug any) bool { return bug == planted }

// Any reports whether a bug is planted.
func Any() bool { return planted != nil }
