// Package tcpinfo asks the kernel whether a TCP connection still delivers. A host acknowledges
// data even while its process is busy or stopped, so retransmissions tell a dead path from a slow
// server. TCP_USER_TIMEOUT does not: it also ends a connection whose receiver is behind.
package tcpinfo

import (
	"net"
	"syscall"
)

// ConnRetransmissions is Retransmissions for a connection, which may have TLS. It is 0 if the
// connection has no socket.
func ConnRetransmissions(conn net.Conn) (n int) {
	if wrapper, ok := conn.(interface{ NetConn() net.Conn }); ok {
		return ConnRetransmissions(wrapper.NetConn())
	}
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return 0
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { n = Retransmissions(int(fd)) }) // fails only once closed
	}
	return n
}
