//go:build !pacbugs

package redisserver

func planted(Bug) bool { return false }
