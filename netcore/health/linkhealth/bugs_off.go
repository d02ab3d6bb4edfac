//go:build !pacbugs

package linkhealth

func planted(Bug) bool { return false }
