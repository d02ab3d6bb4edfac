//go:build race

package loop

import "golang.org/x/sys/unix"

// The race detector learns from these calls that a write to a socket precedes its read.

func readSocket(fd int, p []byte) (int, error) { return unix.Read(fd, p) }

func writeSocket(fd int, p []byte) (int, error) { return unix.Write(fd, p) }
