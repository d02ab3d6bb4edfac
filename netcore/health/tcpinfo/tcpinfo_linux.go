package tcpinfo

import "syscall"

// Retransmissions returns the number of retransmission timeouts of a socket since the peer last
// acknowledged new data.
func Retransmissions(fd int) int {
	// The client depends only on the standard library, which has no getter for struct tcp_info.
	// This one reads its first four bytes: state, ca_state, retransmits and probes.
	info, err := syscall.GetsockoptInet4Addr(fd, syscall.IPPROTO_TCP, syscall.TCP_INFO)
	if err != nil {
		return 0
	}
	return int(info[2])
}
