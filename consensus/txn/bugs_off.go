//go:build !pacbugs

package txn

// Planted reports whether a bug is planted, which needs the build tag pacbugs.
func Planted(Bug) bool { return false }
