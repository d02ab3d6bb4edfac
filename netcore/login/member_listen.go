package login

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/proto"
)

const (
	// memberLoginTimeout is the timeout of a login on an accepted connection, from its first byte.
	memberLoginTimeout = 10 * time.Second
	// rejectionLinger is how long a rejected peer has to read the reason. Closing a connection with
	// unread input resets it, which can discard the last data sent.
	rejectionLinger = time.Second
)

// Listen wraps a listener that only servers of the cluster use, so that its connections begin with
// a login. refusal encodes an error for a rejected peer in the protocol of the port.
func (d *Authenticator) Listen(ln net.Listener, refusal func(text string) []byte) net.Listener {
	if d == nil || d.Mode() == access.Off {
		return ln
	}
	return &listener{ln, d, refusal}
}

type listener struct {
	net.Listener
	door    *Authenticator
	refusal func(text string) []byte
}

// Accept does not wait for the first byte; the first Read or Write does.
func (l *listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &pendingConn{Conn: conn, of: l}, nil
}

// pendingConn is an accepted connection whose first byte shows whether it begins with a login.
// Logins use the client protocol, and no server protocol has the same first byte.
type pendingConn struct {
	net.Conn
	of    *listener
	begun sync.Once
	in    []byte // received and not yet consumed
	err   error

	mu     sync.Mutex
	closed bool
	visit  UnauthenticatedPeer
}

func (c *pendingConn) begin() {
	c.in = make([]byte, 1, 512)
	if _, c.err = io.ReadFull(c.Conn, c.in); c.err != nil {
		return
	}
	var who *access.Principal
	if certified(c.Conn) {
		who = member
	}
	if c.in[0] == clientFrameMarker {
		slow := time.AfterFunc(memberLoginTimeout, func() { _ = c.Conn.Close() })
		defer slow.Stop()
		var err error
		if who, err = c.authenticate(); err != nil {
			if host := hostOf(c.RemoteAddr().String()); c.of.door.cluster.shouldLog("login of " + host) {
				c.of.door.cluster.log("a server could not log in", host, err)
			}
			c.err = io.EOF
			return
		}
	}
	visit, err := c.of.door.Admit(c.RemoteAddr().String(), who)
	if err != nil {
		c.reject(err)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.visit = visit
	if c.closed {
		c.visit.End()
	}
}

// clientFrameMarker is the first byte of a client frame.
const clientFrameMarker = 'T'

// authenticate answers negotiation steps until the peer is authenticated or rejected.
func (c *pendingConn) authenticate() (*access.Principal, error) {
	var dialog Dialog
	for {
		var req proto.Request
		err := readFrame(c.Conn, &c.in, func(in []byte) (n, need int, err error) { return proto.ParseTHFT(in, maxStep, &req) })
		if err != nil {
			return nil, err
		}
		var q proto.NegotiationRequest
		if req.Code != proto.CodeNegotiation || proto.UnmarshalArgs(req.Args, &q) != nil {
			_, _ = c.Conn.Write(proto.AppendErrorReply(nil, &req, proto.ErrHandlerNotFound, 0))
			return nil, errOrder
		}
		answer, who, refused := c.of.door.cluster.server.Answer(&dialog, &q)
		to := req.ReplyTo()
		out, mark := proto.AppendReply(nil, &to, proto.ErrOK, 0)
		if _, err := c.Conn.Write(proto.FinishReply(proto.AppendResult(out, answer), mark)); err != nil {
			return nil, err
		}
		if refused != nil || who != nil {
			return who, refused
		}
	}
}

// reject sends the reason to the peer. The owner of the connection sees only EOF, because the
// rejection is already logged.
func (c *pendingConn) reject(why error) {
	c.err = io.EOF
	if _, err := c.Conn.Write(c.of.refusal(why.Error())); err != nil {
		return
	}
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite() // only saves the peer some waiting
	}
	if err := c.SetReadDeadline(time.Now().Add(rejectionLinger)); err == nil {
		_, _ = io.Copy(io.Discard, io.LimitReader(c.Conn, maxStep)) // until the peer closes
	}
}

// Read implements net.Conn.
func (c *pendingConn) Read(p []byte) (int, error) {
	c.begun.Do(c.begin)
	if c.err != nil {
		return 0, c.err
	}
	if len(c.in) > 0 {
		n := copy(p, c.in)
		c.in = c.in[n:]
		return n, nil
	}
	return c.Conn.Read(p)
}

// Write implements net.Conn.
func (c *pendingConn) Write(p []byte) (int, error) {
	c.begun.Do(c.begin)
	if c.err != nil {
		return 0, c.err
	}
	return c.Conn.Write(p)
}

// Close implements net.Conn.
func (c *pendingConn) Close() error {
	c.mu.Lock()
	c.closed = true
	c.visit.End()
	c.mu.Unlock()
	return c.Conn.Close()
}

// readFrame reads until parse has consumed a frame. buf holds the bytes that are received and not
// yet consumed; the results of parse remain valid.
func readFrame(from io.Reader, buf *[]byte, parse func(in []byte) (n, need int, err error)) error {
	for {
		n, need, err := parse(*buf)
		if err != nil {
			return err
		}
		if n > 0 {
			*buf = (*buf)[n:]
			return nil
		}
		have := len(*buf)
		if need <= have {
			return errors.New("login: malformed frame")
		}
		more := make([]byte, need)
		copy(more, *buf)
		if _, err := io.ReadFull(from, more[have:]); err != nil {
			return err
		}
		*buf = more
	}
}
