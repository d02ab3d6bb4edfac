package tracking

import "slices"

// Primaries report to a subscription independently, so a reply of one partition can overtake the
// invalidations of an earlier write to another. A barrier asks every primary to answer once its
// invalidations so far have arrived.

// barriers holds the callers of a subscription that wait for a barrier. Those that come while one
// is under way share the next.
type barriers struct {
	current, next []func()
	round         int // identifies the answers for current
	missing       int
	scheduled     bool
}

// Relies reports whether the cache may hold any key.
func (c *Client) Relies() bool {
	return slices.ContainsFunc(c.members, func(m *member) bool { return m.relies })
}

// AfterInvalidations calls done once the cache has had the invalidations of all writes that are
// acknowledged by now, or has been flushed. It requires Relies.
func (c *Client) AfterInvalidations(done func()) {
	left := 0
	for _, m := range c.members {
		if !m.relies {
			continue
		}
		left++
		m.of.barriers.next = append(m.of.barriers.next, func() {
			if m.exposed {
				m.flush()
			}
			if left--; left == 0 {
				done()
			}
		})
		m.of.scheduleBarrier()
	}
}

func (s *subscription) scheduleBarrier() {
	if b := &s.barriers; !b.scheduled && b.current == nil && b.next != nil {
		b.scheduled = true
		s.hub.Loop.After(0, s.beginBarrier)
	}
}

func (s *subscription) beginBarrier() {
	b := &s.barriers
	b.scheduled, b.current, b.next, b.missing = false, b.next, nil, 1
	round := b.round
	answered := func(*Response) {
		if b.round != round {
			return
		}
		if b.missing--; b.missing == 0 {
			s.endBarrier()
		}
	}
	for _, l := range s.links {
		if l != nil && s.confirmed != unconfirmed {
			b.missing++
			s.call(l, &Request{Operation: Update, Version: l.version, Barrier: true}, answered)
		}
	}
	answered(nil)
}

// endBarrier is also called when a session is lost, after the caches have been flushed.
func (s *subscription) endBarrier() {
	b := &s.barriers
	waiting := b.current
	b.current, b.round = nil, b.round+1
	for _, done := range waiting {
		done()
	}
	s.scheduleBarrier()
}
