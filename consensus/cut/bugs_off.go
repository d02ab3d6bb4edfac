//go:build !pacbugs

package cut

// Planted reports whether a bug is planted, which needs the build tag pacbugs.
func Planted(Bug) bool { return false }
