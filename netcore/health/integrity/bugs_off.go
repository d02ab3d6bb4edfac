//go:build !pacbugs

package integrity

// Planted reports whether a bug is planted, which it never is in this build.
func Planted(Bug) bool { return false }
