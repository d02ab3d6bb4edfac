package loop

import "pegasus/netcore/tcpinfo"

// Retransmissions is tcpinfo.Retransmissions for the session. It is 0 once the session is closed.
func (s *Session) Retransmissions() int {
	t := s.t
	if secure, ok := t.(*tlsTransport); ok {
		t = secure.inner
	}
	if socket, ok := t.(*gnetTransport); ok {
		return tcpinfo.Retransmissions(socket.conn.Fd())
	}
	return 0
}
