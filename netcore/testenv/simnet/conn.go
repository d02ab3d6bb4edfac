package simnet

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// KeepAlive is the time after which a connection fails whose peer has vanished.
const KeepAlive = 15 * time.Second

// Conn is one end of a connection. It implements loop.Socket.
type Conn struct {
	process       *Process
	local, remote netip.AddrPort
	peer          *Conn
	link          *link // towards the peer

	input    bytes.Buffer
	inputEnd error // follows the input

	inFlight  []segment   // in order of arrival
	timer     *time.Timer // delivers the first of them
	unread    int         // bytes in flight or in the peer's input
	blocked   bool        // a write has found the window full
	outputEnd error       // the result of further writes
	closed    bool

	changed              *sync.Cond
	ready                func() // see Notify
	readLimit, sendLimit deadline
}

// segment has either data or an end.
type segment struct {
	data []byte
	end  error // io.EOF or a reset
	at   time.Time
}

var (
	errReset      = os.NewSyscallError("read", syscall.ECONNRESET)
	errBrokenPipe = os.NewSyscallError("write", syscall.EPIPE)
	errTimedOut   = os.NewSyscallError("read", syscall.ETIMEDOUT)
)

func (p *Process) newConn(local, remote netip.AddrPort) *Conn {
	c := &Conn{process: p, local: local, remote: remote, link: p.net.link(local.Addr(), remote.Addr()), changed: sync.NewCond(&p.net.mu)}
	p.conns = append(p.conns, c)
	return c
}

// lock takes and returns the lock of the network.
func (c *Conn) lock() *sync.Mutex {
	mu := &c.process.net.mu
	mu.Lock()
	return mu
}

func (c *Conn) wake() {
	c.changed.Broadcast()
	if c.ready != nil {
		c.ready()
	}
}

func (c *Conn) send(s segment) {
	delay := c.process.net.trip(c.link)
	s.at = time.Now().Add(delay)
	c.inFlight = append(c.inFlight, s)
	switch {
	case len(c.inFlight) > 1:
	case c.timer == nil:
		c.timer = time.AfterFunc(delay, c.deliver)
	default:
		c.timer.Reset(delay)
	}
}

// deliver passes the segments that are due to the peer.
func (c *Conn) deliver() {
	defer c.lock().Unlock()
	if c.link.cuts > 0 {
		c.link.stalled = append(c.link.stalled, c)
		return
	}
	for now := time.Now(); len(c.inFlight) > 0; c.inFlight = c.inFlight[1:] {
		s := c.inFlight[0]
		if s.at.After(now) {
			c.timer.Reset(s.at.Sub(now))
			break
		}
		c.peer.receive(s)
	}
}

func (c *Conn) receive(s segment) {
	switch {
	case c.closed:
		if len(s.data) > 0 && !c.process.net.off[c.local.Addr()] {
			c.send(segment{end: errReset})
		}
	case s.end == errReset:
		c.fail(errReset)
	case c.inputEnd == nil:
		c.input.Write(s.data)
		c.inputEnd = s.end
		c.wake()
	}
}

func (c *Conn) fail(cause error) {
	if c.inputEnd == nil {
		c.inputEnd = cause
	}
	c.outputEnd = errBrokenPipe
	c.wake()
}

// Notify implements loop.Socket.
func (c *Conn) Notify(ready func()) {
	defer c.lock().Unlock()
	c.ready = ready
	ready()
}

// InputEnd implements loop.Socket.
func (c *Conn) InputEnd() error {
	defer c.lock().Unlock()
	return c.inputEnd
}

// TryRead implements loop.Socket.
func (c *Conn) TryRead(p []byte) (int, error) {
	defer c.lock().Unlock()
	return c.read(p)
}

func (c *Conn) read(p []byte) (int, error) {
	if c.input.Len() == 0 {
		return 0, c.inputEnd
	}
	n, _ := c.input.Read(p) // it is not empty
	c.peer.unread -= n
	if c.peer.blocked {
		c.peer.blocked = false
		c.peer.wake()
	}
	return n, nil
}

// TryWrite implements loop.Socket.
func (c *Conn) TryWrite(p []byte) (int, error) {
	defer c.lock().Unlock()
	return c.write(p)
}

// splitOdds is the inverse of the share of writes that arrive in two pieces.
const splitOdds = 16

func (c *Conn) write(p []byte) (int, error) {
	if c.outputEnd != nil {
		return 0, c.outputEnd
	}
	network := c.process.net
	data := bytes.Clone(p[:min(len(p), network.Window-c.unread)])
	n := len(data)
	c.unread, c.blocked = c.unread+n, n < len(p)
	if n > 1 && network.rand.IntN(splitOdds) == 0 {
		cut := 1 + network.rand.IntN(n-1)
		c.send(segment{data: data[:cut]})
		data = data[cut:]
	}
	if n > 0 {
		c.send(segment{data: data})
	}
	return n, nil
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	defer c.lock().Unlock()
	for len(p) > 0 {
		c.process.awaitResume()
		if c.readLimit.passed() {
			return 0, os.ErrDeadlineExceeded
		}
		n, err := c.read(p)
		if n > 0 || err != nil {
			return n, err
		}
		c.changed.Wait()
	}
	return 0, nil
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (written int, err error) {
	defer c.lock().Unlock()
	for {
		c.process.awaitResume()
		if c.sendLimit.passed() {
			return written, os.ErrDeadlineExceeded
		}
		n, err := c.write(p[written:])
		written += n
		if written == len(p) || err != nil {
			return written, err
		}
		c.changed.Wait()
	}
}

// CloseWrite ends the output.
func (c *Conn) CloseWrite() error {
	defer c.lock().Unlock()
	c.endOutput(io.EOF)
	return nil
}

func (c *Conn) endOutput(end error) {
	if c.outputEnd == nil || end == errReset {
		c.send(segment{end: end})
	}
	c.outputEnd = errBrokenPipe
}

// Close implements net.Conn. With unread input it resets the connection.
func (c *Conn) Close() error {
	defer c.lock().Unlock()
	c.close()
	return nil
}

func (c *Conn) close() {
	switch {
	case c.closed:
		return
	case c.input.Len() > 0:
		c.endOutput(errReset)
	default:
		c.endOutput(io.EOF)
	}
	c.release()
}

// Vanish closes the connection without notifying the peer.
func (c *Conn) Vanish() {
	defer c.lock().Unlock()
	c.vanish()
}

func (c *Conn) vanish() {
	if c.closed {
		return
	}
	c.release()
	time.AfterFunc(KeepAlive, func() {
		defer c.lock().Unlock()
		c.peer.fail(errTimedOut)
	})
}

func (c *Conn) release() {
	c.closed, c.inputEnd, c.outputEnd = true, net.ErrClosed, net.ErrClosed
	c.input = bytes.Buffer{}
	c.process.conns = slices.DeleteFunc(c.process.conns, func(other *Conn) bool { return other == c })
	if c.peer.blocked { // it sends nothing that could cause the reset
		c.send(segment{end: errReset})
	}
	c.wake()
}

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return net.TCPAddrFromAddrPort(c.local) }

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

// deadline is the time limit of one direction.
type deadline struct {
	at    time.Time // zero: none
	timer *time.Timer
}

func (d *deadline) passed() bool { return !d.at.IsZero() && !time.Now().Before(d.at) }

func (c *Conn) setDeadline(at time.Time, directions ...*deadline) error {
	defer c.lock().Unlock()
	for _, d := range directions {
		if d.timer != nil {
			d.timer.Stop()
		}
		d.at = at
		if !at.IsZero() {
			d.timer = time.AfterFunc(time.Until(at), func() {
				defer c.lock().Unlock()
				c.changed.Broadcast()
			})
		}
	}
	return nil
}

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(at time.Time) error { return c.setDeadline(at, &c.readLimit, &c.sendLimit) }

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(at time.Time) error { return c.setDeadline(at, &c.readLimit) }

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(at time.Time) error { return c.setDeadline(at, &c.sendLimit) }
