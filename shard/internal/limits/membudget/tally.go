package membudget

// Tally counts the many small replies of one event loop without a lock. The budget learns of its
// changes in steps of Free. The zero Tally only counts.
type Tally struct {
	publish          func(change int64)
	value, published int
}

// HeldTally returns a tally of reply memory that is in use.
func (m *replyShare) HeldTally() Tally {
	return Tally{publish: func(change int64) {
		m.mu.Lock()
		m.addToTotal(change)
		m.serve()
	}}
}

// QueuedTally is HeldTally for replies that cannot be sent before earlier ones are made.
func (m *replyShare) QueuedTally() Tally {
	return Tally{publish: func(change int64) {
		m.mu.Lock()
		m.queued += change
		m.addToTotal(change)
		m.serve()
	}}
}

// ExpectedTally returns a tally of the expected size of the replies to requests in flight.
func (m *replyShare) ExpectedTally() Tally {
	return Tally{publish: func(change int64) { m.expected.Add(change) }}
}

// Value returns the bytes counted.
func (t *Tally) Value() int { return t.value }

// Add counts more bytes, or fewer.
func (t *Tally) Add(bytes int) {
	t.value += bytes
	change := t.value - t.published
	if (change >= Free || change <= -Free || t.value == 0 && change != 0) && t.publish != nil {
		t.published = t.value
		t.publish(int64(change))
	}
}
