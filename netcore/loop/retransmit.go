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
	socket, ok := s.socketLayer().(*gnetTransport)
	return socket, ok
}

// socketLayer returns the transport below TLS.
func (s *Session) socketLayer() transport {
	if secure, ok := s.t.(*tlsTransport); ok {
		return secure.inner
	}
	return s.t
}
