package tlsconn

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"net"
	"runtime"
	"slices"
	"sync"
	"time"

	"pegasus/netcore/internal/insecure"
)

// This file has the server side of the handshake. Unauthenticated peers cost memory and CPU time,
// so both are bounded: a connection gets a goroutine only after its first record is complete, the
// number of such goroutines is limited, and at most half as many as there are CPUs compute at a
// time. That leaves CPUs for the event loops.

const (
	// MaxHandshakes bounds the handshakes that have a goroutine. Further ones wait in a queue.
	MaxHandshakes = 1024
	maxWaiting    = 1 << 16
	// HandshakeTime is the timeout of a handshake, from its first byte.
	HandshakeTime = 10 * time.Second
	// maxHello bounds the bytes that a peer may send before the server's first reply.
	maxHello = 64 << 10
)

// Reasons to end a connection.
var (
	ErrPlain   = errors.New("secure: connected without TLS, which this server requires")
	ErrTooLong = errors.New("secure: the TLS handshake took too long")
	ErrFlood   = errors.New("secure: too many bytes before the end of the TLS handshake")
	ErrBusy    = errors.New("secure: too many TLS handshakes")
)

// Gate accepts or rejects connections by their first bytes. All event loops of a process share one.
type Gate struct {
	config   *tls.Config
	required bool
	server   *Server        // nil unless the gate belongs to one
	plain    *insecure.List // hosts that connect without TLS

	mu       sync.Mutex
	running  int
	waiting  []*Handshake
	computes chan struct{} // a semaphore for the handshakes that are computing
}

// NewGate returns a gate for a server configuration. required rejects connections without TLS;
// strange, which may be nil, is called with the host of such a connection.
func NewGate(config *tls.Config, required bool, strange func(host string)) *Gate {
	return &Gate{
		config: config, required: required, plain: insecure.New(strange),
		computes: make(chan struct{}, max(1, runtime.NumCPU()/2)),
	}
}

// AddPlain counts a connection without TLS, and returns an error if TLS is required. Call Gone when
// the connection closes.
func (g *Gate) AddPlain(remote string) error {
	g.plain.Add(HostOf(remote))
	if g.required {
		return ErrPlain
	}
	return nil
}

// RemovePlain stops counting a connection that was passed to Plain.
func (g *Gate) RemovePlain(remote string) { g.plain.Remove(HostOf(remote)) }

// needsTLS is the alert "insufficient security", which our own clients recognize.
var needsTLS = []byte{21, 3, 3, 0, 2, 2, 71}

// NeedsTLS reports whether b, the first bytes from a server, mean that it requires TLS.
func NeedsTLS(b []byte) bool { return len(b) >= 3 && b[0] == needsTLS[0] && b[1] == needsTLS[1] }

// Refusal returns the reply to a rejected connection without TLS, given its first bytes. HTTP
// clients get a page.
func Refusal(first []byte) []byte {
	for _, method := range []string{"GET ", "POST", "PUT ", "HEAD", "DELE", "OPTI"} {
		if len(first) >= len(method) && string(first[:len(method)]) == method {
			return []byte("HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n" +
				"This server requires TLS: use https://\n")
		}
	}
	return needsTLS
}

// Handshake is the server side of one handshake. Its methods belong to the event loop of the
// connection, except for those that crypto/tls calls.
type Handshake struct {
	gate  *Gate
	limit int
	send  func(b []byte)
	done  func(c *Conn, err error)

	mu       sync.Mutex
	arrived  sync.Cond
	in       []byte
	started  bool
	answered bool
	ended    bool // no more bytes arrive
	over     error
}

// BeginHandshake begins a handshake. send receives the bytes to send and done the outcome, both on
// another goroutine. limit bounds the bytes buffered after the server's first reply, which may
// already include requests.
func (g *Gate) BeginHandshake(limit int, send func(b []byte), done func(c *Conn, err error)) *Handshake {
	h := &Handshake{gate: g, limit: limit, send: send, done: done}
	h.arrived.L = &h.mu
	return h
}

// Feed supplies received bytes. After an error the caller must close the connection.
func (h *Handshake) Feed(b []byte) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	limit := h.limit
	if !h.answered {
		limit = min(limit, maxHello)
	}
	if len(h.in)+len(b) > limit {
		return ErrFlood
	}
	h.in = append(h.in, b...)
	h.arrived.Signal()
	if !h.started && hasFirstRecord(h.in) {
		h.started = true
		return h.gate.begin(h)
	}
	return nil
}

// hasFirstRecord reports whether the first record is complete or recognizably invalid.
func hasFirstRecord(in []byte) bool {
	if len(in) < recordHeader {
		return false
	}
	n := int(binary.BigEndian.Uint16(in[3:]))
	return in[1] != 3 || n > recordLen-recordHeader || len(in) >= recordHeader+n
}

// End aborts the handshake because the connection has closed. It may be called repeatedly, and
// after completion.
func (h *Handshake) End(cause error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.over == nil {
		h.over = cause
	}
	h.in = nil
	h.arrived.Signal()
}

// EndInput says that no more bytes arrive, and reports whether the handshake may still succeed.
func (h *Handshake) EndInput() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ended = true
	h.arrived.Signal()
	return h.answered
}

// Rest returns the bytes received after the handshake, which belong to the established connection.
func (h *Handshake) Rest() []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	b := h.in
	h.in = nil
	return b
}

func (g *Gate) begin(h *Handshake) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.running < MaxHandshakes:
		g.running++
		go g.work(h)
	case len(g.waiting) < maxWaiting:
		g.waiting = append(g.waiting, h)
	default:
		return ErrBusy
	}
	return nil
}

// work runs handshakes until the queue is empty.
func (g *Gate) work(h *Handshake) {
	for h != nil {
		h.run()
		g.mu.Lock()
		h = nil
		if len(g.waiting) > 0 {
			h, g.waiting = g.waiting[0], g.waiting[1:]
		} else {
			g.running--
		}
		g.mu.Unlock()
	}
}

func (h *Handshake) run() {
	g := h.gate
	g.computes <- struct{}{}
	defer func() { <-g.computes }()
	h.mu.Lock()
	over := h.over
	h.mu.Unlock()
	if over != nil {
		return
	}
	w := &transport{Conn: h}
	c := tls.Server(w, g.config)
	if err := c.HandshakeContext(context.Background()); err != nil {
		h.done(nil, err)
		return
	}
	w.nonBlocking = true
	conn := &Conn{Conn: c, wire: w}
	if g.server != nil {
		conn.revocation = g.server.watchRevocation(c)
		if peer := conn.Certificate(); g.server.needsConfirmation(peer) {
			<-g.computes // other handshakes may compute during the wait
			g.server.confirm(peer)
			g.computes <- struct{}{}
		}
	}
	h.done(conn, nil)
}

// Read implements net.Conn. It releases the CPU semaphore while it waits.
func (h *Handshake) Read(p []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.in) == 0 && h.over == nil {
		<-h.gate.computes
		for len(h.in) == 0 && h.over == nil && !h.ended {
			h.arrived.Wait()
		}
		h.mu.Unlock()
		h.gate.computes <- struct{}{}
		h.mu.Lock()
	}
	if h.over != nil {
		return 0, h.over
	}
	if len(h.in) == 0 {
		return 0, net.ErrClosed
	}
	n := copy(p, h.in)
	h.in = h.in[n:]
	return n, nil
}

// Write implements net.Conn.
func (h *Handshake) Write(p []byte) (int, error) {
	h.mu.Lock()
	h.answered = true
	over := h.over
	h.mu.Unlock()
	if over != nil {
		return 0, over
	}
	h.send(slices.Clone(p))
	return len(p), nil
}

// Close implements net.Conn.
func (h *Handshake) Close() error {
	h.End(net.ErrClosed)
	return nil
}

// The rest of net.Conn. The event loop has the addresses and enforces the timeout.

func (h *Handshake) LocalAddr() net.Addr              { return nil }
func (h *Handshake) RemoteAddr() net.Addr             { return nil }
func (h *Handshake) SetDeadline(time.Time) error      { return nil }
func (h *Handshake) SetReadDeadline(time.Time) error  { return nil }
func (h *Handshake) SetWriteDeadline(time.Time) error { return nil }
