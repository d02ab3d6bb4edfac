//go:build !pacbugs

package duplicate

// Planted is always false in builds without planted bugs.
func Planted(Bug) bool { return false }
