package loop

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"

	"github.com/panjf2000/gnet/v2"

	"pegasus/netcore/resolver"
)

// With Config.Network, a goroutine takes the place of the event library, and waits only in ways
// that package testing/synctest understands. Turns, timers, flow control and the end of sessions
// are those of every loop. TLS is not available.

// Network replaces the sockets and the name lookup of a server in a simulation. Its connections are
// Sockets.
type Network interface {
	// Listen lets several listeners share an address.
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
	// Resolver is the one that Dial uses.
	Resolver() *resolver.Resolver
	// Compute blocks for the time that a turn takes, and while the process is paused.
	Compute()
}

// Socket is a connection of a Network. The methods that it adds never block.
type Socket interface {
	net.Conn
	// Notify has ready called now, and whenever another method may give a new result.
	Notify(ready func())
	// TryRead returns 0 and nil if no input has arrived.
	TryRead(p []byte) (int, error)
	// TryWrite sends as much as the peer's window admits.
	TryWrite(p []byte) (int, error)
	// InputEnd returns the error that follows the unread input, or nil while more may come.
	InputEnd() error
}

// simulatedLoop implements the only method of the library's loop that a core calls after its start.
type simulatedLoop struct {
	gnet.EventLoop
	bell chan struct{} // capacity 1

	mu    sync.Mutex
	ready []*simulatedTransport
}

// Execute requests a turn.
func (l *simulatedLoop) Execute(context.Context, gnet.Runnable) error {
	select {
	case l.bell <- struct{}{}:
	default:
	}
	return nil
}

func (c *core) startSimulated() {
	l := &simulatedLoop{bell: make(chan struct{}, 1)}
	c.el, c.pollFD, c.clock, c.buf = l, -1, -1, make([]byte, c.cfg.ReadBufferCap)
	c.reachable.Open()
	go c.run()
	go func() {
		defer c.end()
		for range l.bell {
			c.cfg.Network.Compute()
			c.enter()
			for _, t := range l.takeReady() {
				t.serve()
			}
			if (*wakeTask)(c).Run(context.Background()) != nil {
				return
			}
		}
	}()
}

func (l *simulatedLoop) takeReady() (ready []*simulatedTransport) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ready, l.ready = l.ready, nil
	for _, t := range ready {
		t.listed = false
	}
	return ready
}

// adoptSimulated opens the session in a turn, and waits for that.
func (c *core) adoptSimulated(socket Socket, a *adoption) error {
	opened := make(chan error, 1)
	err := c.DoMust(func() {
		s, err := c.newSession(socket, a)
		if err == nil {
			t := &simulatedTransport{session: s, socket: socket}
			s.t, s.fd = t, -1
			if err = c.announce(s, a); err == nil {
				socket.Notify(t.notify)
			}
		}
		opened <- err
	})
	if err == nil {
		err = <-opened
	}
	if err != nil {
		socket.Close()
	}
	return err
}

// simulatedTransport is the transport of a session on a Socket.
type simulatedTransport struct {
	session *Session
	socket  Socket
	backlog []byte
	failed  bool  // the output cannot be delivered
	cause   error // the end of the input, once it has been read
	listed  bool  // in simulatedLoop.ready, whose lock guards it
}

// notify schedules serve. Any goroutine may call it.
func (t *simulatedTransport) notify() {
	c := t.session.loop
	l := c.el.(*simulatedLoop)
	l.mu.Lock()
	if !t.listed {
		t.listed, l.ready = true, append(l.ready, t)
	}
	l.mu.Unlock()
	c.execute()
}

// serve sends the backlog, and reads once, as a level-triggered poll would.
func (t *simulatedTransport) serve() {
	s, c := t.session, t.session.loop
	if s.t == nil {
		return
	}
	t.write(nil)
	end := t.socket.InputEnd()
	if t.cause != nil || s.suspended && (end == nil || end == io.EOF) {
		return
	}
	buf := c.readBuffer(s)
	n, err := t.socket.TryRead(buf)
	switch {
	case n > 0:
		if n == len(buf) || end != nil {
			t.notify()
		}
		c.traffic(s, buf[:n])
	case err != nil:
		t.inputEnded(err)
	}
}

func (t *simulatedTransport) inputEnded(cause error) {
	s, c := t.session, t.session.loop
	if c.inTurn {
		c.finish(false)
	}
	c.begin()
	t.cause, t.failed = cause, t.failed || !errors.Is(cause, io.EOF)
	if c.mayOutliveInput(s, cause) {
		s.half.detached, s.suspended = true, false
		if s.hasWorkLeft(!t.failed) {
			c.endInput(s, inputRead)
			return
		}
	}
	t.close()
}

func (t *simulatedTransport) write(p []byte) {
	t.backlog = append(t.backlog, p...)
	if len(t.backlog) > 0 && !t.failed {
		n, err := t.socket.TryWrite(t.backlog)
		t.backlog, t.failed = t.backlog[:copy(t.backlog, t.backlog[n:])], err != nil
	}
	if t.failed {
		t.backlog = nil
	}
}

func (t *simulatedTransport) unsent() int { return len(t.backlog) }

func (t *simulatedTransport) close() {
	t.socket.Close()
	t.session.loop.closed(t.session, t.cause)
}
