package loop

import (
	"errors"
	"slices"

	"golang.org/x/sys/unix"
)

// Stepper runs the turns of a paused loop on the caller's goroutine, so that a measurement can fix
// the order of all events. Only sockets are served: the loop's clock stands still, timers and the
// mailbox wait, and sessions are neither accepted nor closed.
type Stepper struct {
	c      *core
	resume chan struct{}
}

// Pause holds the loop until Resume. It must be called from another goroutine.
func (c *core) Pause() (*Stepper, error) {
	s, paused := &Stepper{c: c, resume: make(chan struct{})}, make(chan struct{})
	err := c.DoMust(func() {
		c.host.armBox() // posters need not wake the loop
		c.owner.Release()
		close(paused)
		<-s.resume
		c.owner.Acquire()
	})
	if err != nil {
		return nil, err
	}
	<-paused
	if c.pollFD < 0 {
		s.Resume()
		return nil, errors.New("loop: steps need the epoll instance of the event library")
	}
	return s, nil
}

// Ready reports whether a session has input or output for a turn.
func (s *Stepper) Ready() bool {
	c := s.c
	ready := c.events[:max(c.poll(0), 0)] // sockets are level-triggered, so Step finds them again
	return len(c.resumable)+len(c.dirty) > 0 ||
		slices.ContainsFunc(ready, func(e unix.EpollEvent) bool { return int(e.Fd) != c.bell })
}

// Step runs one turn, in which fn takes the place of the messages.
func (s *Stepper) Step(fn func()) {
	c := s.c
	c.lag.End(c.now)
	c.lag.Begin(c.now)
	c.take(c.poll(0))
	fn()
	c.resume()
	c.host.handlerTurn()
	c.flush()
}

// Resume lets the loop run by itself again.
func (s *Stepper) Resume() {
	s.c.clockAt, s.c.rung = 0, true // Ready may have taken their edges
	s.c.wakeQueued.Store(true)
	close(s.resume)
}
