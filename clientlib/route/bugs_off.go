//go:build !pacbugs

package route

func planted(Bug) bool { return false }
