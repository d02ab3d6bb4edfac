package loop

import "pegasus/netcore/health/tcpinfo"

// Retransmissions is tcpinfo.Retransmissions for the session. It is 0 once the session is closed.
func (s *Session) Retransmissions() int {
	if socket, ok := s.socket(); ok {
		return tcpinfo.Retransmissions(socket.conn.Fd())
	}
	return 0
}

// socket returns the transport below TLS, if the session has a socket.
func (s *Session) socket() (*gnetTransport, bool) {
	t := s.t
	if secure, ok := t.(*tlsTransport); ok {
		t = secure.inner
	}
	socket, ok := t.(*gnetTransport)
	return socket, ok
}
