package loop

import (
	"bytes"
	"errors"
	"io"
	"sync/atomic"
	"testing"

	"pegasus/netcore/testenv"
)

// fixedClaim grants up to a limit. A test has one session that uses it.
type fixedClaim struct {
	limit, held atomic.Int64
	contended   atomic.Bool
}

func (c *fixedClaim) Resize(bytes int) bool {
	if int64(bytes) > c.limit.Load() {
		return false
	}
	c.Force(bytes)
	return true
}

func (c *fixedClaim) Force(bytes int)  { c.held.Store(int64(bytes)) }
func (c *fixedClaim) Contended() bool  { return c.contended.Load() }
func (c *fixedClaim) open() InputClaim { return c }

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
		if l.closeStuck(); s.Closing() {
			t.Error("closed although memory is plentiful")
		}
		claim.contended.Store(true)
		l.closeStuck()
	})
	expectClosed(t, conn)
	testenv.Eventually(t, "the session is closed", func() bool { return len(h.closedWith()) == 1 })
	if cause := h.closedWith()[0]; !errors.Is(cause, ErrSlowWriter) || claim.held.Load() != 0 {
		t.Errorf("closed with %v, holding %d bytes", cause, claim.held.Load())
	}
}
