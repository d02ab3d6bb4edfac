package loop

import (
	"pegasus/netcore/internal/bufpool"
	"pegasus/netcore/largebuf"
)

// A loop copies the large input or output of a session in steps, one in each turn.

// No pool keeps a large buffer.
const _ = uint(largebuf.Above - bufpool.MaxKept)

// moveInput replaces the input buffer by one of another capacity. New input is appended at once,
// but the handler gets none until the old input has been copied. The old buffer is not changed,
// because the handler may have kept large slices of it.
func (s *Session) moveInput(capacity int) {
	for s.moving.Advance() { // rare, because a step is longer than a read
	}
	old, rest := s.in, s.in[s.off:]
	s.in, s.off = s.loop.pool.Get(capacity), 0
	if !largebuf.Is(rest) {
		s.in = append(s.in, rest...)
		s.loop.pool.Put(old)
		return
	}
	s.in = s.in[:len(rest)]
	s.moving = largebuf.NewCopy(s.in, rest)
	s.stepSoon()
}

// backlog is the output of a session from its first attached slice on, in order.
type backlog struct {
	parts []outputPart
	bytes int
}

type outputPart struct {
	bytes    []byte
	attached bool
}

func (b *backlog) add(bytes []byte, attached bool) {
	if len(bytes) > 0 {
		b.parts, b.bytes = append(b.parts, outputPart{bytes, attached}), b.bytes+len(bytes)
	}
}

// Attach appends bytes to the output without copying them now. They must never change.
func (s *Session) Attach(b []byte) {
	s.backlog.add(s.Out(), false)
	s.backlog.add(b, true)
	s.SetOut(nil)
}

// flushBacklog writes a step of the attached output, and the other output that is not behind the
// rest. It does not wait for the socket: the transport frees its copy piece by piece, whereas an
// attached slice would stay in memory until a slow reader has its last byte.
func (c *core) flushBacklog(s *Session) {
	b := &s.backlog
	b.add(s.out, false)
	s.out = nil
	for room := largebuf.Step; len(b.parts) > 0 && room > 0 && s.t != nil && !s.abort; {
		p := &b.parts[0]
		n := min(len(p.bytes), writeBytes)
		if p.attached {
			n = min(n, room)
			room -= n
		}
		piece := p.bytes[:n]
		if p.bytes, b.bytes = p.bytes[n:], b.bytes-n; len(p.bytes) == 0 {
			*p, b.parts = outputPart{}, b.parts[1:]
		}
		c.stats.BytesOut += uint64(n)
		s.t.write(piece)
	}
	if len(b.parts) == 0 || s.t == nil || s.abort {
		*b = backlog{}
	} else {
		s.stepSoon()
	}
	c.checkOutput(s)
}

// flushed returns the unsent bytes of an open session, without those of this turn's Out.
func (s *Session) flushed() int { return s.t.unsent() + s.backlog.bytes }

// stepSoon schedules the next step for the next turn.
func (s *Session) stepSoon() {
	if !s.stepping {
		s.stepping = true
		_ = s.loop.DoMust(s.step) // it fails only while the loop aborts its sessions
	}
}

func (s *Session) step() {
	s.stepping = false
	if s.backlog.bytes > 0 && !s.dirty {
		s.markDirty()
	}
	switch {
	case !s.moving.Pending():
	case s.moving.Advance():
		s.stepSoon()
	default:
		s.loop.queueResume(s)
	}
}
