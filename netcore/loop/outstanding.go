package loop

import "golang.org/x/sys/unix"

// Outstanding is Unsent plus the bytes in the kernel that the peer's host has not acknowledged. It
// makes a system call.
func (s *Session) Outstanding() int {
	n := s.Unsent()
	if socket, ok := s.socket(); ok {
		queued, _ := unix.IoctlGetInt(socket.conn.Fd(), unix.SIOCOUTQ) // 0 if the connection has failed
		n += queued
	}
	return n
}
