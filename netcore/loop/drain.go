package loop

import "golang.org/x/sys/unix"

// Drainer is a Sink that wants the input of a peer that has disconnected.
type Drainer interface {
	// Drain precedes Closed if the peer has ended the session. Output is dropped.
	Drain(s *Session)
}

// drain lets the sink take the input that backpressure has held up.
func (c *core) drain(s *Session) {
	if d, ok := s.sink.(Drainer); ok && (!s.closing || s.peerEnded) && !c.stopping && c.feeding == nil {
		d.Drain(s)
		c.wake() // the handler's part of this turn may be over
	}
}

// Unconsumed returns the input that has arrived and that Data has not consumed. Without TLS, it
// includes the input in the socket. It may be called, and its result used, only during Drain.
func (s *Session) Unconsumed() []byte {
	c := s.loop
	if s.cover == nil && s.buffered() > 0 {
		buf := c.pool.Get(c.cfg.ReadBufferCap)
		for s.buffered() < c.cfg.MaxInbound {
			n, _ := unix.Read(s.fd, buf[:cap(buf)]) // any error ends the input
			if n <= 0 {
				break
			}
			s.store(buf[:n])
		}
		c.pool.Put(buf)
	}
	return s.in[s.off:]
}
