package tlsconn

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/netcore/clustertime/timesource"
	"pegasus/netcore/resolver"
)

// The values of security.tls.
const (
	Off      = "off"      // no TLS
	Allowed  = "allowed"  // connections with and without TLS are served
	Required = "required" // connections without TLS are rejected
)

// Settings of a server.
type Settings struct {
	Mode string
	Files
	// Cluster is the name of the cluster, see ServerURI.
	Cluster string
	// HasSecret reports that the servers can log in with a cluster secret.
	HasSecret bool
	// Hosts are those under which other servers dial this one. Its certificate must be valid for
	// them, unless Files.Name is set.
	Hosts []string
	// Certified requires certificates from clients too. Other servers always need one.
	Certified bool
	// Clock has the time at which certificates must be valid.
	Clock *timesource.Source
	// Log receives messages for operators. subject is an address, or empty.
	Log func(text, subject string, err error)
}

// LogTo adapts a structured logging function to Settings.Log.
func LogTo(log func(text string, keysAndValues ...any)) func(text, subject string, err error) {
	return func(text, subject string, err error) {
		var more []any
		if subject != "" {
			more = append(more, "address", subject)
		}
		if err != nil {
			more = append(more, "error", err)
		}
		log(text, more...)
	}
}

// Server holds the TLS state of a server: for its event loops, its other listeners and its
// connections to other servers. A nil value stands for Off.
type Server struct {
	gate     *Gate
	identity *Identity
	settings Settings
	peers    *tls.Config // for the listeners that only other servers use
	opened   time.Time

	directory atomic.Pointer[Directory]
	known     knownServers
	observer  atomic.Pointer[func(Status)]

	mu       sync.Mutex
	loggedAt map[string]time.Time // when a failed handshake was last logged, by address
}

// Open loads and verifies the files. For Off it returns nil and no error.
func Open(s Settings) (*Server, error) {
	if s.Mode == Off || s.Mode == "" {
		return nil, nil
	}
	if s.Certificate == "" {
		return nil, errors.New("a server with TLS needs a certificate")
	}
	id, err := load(s.Files, s.Clock, s.verifyOwn)
	if err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	if s.Log == nil {
		s.Log = func(string, string, error) {}
	}
	v := &Server{identity: id, settings: s, peers: id.Server(true), opened: time.Now(), loggedAt: map[string]time.Time{}}
	v.gate = NewGate(id.Server(s.Certified), s.Mode == Required, func(host string) {
		text := "a client does not use TLS yet; once it is required, it will be rejected"
		if s.Mode == Required {
			text = "rejecting a client that does not use TLS"
		}
		s.Log(text, host, nil)
	})
	v.gate.server = v
	return v, nil
}

const (
	// reloadInterval is the interval at which the files are checked for changes.
	reloadInterval = 5 * time.Second
	// expiresSoon is how long before a certificate's expiry the log warns of it, every warnEvery.
	expiresSoon = 14 * 24 * time.Hour
	warnEvery   = 6 * time.Hour
)

// Watch reloads changed files until ctx ends.
func (v *Server) Watch(ctx context.Context) {
	if v == nil {
		return
	}
	var warned time.Time
	v.identity.watch(ctx, reloadInterval, func() {
		v.gate.plain.Remind()
		status := v.Status()
		if observer := v.observer.Load(); observer != nil {
			(*observer)(status)
		}
		if end := status.Expiry; end.Sub(status.At) < expiresSoon && time.Since(warned) > warnEvery {
			warned = time.Now()
			v.settings.Log("the certificate of this server expires on "+end.Format(time.DateTime), "", nil)
		}
	}, func(err error) {
		if err != nil {
			v.settings.Log("the TLS files have changed and cannot be used", "", err)
			return
		}
		v.settings.Log("the TLS files have changed; new connections use them", "", nil)
	})
}

// Gate is for the event loops; nil for Off.
func (v *Server) Gate() *Gate {
	if v == nil {
		return nil
	}
	return v.gate
}

// Plain returns the number of open connections without TLS, per host.
func (v *Server) Plain() map[string]int {
	if v == nil {
		return nil
	}
	return v.gate.plain.Open()
}

// Required reports whether connections without TLS are rejected.
func (v *Server) Required() bool { return v != nil && v.settings.Mode == Required }

// ErrNoMember closes a connection that uses a server protocol without a certificate.
var ErrNoMember = errors.New("secure: a server of the cluster must present a certificate")

// Member reports whether TLS permits a connection to use a server protocol. While TLS is not
// required, any connection may.
func (v *Server) Member(certified bool) bool { return certified || !v.Required() }

// logRepeatInterval is the minimum interval between log messages that the same server cannot be
// reached with TLS.
const logRepeatInterval = time.Hour

// Dial connects to another server, with TLS if it is on. While TLS is only allowed, Dial falls back
// to a plain connection if the peer has no TLS or cannot be verified: all servers must allow TLS
// before any requires it.
func (v *Server) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := resolver.Process.Dial(ctx, address)
	if v == nil || err != nil {
		return conn, err
	}
	shaking, cancel := ctx, context.CancelFunc(func() {})
	if end, ok := ctx.Deadline(); ok && !v.Required() { // leave time for the fallback
		shaking, cancel = context.WithTimeout(ctx, time.Until(end)/2)
	}
	defer cancel()
	covered, err := AsAnyOf(expectedHosts(ctx, address), func(host string) (_ *Conn, err error) {
		if conn == nil {
			if conn, err = resolver.Process.Dial(shaking, address); err != nil {
				return nil, err
			}
		}
		defer func() { conn = nil }() // a failed handshake closes it
		return Client(shaking, conn, v.identity.Client(host))
	})
	if err == nil {
		covered.recognized = v.recognizedBy(covered.Certificate())
		covered.revocation = v.watchRevocation(covered.Conn)
		return covered, nil
	}
	err = Explain(err)
	if v.Required() {
		return nil, err
	}
	if v.shouldLog(address) {
		v.settings.Log("connecting to another server without TLS, which only works until it is required", address, err)
	}
	return resolver.Process.Dial(ctx, address)
}

func (v *Server) watchRevocation(c *tls.Conn) revocationWatch {
	return revocationWatch{identity: v.identity, chains: c.ConnectionState().VerifiedChains}
}

func (v *Server) shouldLog(address string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if time.Since(v.loggedAt[address]) < logRepeatInterval {
		return false
	}
	v.loggedAt[address] = time.Now()
	return true
}

// Listen wraps a listener so that connections that begin with a handshake use TLS. It is for ports
// that are served by goroutines and used only by other servers, which must present a certificate.
func (v *Server) Listen(ln net.Listener) net.Listener {
	if v == nil {
		return ln
	}
	return &listener{ln, v}
}

type listener struct {
	net.Listener
	server *Server
}

// Accept does not wait for the first byte; the first Read or Write does.
func (l *listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &sniffingConn{Conn: conn, server: l.server}, nil
}

// sniffingConn is an accepted connection whose first byte shows whether it uses TLS.
type sniffingConn struct {
	net.Conn
	server     *Server
	once       sync.Once
	inside     net.Conn
	err        error
	revocation revocationWatch
	state      atomic.Int32 // marks a connection that was counted as plain, or is closed
}

const (
	connPlain = iota + 1
	connClosed
)

// Close implements net.Conn.
func (c *sniffingConn) Close() error {
	if c.state.Swap(connClosed) == connPlain {
		c.server.gate.RemovePlain(c.RemoteAddr().String())
	}
	return c.Conn.Close()
}

func (c *sniffingConn) begin() {
	first := make([]byte, 1)
	if _, c.err = io.ReadFull(c.Conn, first); c.err != nil {
		return
	}
	whole := &replayed{c.Conn, io.MultiReader(bytes.NewReader(first), c.Conn)}
	if first[0] != Hello {
		remote := c.RemoteAddr().String()
		c.err = c.server.gate.AddPlain(remote)
		c.inside = whole
		if !c.state.CompareAndSwap(0, connPlain) { // closed meanwhile
			c.server.gate.RemovePlain(remote)
		}
		return
	}
	inside := tls.Server(whole, c.server.peers)
	ctx, cancel := context.WithTimeout(context.Background(), HandshakeTime)
	defer cancel()
	if c.err = inside.HandshakeContext(ctx); c.err != nil {
		c.server.settings.Log("a TLS handshake failed", c.RemoteAddr().String(), c.err)
	} else {
		c.server.confirm(inside.ConnectionState().PeerCertificates[0]) // the handshake requires one
		c.revocation = c.server.watchRevocation(inside)
	}
	c.inside = inside
}

func (c *sniffingConn) Read(p []byte) (int, error) {
	c.once.Do(c.begin)
	if c.err != nil {
		return 0, c.err
	}
	n, err := c.inside.Read(p)
	if revoked := c.revocation.check(); revoked != nil {
		return 0, revoked
	}
	return n, err
}

func (c *sniffingConn) Write(p []byte) (int, error) {
	c.once.Do(c.begin)
	if c.err != nil {
		return 0, c.err
	}
	return c.inside.Write(p)
}

// replayed is a connection whose first byte is read again.
type replayed struct {
	net.Conn
	from io.Reader
}

func (r *replayed) Read(p []byte) (int, error) { return r.from.Read(p) }
