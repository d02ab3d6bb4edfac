package loop

import (
	"bytes"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"pegasus/netcore/testenv"
)

// fixedClaim grants up to a limit. A test has one session that uses it.
type fixedClaim struct {
	limit, held atomic.Int64
	contended   atomic.Bool
	advances    atomic.Uint64
}

func (c *fixedClaim) Resize(bytes int) bool {
	if int64(bytes) > c.limit.Load() {
		return false
	}
	c.Force(bytes)
	return true
}

func (c *fixedClaim) Force(bytes int)          { c.held.Store(int64(bytes)) }
func (c *fixedClaim) Contended() bool          { return c.contended.Load() }
func (c *fixedClaim) Advance()                 {}
func (c *fixedClaim) Advances() uint64         { return c.advances.Load() }
func (c *fixedClaim) open(*Session) InputClaim { return c }

// sendInBackground sends a request, and reports whether the same bytes came back.
func sendInBackground(conn io.ReadWriter, request []byte) <-chan bool {
	echoed := make(chan bool, 1)
	go func() { _, _ = conn.Write(request) }()
	go func() {
		got := make([]byte, len(request))
		_, err := io.ReadFull(conn, got)
		echoed <- err == nil && bytes.Equal(got, request)
	}()
	return echoed
}

func TestSocketIsNotReadWithoutMemoryOrFarAhead(t *testing.T) {
	for name, c := range map[string]struct {
		limit    int64
		held     bool
		request  []byte
		buffered int
	}{
		"no memory": {0, false, frame(make([]byte, 4<<20)), 128 << 10},
		"held":      {1 << 30, true, bytes.Repeat(frame(make([]byte, 1000)), 6000), readAhead + 128<<10},
	} {
		t.Run(name, func(t *testing.T) {
			h, claim, opened := newEcho(), new(fixedClaim), make(chan *Session, 1)
			claim.limit.Store(c.limit)
			h.onOpened = func(s *Session) error {
				s.held = c.held
				opened <- s
				return nil
			}
			l := startLoop(t, Config{InputMemory: claim.open, MaxInbound: 5 << 20}, h)
			echoed := sendInBackground(dial(t, l), c.request)
			s := wait(t, opened)
			testenv.Eventually(t, "the socket is suspended", func() (suspended bool) {
				onLoop(t, l, func() { suspended = s.suspended })
				return suspended
			})
			for range 100 { // each is a turn in which the socket would be read
				onLoop(t, l, func() {})
			}
			onLoop(t, l, func() {
				if s.buffered() > c.buffered {
					t.Errorf("%d bytes were read", s.buffered())
				}
				claim.limit.Store(1 << 30)
				s.Release()
			})
			if !wait(t, echoed) {
				t.Error("the request was not completed")
			}
			testenv.Eventually(t, "the memory is released", func() bool { return claim.held.Load() == 0 })
		})
	}
}

func TestEssentialSessionNeedsNoMemory(t *testing.T) {
	h := newEcho()
	h.onOpened = func(s *Session) error { s.Essential(); return nil }
	l := startLoop(t, Config{InputMemory: new(fixedClaim).open}, h)
	if !wait(t, sendInBackground(dial(t, l), frame(make([]byte, 1<<20)))) {
		t.Error("the request was not completed")
	}
}

func TestIncompleteRequestIsClosedOnlyIfOthersWait(t *testing.T) {
	h, claim, opened := newEcho(), new(fixedClaim), make(chan *Session, 1)
	claim.limit.Store(1 << 30)
	h.onOpened = func(s *Session) error { opened <- s; return nil }
	l := startLoop(t, Config{InputMemory: claim.open}, h)
	conn := dial(t, l)
	send(t, conn, frame(make([]byte, 1<<20))[:100])
	s := wait(t, opened)
	testenv.Eventually(t, "the frame is reserved", func() bool { return claim.held.Load() > 1<<20 })
	onLoop(t, l, func() {
		s.progressAt -= int64(stuckAfter)
		l.closeStuck()
		if s.Closing() {
			t.Error("closed although memory is plentiful")
		}
		claim.contended.Store(true)
		s.progressAt = l.now - int64(stuckAfter)
		l.inputs.checkedAt = s.progressAt
		l.closeStuck()
		if s.Closing() {
			t.Error("closed although the loop itself stood still")
		}
		s.progressAt -= int64(stuckAfter)
		l.closeStuck()
	})
	expectClosed(t, conn)
	testenv.Eventually(t, "the session is closed", func() bool { return len(h.closedWith()) == 1 })
	if cause := h.closedWith()[0]; !errors.Is(cause, ErrSlowWriter) || claim.held.Load() != 0 {
		t.Errorf("closed with %v, holding %d bytes", cause, claim.held.Load())
	}
}

// suspendedSession is a held session whose socket was suspended for lack of memory.
type suspendedSession struct {
	*Session
	l       *Loop[msg]
	h       *echo
	conn    net.Conn
	memory  *fixedClaim
	request []byte
}

// abortAtEnd closes a session as soon as its peer has ended its input.
type abortAtEnd struct{ *Session }

func (abortAtEnd) Idle() bool     { return false }
func (a abortAtEnd) PeerEnded()   { a.Abort(io.EOF) }
func (abortAtEnd) InputConsumed() {}

func newSuspendedSession(t *testing.T, blocked bool) *suspendedSession {
	f := &suspendedSession{h: newEcho(), memory: new(fixedClaim), request: frame(make([]byte, 2*smallInput))}
	opened := make(chan *Session, 1)
	f.h.onOpened = func(s *Session) error {
		s.Hold()
		if blocked {
			s.AllowHalfClose(abortAtEnd{s})
		}
		opened <- s
		return nil
	}
	f.l = startLoop(t, Config{InputMemory: f.memory.open, Blocked: func(*Session) bool { return blocked }}, f.h)
	f.conn = dial(t, f.l)
	send(t, f.conn, f.request)
	f.Session = wait(t, opened)
	testenv.Eventually(t, "the socket is suspended", func() (suspended bool) {
		onLoop(t, f.l, func() { suspended = f.suspended })
		return suspended
	})
	return f
}

func TestHeldSessionGivesWayToOthers(t *testing.T) {
	for _, blocked := range []bool{true, false} {
		f := newSuspendedSession(t, blocked)
		onLoop(t, f.l, func() {
			f.usedAt = f.l.now - int64(maxHeld)
			if err := f.stuck(0); err != nil {
				t.Errorf("closed although no session waits: %v", err)
			}
			f.memory.contended.Store(true)
			f.usedAt = f.l.now - int64(maxBlocked)
			if err := f.stuck(0); (err != nil) != blocked {
				t.Errorf("blocked: %v, closed with %v", blocked, err)
			}
			f.usedAt = f.l.now - int64(maxHeld)
			f.l.closeStuck()
		})
		testenv.Eventually(t, "the session is closed", func() bool { return len(f.h.closedWith()) == 1 })
		if cause := f.h.closedWith()[0]; !errors.Is(cause, ErrHeldInput) || f.memory.held.Load() != 0 {
			t.Errorf("closed with %v, holding %d bytes", cause, f.memory.held.Load())
		}
	}
}

func TestSuspendedSessionNoticesTheEndOfItsInput(t *testing.T) {
	f := newSuspendedSession(t, true)
	send(t, f.conn, f.request)
	f.conn.Close()
	testenv.Eventually(t, "the session is closed", func() bool { return len(f.h.closedWith()) == 1 })
	if cause := f.h.closedWith()[0]; !errors.Is(cause, io.EOF) {
		t.Errorf("closed with %v", cause)
	}
}

// A session's handler runs until the end of the turn in which the session is closed.
func TestClosingSessionHasDeparted(t *testing.T) {
	for name, end := range map[string]func(*Session, error){"close": (*Session).Close, "abort": (*Session).Abort} {
		f := newSuspendedSession(t, true)
		onLoop(t, f.l, func() {
			before := f.Departed()
			end(f.Session, io.EOF)
			f.l.retrySuspended()
			if before || !f.Departed() {
				t.Errorf("%s: departed is %t before and %t after", name, before, f.Departed())
			}
		})
	}
}

func TestSuspendedSessionDeliversTheInputOfAClientThatHasLeft(t *testing.T) {
	f := newSuspendedSession(t, false)
	send(t, f.conn, f.request)
	f.conn.Close()
	testenv.Eventually(t, "the end of the input has arrived", f.HungUp)
	var delivered atomic.Int64
	onLoop(t, f.l, func() {
		f.h.onData = func(_ *Session, in []byte) (int, int, error) {
			delivered.Add(int64(len(in)))
			return len(in), 0, nil
		}
		f.l.retrySuspended()
		f.Release()
	})
	testenv.Eventually(t, "the session is closed", func() bool { return len(f.h.closedWith()) == 1 })
	if got := delivered.Load(); got != int64(2*len(f.request)) {
		t.Errorf("%d of %d bytes were delivered", got, 2*len(f.request))
	}
}

// The test polls the sockets within one turn, so the library gets no chance to wait for them.
func TestOutputDoesNotResumeASuspendedSocket(t *testing.T) {
	const size = 16 << 20 // more than the system takes at once
	f := newSuspendedSession(t, false)
	send(t, f.conn, f.request[:100])
	testenv.Eventually(t, "input is waiting", func() bool {
		unread, err := unix.IoctlGetInt(f.fd, unix.SIOCINQ)
		return err == nil && unread > 0
	})
	onLoop(t, f.l, func() {
		f.SetOut(append(f.Out(), make([]byte, size)...))
		f.l.flush()
		if f.t.unsent() == 0 {
			t.Error("the output did not fill the socket")
		}
		go func() { _, _ = io.CopyN(io.Discard, f.conn, size) }()
		for sent := false; !sent; {
			sent = f.t.unsent() == 0
			n := max(f.l.poll(1), 0)
			for _, e := range f.l.events[:n] {
				if int(e.Fd) == f.fd && e.Events&unix.EPOLLIN != 0 {
					t.Errorf("the socket is polled for input with %d bytes unsent", f.t.unsent())
					return
				}
			}
			if f.l.take(n) {
				t.Error("the output is left to the library, which would resume the socket")
				return
			}
		}
	})
}

func TestStarvedClientNeedNotReadWhileTheQueueAdvances(t *testing.T) {
	f := newSuspendedSession(t, false)
	onLoop(t, f.l, func() {
		socket := f.t
		defer func() { f.t = socket }()
		f.t = unreadOutput{socket}
		f.noteProgress()
		f.progressAt -= int64(stuckAfter)
		f.memory.advances.Add(1)
		if err := f.stuck(int64(stuckAfter)); err != nil {
			t.Errorf("closed while the queue advances: %v", err)
		}
		f.progressAt -= int64(stuckAfter)
		if err := f.stuck(int64(stuckAfter)); !errors.Is(err, ErrSlowReader) {
			t.Errorf("while the queue stands still: %v", err)
		}
	})
}

// unreadOutput is a connection whose client reads nothing.
type unreadOutput struct{ transport }

func (unreadOutput) unsent() int { return 1 }

func TestEssentialSessionReservesOnlyItsBuffer(t *testing.T) {
	h, claim := newEcho(), new(fixedClaim)
	h.onOpened = func(s *Session) error { s.Essential(); return nil }
	send(t, dial(t, startLoop(t, Config{InputMemory: claim.open}, h)), frame(make([]byte, 4<<20))[:100])
	testenv.Eventually(t, "the input is counted", func() bool { return claim.held.Load() > 0 })
	if held := claim.held.Load(); held > 128<<10 {
		t.Errorf("100 bytes reserve %d", held)
	}
}
