package receipt

import (
	"cmp"
	"time"
)

// The defaults of a Budget.
const (
	DefaultLimit  = 32 << 20
	DefaultMaxAge = 5 * time.Minute
)

// Budget bounds the memory and the age of the receipts in several tables. It drops the clients that
// have not written for the longest time. The zero value is ready and has the default limits.
type Budget struct {
	Limit  int // bytes; a client may use half of them
	MaxAge time.Duration

	now            int64
	oldest, newest *client
	ranks          uint64
	stats          Stats
}

// Stats describe a Budget.
type Stats struct {
	Bytes, Clients int
	// Evictions counts how often receipts or replies were dropped for lack of memory.
	Evictions uint64
}

// Stats returns the present figures.
func (b *Budget) Stats() Stats { return b.stats }

// maxSwept bounds the time of a sweep: all clients of a snapshot reach the age limit together.
const maxSwept = 4096

// Sweep advances the budget's monotonic clock, in nanoseconds, and drops up to maxSwept clients
// that have reached the age limit. Once a second is often enough.
func (b *Budget) Sweep(now int64) {
	if b.now == 0 { // the clients that were restored before the first call have no age yet
		for c := b.oldest; c != nil; c = c.next {
			c.touched = now
		}
	}
	b.now = now
	for n := 0; n < maxSwept && b.oldest != nil && now-b.oldest.touched > int64(cmp.Or(b.MaxAge, DefaultMaxAge)); n++ {
		b.oldest.table.drop(b.oldest)
	}
}

func (b *Budget) add(c *client) {
	b.stats.Clients++
	b.link(c)
}

func (b *Budget) remove(c *client) {
	b.stats.Clients--
	b.stats.Bytes -= c.counted
	b.unlink(c)
}

// touch moves a client to the end of the list, at most once between two sweeps.
func (b *Budget) touch(c *client) {
	if c.touched != b.now {
		b.unlink(c)
		b.link(c)
	}
}

func (b *Budget) link(c *client) {
	b.ranks++
	c.prev, c.next, c.touched, c.rank = b.newest, nil, b.now, b.ranks
	if b.newest == nil {
		b.oldest = c
	} else {
		b.newest.next = c
	}
	b.newest = c
}

func (b *Budget) unlink(c *client) {
	if c.prev == nil {
		b.oldest = c.next
	} else {
		c.prev.next = c.next
	}
	if c.next == nil {
		b.newest = c.prev
	} else {
		c.next.prev = c.prev
	}
}

func (b *Budget) recount(c *client) {
	n := c.bytes()
	b.stats.Bytes += n - c.counted
	c.counted = n
}

// enforce counts a client that has changed, and restores the limits. The client may be dropped.
func (b *Budget) enforce(changed *client) {
	if changed.bytes() != changed.counted { // rare, because a client reuses its list
		b.shrink(changed)
	}
}

func (b *Budget) shrink(changed *client) {
	limit := cmp.Or(b.Limit, DefaultLimit)
	for changed.bytes() > limit/2 && cap(changed.records) > 0 {
		b.stats.Evictions++
		changed.dropOldest()
	}
	b.recount(changed)
	for b.stats.Bytes > limit {
		b.stats.Evictions++
		c := b.oldest
		if c.large == 0 {
			c.table.drop(c)
			continue
		}
		// Losing replies affects only their own writes, whereas the horizon affects all clients.
		c.omitLarge()
		b.recount(c)
		b.unlink(c)
		b.link(c)
	}
}
