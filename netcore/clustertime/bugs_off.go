//go:build !pacbugs

package clustertime

func planted(Bug) bool { return false }
