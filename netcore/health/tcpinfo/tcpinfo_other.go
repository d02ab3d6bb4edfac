//go:build !linux

package tcpinfo

// Retransmissions is known only on Linux, and 0 elsewhere.
func Retransmissions(int) int { return 0 }
