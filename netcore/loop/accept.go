package loop

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

// Accepting connections. The event library would end its loop when accept fails, which happens
// whenever the process or the machine runs out of descriptors or socket memory, or the network is
// down. So a few goroutines per address accept, and hand each connection over as if it had been
// dialled. Connections that they cannot accept wait in the kernel's backlog.
//
// A connection beyond MaxSessions is closed at once, and so is a connection that would use a
// descriptor reserved for stores and logs (files.go): a refusal is clearer to a client than a wait,
// and open connections are unaffected. Essential peers, such as the other servers of the cluster
// after a restart, must not be locked out: up to spareSessions connections beyond the limits are
// accepted on probation, and closed unless their first bytes identify them as vital.

const (
	// acceptWorkers is the number of goroutines that accept on one address. Each waits for the loop
	// during a hand-over.
	acceptWorkers = 4
	// The backoff after a failed accept doubles from the minimum to the maximum.
	acceptPauseMin = 5 * time.Millisecond
	acceptPauseMax = time.Second
	// complaintInterval is the least time between two lines in the log about refused connections.
	complaintInterval = time.Minute
	// probation is how long a connection may take to send its first bytes.
	probation = 5 * time.Second
	// vitalBytes is the number of leading bytes that are passed to Config.Vital.
	vitalBytes = 4
)

// spareSessions are for vital connections beyond a limit of max: at least one of each other server
// in a large cluster.
func spareSessions(max int) int { return 128 + max/8 }

// acceptor is the part of a core that accepts connections.
type acceptor struct {
	listeners []net.Listener
	deaf      chan struct{} // closed with the listeners
	deafOnce  sync.Once
	hearers   sync.WaitGroup
	refused   atomic.Uint64
	complaint atomic.Int64 // when a refusal was last logged, on the loop's clock

	accepted int // accepted sessions that are open; owned by the loop
	secured  int // of these, with TLS
}

// listen opens the listeners. It does not start accepting.
func (c *core) listen() error {
	c.deaf = make(chan struct{})
	for _, a := range c.cfg.Addrs {
		ln, real, err := c.listenOn(a)
		if err != nil {
			c.closeListeners()
			return err
		}
		c.listeners, c.addrs = append(c.listeners, ln), append(c.addrs, real)
	}
	return nil
}

func (c *core) listenOn(addr string) (ln net.Listener, real string, err error) {
	if c.cfg.Network == nil {
		return listenShared(addr)
	}
	ln, err = c.cfg.Network.Listen(addr)
	return ln, addr, err
}

func (c *core) hear() {
	for _, ln := range c.listeners {
		for range acceptWorkers {
			c.hearers.Go(func() { c.accept(ln) })
		}
	}
}

// closeListeners closes the listeners. The accepting goroutines end once the loop has adopted or
// refused their current connections.
func (c *core) closeListeners() {
	c.deafOnce.Do(func() {
		close(c.deaf)
		for _, ln := range c.listeners {
			_ = ln.Close() // nothing was written to it
		}
	})
}

// StopAccepting closes the listeners, from any other goroutine. It returns when every accepted
// connection has become a session, or when ctx ends.
func (c *core) StopAccepting(ctx context.Context) {
	c.closeListeners()
	adopted := make(chan struct{})
	go func() {
		c.hearers.Wait()
		close(adopted)
	}()
	select {
	case <-adopted:
	case <-ctx.Done():
	}
}

// accept takes connections until the listener is closed.
func (c *core) accept(ln net.Listener) {
	pause := acceptPauseMin
	for {
		conn, err := ln.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			c.warnThrottled("cannot accept connections. "+FileLimitHelp, zap.Error(err))
			select {
			case <-time.After(pause):
			case <-c.deaf:
				return
			}
			pause = min(2*pause, acceptPauseMax)
			continue
		}
		pause = acceptPauseMin
		left, kept := descriptors.left()
		if left < kept/2 || left < kept && c.cfg.Vital == nil {
			c.refused.Add(1)
			c.warnThrottled("rejecting connections: close to the open file limit. "+FileLimitHelp,
				zap.Int64("left", left), zap.Int64("kept_for_data", kept))
			_ = conn.Close() // nothing was written to it
			continue
		}
		descriptors.take()
		if c.adopt(conn, &adoption{accepted: true, scarce: left < kept}) != nil {
			descriptors.give() // the connection is closed, and its refusal was counted
		}
	}
}

// room reports whether a connection is within the limits, and whether it is on probation. Outgoing
// connections are exempt: they are few and essential.
func (c *core) room(a *adoption) (spare bool, err error) {
	full := c.accepted >= c.cfg.MaxSessions
	switch {
	case !a.accepted || !full && !a.scarce:
		return false, nil
	case c.cfg.Vital != nil && c.accepted < c.cfg.MaxSessions+spareSessions(c.cfg.MaxSessions):
		return true, nil
	}
	c.tooMany(full)
	return false, ErrTooMany
}

// tooMany counts a connection that is refused.
func (c *core) tooMany(full bool) {
	c.refused.Add(1)
	if full {
		c.warnThrottled("rejecting connections: the event loop has reached its limit", zap.Int("limit", c.cfg.MaxSessions),
			zap.String("set_by", c.cfg.MaxSessionsKey))
	} else {
		c.warnThrottled("rejecting connections: close to the open file limit. " + FileLimitHelp)
	}
}

// onProbation closes s unless it soon identifies itself as vital.
func (c *core) onProbation(s *Session) {
	ref := s.ref
	c.After(probation, func() {
		if s := c.table.get(ref); s != nil && s.spare {
			s.Abort(ErrTooMany)
		}
	})
}

// proven checks the first bytes of a session on probation, and reports whether they may be
// delivered.
func (c *core) proven(s *Session, fresh []byte) bool {
	first := append(append(make([]byte, 0, 2*vitalBytes), s.in...), fresh[:min(len(fresh), vitalBytes)]...)
	switch {
	case len(first) < vitalBytes:
		s.store(fresh)
		return false
	case !c.cfg.Vital(first[:vitalBytes]):
		c.tooMany(c.accepted > c.cfg.MaxSessions)
		s.Abort(ErrTooMany)
		return false
	}
	s.spare = false
	return true
}

// warnThrottled logs a warning, at most once per complaintInterval.
func (c *core) warnThrottled(text string, fields ...zap.Field) {
	now, last := c.ReadClock(), c.complaint.Load()
	if (last == 0 || now-last >= int64(complaintInterval)) && c.complaint.CompareAndSwap(last, max(now, 1)) {
		c.cfg.Logger.Warn(text, append(fields, zap.Uint64("refused so far", c.refused.Load()))...)
	}
}

// listenShared opens a listener that others may share the address with, and returns the address
// with its real port.
func listenShared(addr string) (net.Listener, string, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, "", err
	}
	config := net.ListenConfig{KeepAlive: -1, Control: func(_, _ string, raw syscall.RawConn) error {
		var failed error
		err := raw.Control(func(fd uintptr) { failed = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) })
		return errors.Join(err, failed)
	}}
	config.SetMultipathTCP(false)
	ln, err := listenTCP(config, addr)
	if err != nil {
		return nil, "", err
	}
	_, port, err := net.SplitHostPort(ln.Addr().String())
	return ln, net.JoinHostPort(host, port), err
}
