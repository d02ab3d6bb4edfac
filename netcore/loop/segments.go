package loop

import "golang.org/x/sys/unix"

// Segments counts the TCP data segments of a connection. The counts wrap around.
type Segments struct {
	Sent uint32
	Lost uint32 // retransmitted, unless the receiver then reported a duplicate
}

// Segments returns the kernel's counts for the session, or zeros if it has no socket.
func (s *Session) Segments() Segments {
	socket, ok := s.socket()
	if !ok {
		return Segments{}
	}
	info, err := unix.GetsockoptTCPInfo(socket.conn.Fd(), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return Segments{}
	}
	return Segments{Sent: info.Data_segs_out, Lost: info.Total_retrans - info.Dsack_dups}
}
