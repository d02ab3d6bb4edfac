package loop

import (
	"errors"
	"io"
	"time"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"
)

// A peer may end its input and go on reading. The event library closes the connection then, so a
// session that allows a half-close continues on a duplicate of the descriptor. After a reset it
// continues too, and its output is dropped.

// HalfCloser is the handler of a session that outlives its input.
type HalfCloser interface {
	// Idle reports whether the input so far needs no further output.
	Idle() bool
	// PeerEnded is called once, when the peer has ended its input or is gone. Data still gets the
	// input that has arrived.
	PeerEnded()
	// InputConsumed follows when Data can consume no more. The handler must then close the session.
	InputConsumed()
}

// AllowHalfClose keeps the session open after the end of its input.
func (s *Session) AllowHalfClose(h HalfCloser) { s.half.handler = h }

// Silence returns for how long the session has had no input, or 0 if its socket may have unread
// input.
func (s *Session) Silence() time.Duration {
	if s.half.stage == inputEnded {
		return 0
	}
	return time.Duration(s.loop.now - s.half.lastInput)
}

// halfClose is a session's progress through the end of its input.
type halfClose struct {
	handler   HalfCloser
	stage     inputStage
	lastInput int64 // loop time
	detached  bool  // the event library has closed its descriptor
}

type inputStage uint8

const (
	inputOpen     inputStage = iota
	inputEnded               // the socket may have unread input
	inputRead                // the session has all input
	inputConsumed            // InputConsumed has been called
)

// endInput advances a session to inputEnded or inputRead.
func (c *core) endInput(s *Session, stage inputStage) {
	was := s.half.stage
	if s.closing || was >= stage {
		return
	}
	s.half.stage, c.busy = stage, true
	if was == inputOpen {
		s.half.handler.PeerEnded()
	}
	c.queueResume(s)
}

// checkConsumed notifies the handler once no complete frame is left.
func (c *core) checkConsumed(s *Session) {
	if s.half.stage == inputRead && !s.closing && !s.inHandshake() && (s.buffered() == 0 || !s.stalled() && !s.queued) {
		s.half.stage, c.busy = inputConsumed, true
		s.half.handler.InputConsumed()
	}
}

func (s *Session) inHandshake() bool { return s.cover != nil && s.cover.greeting != nil }

// detach takes a session over from the library, which is closing its connection because of err.
// It returns false if the session has nothing left to do.
func (c *core) detach(s *Session, conn gnet.Conn, err error) bool {
	if !c.mayOutliveInput(s, err) {
		return false
	}
	s.half.detached, s.suspended = true, false
	c.readRest(s)
	readable := errors.Is(err, io.EOF)
	if !s.hasWorkLeft(readable) {
		return false
	}
	t := &detachedSocket{session: s, fd: -1, cause: err}
	if readable {
		t.adopt(conn)
	}
	s.fd = -1
	if s.t == transport(s.cover) {
		s.cover.inner = t
	} else {
		s.t = t
	}
	c.endInput(s, inputRead)
	return true
}

// mayOutliveInput reports whether a session may continue after its input has ended with err.
func (c *core) mayOutliveInput(s *Session, err error) bool {
	return s.half.handler != nil && err != nil && !s.abort && !c.stopping
}

// hasWorkLeft reports whether a session that has all its input must stay open. readable says that
// the peer may still read.
func (s *Session) hasWorkLeft(readable bool) bool {
	switch {
	case s.closing:
		return !s.abort && readable && s.Unsent() > 0
	case s.inHandshake():
		return s.cover.greeting.EndInput()
	}
	return s.buffered() > 0 || !s.half.handler.Idle() || readable && s.Unsent() > 0
}

// readRest buffers the input that a reset has left in the socket.
func (c *core) readRest(s *Session) {
	buf, held := c.pool.Get(c.cfg.ReadBufferCap), s.held
	for s.held = true; !s.closing && s.buffered() < c.cfg.MaxInbound-cap(buf); {
		n, _ := unix.Read(s.fd, buf[:cap(buf)]) // any error ends the input
		if n <= 0 {
			break
		}
		c.traffic(s, buf[:n])
	}
	s.held = held
	c.pool.Put(buf)
}

// No event reports that a detached socket is writable, so it is polled at growing intervals.
const firstPoll, longestPoll = time.Millisecond, 64 * time.Millisecond

// detachedSocket is the transport of a session whose connection the library has closed.
type detachedSocket struct {
	session *Session
	fd      int // -1: the output cannot be delivered
	backlog []byte
	pause   time.Duration // before the next poll; 0: none is scheduled
	cause   error
}

// adopt duplicates the descriptor of a connection, and takes the output that the library has
// buffered. The library has no method that returns it, so it is made to write it to a pipe.
func (t *detachedSocket) adopt(conn gnet.Conn) {
	fd, err := unix.FcntlInt(uintptr(conn.Fd()), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return
	}
	t.fd = fd
	if conn.OutboundBuffered() == 0 {
		return
	}
	var pipe [2]int
	if unix.Pipe2(pipe[:], unix.O_NONBLOCK|unix.O_CLOEXEC) != nil {
		t.drop()
		return
	}
	defer unix.Close(pipe[0])
	defer unix.Close(pipe[1])
	if unix.Dup3(pipe[1], conn.Fd(), unix.O_CLOEXEC) != nil {
		t.drop()
		return
	}
	defer unix.Dup3(fd, conn.Fd(), unix.O_CLOEXEC) // for the library to remove it from its epoll instance
	t.backlog = make([]byte, conn.OutboundBuffered())
	for rest := t.backlog; len(rest) > 0; {
		_ = conn.Flush() // the last one fails to change the events of the pipe
		n, _ := unix.Read(pipe[0], rest)
		if n <= 0 {
			t.drop()
			return
		}
		rest = rest[n:]
	}
	t.schedule(firstPoll)
}

func (t *detachedSocket) write(p []byte) {
	if t.fd < 0 {
		return
	}
	t.backlog = append(t.backlog, p...)
	if t.pause == 0 {
		t.poll()
	}
}

// poll sends as much of the backlog as the socket takes.
func (t *detachedSocket) poll() {
	s, pause := t.session, min(max(2*t.pause, firstPoll), longestPoll)
	t.pause = 0
	if t.fd < 0 {
		return
	}
	switch n, err := writeSocket(t.fd, t.backlog); {
	case n > 0:
		t.backlog, pause = t.backlog[n:], firstPoll
		if s.lingerEnd > 0 {
			s.lingerEnd = s.loop.now + int64(s.loop.cfg.LingerTimeout)
		}
	case err != nil && err != unix.EAGAIN && err != unix.EINTR:
		t.drop()
	}
	if len(t.backlog) == 0 {
		t.backlog = nil
		return
	}
	t.schedule(pause)
}

func (t *detachedSocket) schedule(pause time.Duration) {
	t.pause = pause
	t.session.loop.After(pause, t.poll)
}

// drop gives up the output.
func (t *detachedSocket) drop() {
	if t.fd >= 0 {
		unix.Close(t.fd)
	}
	t.fd, t.backlog = -1, nil
}

func (t *detachedSocket) unsent() int { return len(t.backlog) }

func (t *detachedSocket) close() {
	t.drop()
	t.session.loop.closed(t.session, t.cause)
}

// unreachable reports whether output can no longer reach the peer of a session that is still open.
func (s *Session) unreachable() bool {
	switch t := s.socketLayer().(type) {
	case *detachedSocket:
		return t.fd < 0
	case *simulatedTransport:
		return t.failed
	}
	return false
}
