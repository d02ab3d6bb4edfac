package loop

import (
	"time"

	"golang.org/x/sys/unix"
)

// Path describes the way of a session's output to the peer's host.
type Path struct {
	// Outstanding is Unsent plus the bytes in the kernel that the host has not acknowledged.
	Outstanding int
	RoundTrip   time.Duration // the shortest of the last minutes, so without waits in queues
	Segment     int           // bytes of a full TCP segment
}

// Path makes two system calls. The kernel's figures are zero if the connection has failed.
func (s *Session) Path() Path {
	p := Path{Outstanding: s.Unsent()}
	socket, ok := s.socket()
	if !ok {
		return p
	}
	queued, _ := unix.IoctlGetInt(socket.conn.Fd(), unix.SIOCOUTQ)
	p.Outstanding += queued
	if info, err := unix.GetsockoptTCPInfo(socket.conn.Fd(), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
		// Min_rtt has its largest value until the first measurement.
		p.RoundTrip, p.Segment = time.Duration(min(info.Min_rtt, info.Rtt))*time.Microsecond, int(info.Snd_mss)
	}
	return p
}
