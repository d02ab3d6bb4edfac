//go:build !pacbugs

package plantedbug

// Enabled says whether this build can have bugs.
const Enabled = false

// Is reports whether the bug is planted.
func Is(bug any) bool { return false }

// Any reports whether a bug is planted.
func Any() bool { return false }
