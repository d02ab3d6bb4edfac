package loop

import (
	"crypto/x509"
	"errors"
	"io"
	"net"

	"go.uber.org/zap"

	"pegasus/netcore/tlsconn"
)

// tlsTransport is the TLS layer of a session. It wraps the session's real transport: the handler's
// output is encrypted once per turn, in one piece, and input is decrypted before it is parsed. So
// framing, limits and flow control work the same with and without TLS.
type tlsTransport struct {
	core     *core
	session  *Session
	inner    transport
	greeting *tlsconn.Handshake // until the handshake is over
	conn     *tlsconn.Conn      // from then on
	early    []byte             // output written before the handshake finished
}

// undecided marks accepted sessions until their first byte shows whether they use TLS.
var undecided = new(tlsTransport)

// Secure reports whether the session uses TLS.
func (s *Session) Secure() bool { return s.cover != nil && s.cover.conn != nil }

// Handshaking reports whether the session may still begin a TLS handshake, or is in one.
func (s *Session) Handshaking() bool { return s.cover != nil && s.cover.conn == nil }

// Certified reports whether the peer has presented a valid certificate.
func (s *Session) Certified() bool { return s.Secure() && s.cover.conn.Certified() }

// Certificate returns the peer's verified certificate, or nil.
func (s *Session) Certificate() *x509.Certificate {
	if !s.Secure() {
		return nil
	}
	return s.cover.conn.Certificate()
}

// deliverTLS delivers the input of a session that uses TLS, or may do so.
func (c *core) deliverTLS(s *Session, fresh []byte) {
	switch v := s.cover; {
	case s.closing:
	case v == undecided && fresh[0] != tlsconn.Hello:
		s.cover, s.bare = nil, true
		if err := c.cfg.TLS.AddPlain(s.RemoteAddr); err != nil {
			s.SetOut(append(s.Out(), tlsconn.Refusal(fresh)...))
			s.Close(err)
			return
		}
		c.input(s, fresh)
	case v == undecided:
		c.startHandshake(s)
		c.deliverTLS(s, fresh)
	case v.greeting != nil:
		if err := v.greeting.Feed(fresh); err != nil {
			s.Abort(err)
		}
	default:
		c.records(s, v, fresh)
	}
}

// startHandshake starts the TLS handshake of an accepted session.
func (c *core) startHandshake(s *Session) {
	v, ref := &tlsTransport{core: c, session: s, inner: s.t}, s.ref
	// An error of DoMust means that the loop is gone, and the session with it.
	v.greeting = c.cfg.TLS.BeginHandshake(c.cfg.MaxInbound, func(b []byte) {
		_ = c.DoMust(func() {
			if c.table.get(ref) != nil {
				c.stats.BytesOut += uint64(len(b))
				v.inner.write(b)
			}
		})
	}, func(conn *tlsconn.Conn, err error) {
		_ = c.DoMust(func() { c.handshakeDone(s, conn, err) })
	})
	s.cover, s.t = v, v
	c.After(tlsconn.HandshakeTime, func() {
		if s := c.table.get(ref); s != nil && v.greeting != nil {
			s.Abort(tlsconn.ErrTooLong)
		}
	})
}

// handshakeDone continues after the handshake. The connection may already be closed.
func (c *core) handshakeDone(s *Session, conn *tlsconn.Conn, err error) {
	if err != nil {
		c.stats.Unsecured++
		if !errors.Is(err, net.ErrClosed) {
			c.warnThrottled("a TLS handshake failed", zap.String("client", s.RemoteAddr), zap.Error(err))
		}
		s.Close(err)
		return
	}
	if s.closing {
		return
	}
	v := s.cover
	rest := v.greeting.Rest()
	v.greeting, v.conn = nil, conn
	c.secured++
	c.stats.Secured++
	if len(v.early) > 0 {
		v.write(v.early)
		v.early = nil
	}
	c.busy = true
	c.records(s, v, rest)
	if s.half.stage == inputRead {
		c.queueResume(s)
	}
}

// records decrypts TLS records and delivers their content.
func (c *core) records(s *Session, v *tlsTransport, fresh []byte) {
	if c.opened == nil {
		c.opened = make([]byte, tlsconn.Room(c.cfg.ReadBufferCap))
	}
	v.conn.Feed(fresh)
	for more := true; more && !s.closing; {
		var n int
		var err error
		n, more, err = v.conn.Open(c.opened)
		if n > 0 {
			c.input(s, c.opened[:n])
		}
		if errors.Is(err, io.EOF) && s.half.handler != nil {
			c.endInput(s, inputRead)
		} else if err != nil {
			s.Close(err)
		}
	}
	v.conn.Feed(nil)
	if v.conn.HasPendingOutput() && !s.closing { // otherwise it is sent with the close notification
		// This output must precede records that are encrypted later. Encryption happens at the end
		// of the turn, and includes this output if it is still pending then.
		_ = c.DoMust(func() {
			if s.t != nil && v.conn.HasPendingOutput() {
				v.inner.write(v.conn.TakePendingOutput())
			}
		})
	}
}

// write implements transport.
func (v *tlsTransport) write(p []byte) {
	if v.conn == nil {
		v.early = append(v.early, p...)
		return
	}
	pool := v.core.pool
	sealed, err := v.conn.Seal(pool.Get(tlsconn.Sealed(len(p)))[:0], p)
	if err != nil {
		v.session.Abort(err)
	} else {
		v.inner.write(sealed)
	}
	pool.Put(sealed)
}

// unsent implements transport.
func (v *tlsTransport) unsent() int { return v.inner.unsent() + len(v.early) }

// close implements transport.
func (v *tlsTransport) close() {
	if v.conn != nil && v.inner.unsent() == 0 {
		v.inner.write(v.conn.CloseNotify())
	}
	v.inner.close()
}

// end is called when the connection is gone.
func (v *tlsTransport) end() {
	if v.greeting != nil {
		v.greeting.End(net.ErrClosed)
	}
}
