package membudget

// IsGone reports whether a connection was closed recently, while it had requests in flight.
func (m *replyShare) IsGone(c Conn) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, gone := m.gone[c]
	return gone
}
