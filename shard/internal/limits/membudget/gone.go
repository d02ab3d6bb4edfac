package membudget

// cancelledRequest is a request of a connection that is still open.
type cancelledRequest struct {
	conn Conn
	seq  uint64
}

// cancellations remembers between mostGone and twice as many cancelled requests.
type cancellations struct{ recent, older map[cancelledRequest]bool }

// Cancel records that the client behind one request of a connection has disconnected.
func (m *replyShare) Cancel(c Conn, seq uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if l := &m.cancelled; l.recent == nil || len(l.recent) >= mostGone {
		l.recent, l.older = map[cancelledRequest]bool{}, l.recent
	}
	m.cancelled.recent[cancelledRequest{c, seq}] = true
}

// IsGone reports whether a request was cancelled recently, or its connection closed.
func (m *replyShare) IsGone(c Conn, seq uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, gone := m.gone[c]
	request := cancelledRequest{c, seq}
	return gone || m.cancelled.recent[request] || m.cancelled.older[request]
}
