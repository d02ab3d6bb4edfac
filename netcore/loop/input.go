package loop

import (
	"time"

	"golang.org/x/sys/unix"

	"pegasus/netcore/internal/bufpool"
)

// With Config.InputMemory, a session reserves the memory for its unparsed input before it reads
// more. While it gets none, or is far ahead of its handler, its socket is not read, so TCP slows
// the client down. A request that arrives in one piece needs no reservation.
//
// The event library cannot stop reading a socket, so the loop changes the socket's events in the
// library's epoll instance. The library restores them whenever its output buffer fills or empties;
// the socket is then suspended again. With Config.LibraryWaits nothing is suspended.

// InputClaim is the memory that one session has reserved for its input.
type InputClaim interface {
	// Resize changes the reservation, and reports whether the memory was available. To prevent a
	// deadlock, at least one of the claims that ask must succeed.
	Resize(bytes int) bool
	// Force changes it even beyond the limit.
	Force(bytes int)
	// Contended reports whether any claim is waiting for memory.
	Contended() bool
	// Advance records that the session makes progress.
	Advance()
	// Advances counts those calls for the claims that were let through to prevent a deadlock.
	Advances() uint64
}

const (
	// smallInput is the buffer size that a session always gets.
	smallInput = 8 << 10
	// readAhead is how much is buffered for a handler that takes no input.
	readAhead = 1 << 20
	// retryInput is how often suspended sessions are checked.
	retryInput = 5 * time.Millisecond
	// A session is stuck if it has neither received progressBytes, nor consumed input, nor sent
	// output for stuckAfter.
	progressBytes = 64 << 10
	stuckAfter    = 3 * time.Second
	// While others wait for memory, a handler may leave a session's input unconsumed for maxHeld,
	// or for maxBlocked if the session is blocked; see Config.Blocked.
	maxHeld    = time.Minute
	maxBlocked = 10 * time.Second
)

// Stalled is the delay of a timer beyond which its loop counts as having stood still. Clients can
// make no progress meanwhile, so that time does not make them slow readers or writers.
const Stalled = 500 * time.Millisecond

// intake is a session's state of input flow control.
type intake struct {
	fd        int
	claim     InputClaim // nil until input is first buffered
	reserved  int
	essential bool // never suspended
	starved   bool // the last reservation failed
	suspended bool
	polled    bool // listed in inputs.suspended

	progressAt            int64
	markInput, markOutput int    // buffered and unsent bytes at progressAt
	usedAt                int64  // when the handler last accepted input, or the client last read output
	advances              uint64 // of the claim, at the last check
}

// inputs is a loop's state of input flow control.
type inputs struct {
	suspended []*Session
	scarce    bool  // a session of this loop waits for memory
	checkedAt int64 // by closeStuck
}

// Essential exempts a session from waiting for input memory. Dialled sessions always are exempt.
func (s *Session) Essential() { s.essential = true }

// grownInput returns the capacity to which a full input buffer grows. The sink of a dialled session
// may ask for a frame in small steps, so its need does not predict the frame's size.
func (s *Session) grownInput() int {
	n := s.buffered()
	if n < bufpool.MaxKept || s.need <= n || s.Dialled {
		return 2 * n
	}
	return min(2*n, max(s.need+s.loop.cfg.ReadBufferCap, n+n/4))
}

// inputWanted returns the memory that the input needs for the next read, and at least for the
// frame that has begun.
func (s *Session) inputWanted() int {
	if s.in == nil {
		return 0
	}
	want := max(cap(s.in), s.need)
	if full := cap(s.in)-s.buffered() < s.loop.cfg.ReadBufferCap; full && (s.stalled() || s.need > cap(s.in)) {
		want = max(want, s.grownInput())
	}
	return want
}

// tooFarAhead reports whether the handler should catch up before more is read. A client with
// unsent output gets nearly all of MaxInbound, because it may not read until it has written its
// whole pipeline.
func (s *Session) tooFarAhead() bool {
	if !s.stalled() || s.buffered() < max(s.need, readAhead/2) {
		return false
	}
	limit := s.loop.cfg.MaxInbound - s.loop.cfg.MaxInbound/8
	if s.flushed() == 0 {
		limit = min(limit, readAhead)
	}
	if s.suspended {
		limit -= readAhead / 2
	}
	return s.buffered() > limit
}

// regulate adapts a session's reservation to its buffer, and suspends or resumes its socket. read
// says that the socket was just read.
func (c *core) regulate(s *Session, read bool) {
	if s.in == nil && s.reserved == 0 && !s.suspended || c.cfg.InputMemory == nil || s.t == nil {
		return
	}
	if s.claim == nil {
		s.claim = c.cfg.InputMemory(s)
	}
	if s.reserved <= smallInput || !s.held {
		s.usedAt = c.now
	}
	if s.reserved == 0 || s.buffered() >= s.markInput+progressBytes {
		s.noteProgress()
	}
	exempt := s.essential || s.Dialled || s.half.detached
	want := cap(s.in) // a length that an exempt session only declares must not displace others
	if !exempt {
		want = s.inputWanted()
	}
	switch {
	case want == s.reserved && !s.starved:
	case exempt || want <= smallInput:
		s.claim.Force(want)
		s.reserved, s.starved = want, false
	case s.claim.Resize(want):
		s.reserved, s.starved = want, false
	default:
		if s.reserved < cap(s.in) { // count the bytes that were read before the refusal
			s.reserved = cap(s.in)
			s.claim.Force(s.reserved)
		}
		s.starved, c.inputs.scarce = true, true
	}
	if suspend := s.starved || !exempt && s.tooFarAhead(); suspend != s.suspended || suspend && read {
		c.suspend(s, suspend)
	}
}

func (s *Session) noteProgress() {
	s.progressAt, s.markInput, s.markOutput = s.loop.now, s.buffered(), s.flushed()
	if s.claim != nil {
		s.claim.Advance()
	}
}

// blocked reports whether a session is held until an event that may never come.
func (s *Session) blocked() bool {
	return s.held && s.loop.cfg.Blocked != nil && s.loop.cfg.Blocked(s)
}

// HungUp reports whether the peer has ended its input, even if some of it is unread.
func (s *Session) HungUp() bool {
	if s.half.stage != inputOpen {
		return true
	}
	if t, simulated := s.t.(*simulatedTransport); simulated {
		return t.socket.InputEnd() != nil
	}
	fds := [1]unix.PollFd{{Fd: int32(s.fd), Events: unix.POLLRDHUP}}
	n, err := unix.Poll(fds[:], 0)
	return err == nil && n > 0
}

// Departed reports whether the session is closing or unreachable, or is blocked and its peer has
// ended its input behind unread bytes. Its handler may still run before it is notified.
func (s *Session) Departed() bool {
	return s.closing || s.unreachable() || s.suspended && s.blocked() && s.HungUp()
}

// takeSuspended handles an event of a suspended socket. The library would restore the socket's
// events after sending its output, and then read it.
func (c *core) takeSuspended(s *Session, events uint32) {
	if socket, ok := s.socket(); ok && events&unix.EPOLLOUT != 0 {
		_ = socket.conn.Flush() // a failure has closed the connection
	}
	if s.t != nil {
		c.suspend(s, true)
	}
}

// suspend stops or resumes the reading of a socket.
func (c *core) suspend(s *Session, on bool) {
	s.suspended = on
	event := unix.EpollEvent{Fd: int32(s.fd)}
	if !on {
		event.Events = unix.EPOLLIN | unix.EPOLLPRI
		s.noteProgress()
	}
	if s.t.unsent() > 0 {
		event.Events |= unix.EPOLLOUT
	}
	if c.pollFD >= 0 {
		if err := unix.EpollCtl(c.pollFD, unix.EPOLL_CTL_MOD, s.fd, &event); err != nil {
			s.Abort(err)
		}
	} else if t, simulated := s.t.(*simulatedTransport); simulated && !on {
		t.notify()
	}
	if on && !s.polled {
		s.polled = true
		if c.inputs.suspended = append(c.inputs.suspended, s); len(c.inputs.suspended) == 1 {
			c.After(retryInput, c.retrySuspended)
		}
	}
}

// retrySuspended lets the suspended sessions ask for memory again, the oldest first. It also looks
// for the end of their input, which they cannot find by reading.
func (c *core) retrySuspended() {
	in := &c.inputs
	keep := in.suspended[:0]
	in.scarce = false
	for _, s := range in.suspended {
		if s.suspended && !s.closing && s.half.handler != nil && s.half.stage == inputOpen && s.HungUp() {
			c.endInput(s, inputEnded)
		}
		c.regulate(s, false)
		if s.polled = s.suspended && s.t != nil; s.polled {
			keep = append(keep, s)
		}
	}
	clear(in.suspended[len(keep):])
	in.suspended = keep
	if len(keep) > 0 {
		c.After(retryInput, c.retrySuspended)
	}
}

// readBuffer returns the buffer for reading a socket. While memory is scarce, a session without a
// reservation reads little more than a header.
func (c *core) readBuffer(s *Session) []byte {
	if c.inputs.scarce && s.reserved <= smallInput && !s.essential && !s.Dialled {
		return c.buf[:min(len(c.buf), smallInput/2)]
	}
	return c.buf
}

// shrinkInput replaces a large buffer that is mostly consumed.
func (s *Session) shrinkInput() {
	keep := 2 * readAhead
	if s.loop.inputs.scarce {
		keep = smallInput
	}
	if cap(s.in) > keep && max(s.buffered(), s.need) < cap(s.in)/4 {
		s.moveInput(s.buffered() + s.buffered()/4)
	}
}

// closeStuck closes the sessions that make no progress, if others wait for their memory or if their
// clients neither read nor can write.
func (c *core) closeStuck() {
	elapsed := c.now - c.inputs.checkedAt
	late := elapsed - int64(publishInterval)
	stalled := c.inputs.checkedAt != 0 && late > int64(Stalled)
	c.inputs.checkedAt = c.now
	c.table.each(func(s *Session) {
		if s.reserved <= smallInput || s.essential || s.Dialled || s.t == nil {
			return
		}
		if stalled {
			s.progressAt = min(s.progressAt+late, c.now)
		}
		if cause := s.stuck(elapsed); cause != nil {
			s.Abort(cause)
		}
	})
}

// stuck returns the reason to close a session, or nil. elapsed is the time since the last check.
func (s *Session) stuck(elapsed int64) error {
	now, unsent, advances := s.loop.now, s.flushed(), s.claim.Advances()
	if s.starved && advances != s.advances { // its turn will come, so the clock stands still
		s.progressAt = min(s.progressAt+elapsed, now)
	}
	s.advances = advances
	switch {
	case unsent != s.markOutput: // the client reads
		s.usedAt = now
		s.noteProgress()
	case unsent == 0 && s.held && s.claim.Contended() && now-s.usedAt >= int64(s.holdLimit()):
		return ErrHeldInput
	case unsent == 0 && s.blocked():
		s.progressAt = now // the client is not late, but no memory is about to be released
	case unsent == 0 && (s.stalled() || s.suspended): // the server is the cause of the delay
		s.noteProgress()
	case now-s.progressAt < int64(stuckAfter):
	case unsent > 0 && (s.suspended || s.claim.Contended()):
		return ErrSlowReader
	case s.claim.Contended():
		return ErrSlowWriter
	}
	return nil
}

func (s *Session) holdLimit() time.Duration {
	if s.blocked() {
		return maxBlocked
	}
	return maxHeld
}
