package loop

import (
	"time"

	"pegasus/netcore/loop/lag"
	"pegasus/netcore/tlsconn"
)

// Stats counts since Start. Only the loop writes them, with plain additions; a copy is published once a second.
type Stats struct {
	Turns      uint64 // turns in which anything happened
	Inlined    uint64 // turns ended without asking the library for a task
	Waits      uint64 // looks for ready sockets, with waiting or without; the library's own are not known
	Messages   uint64 // mailbox messages delivered
	BytesIn    uint64
	BytesOut   uint64
	BusyNanos  uint64        // time within turns; its growth per second is the load of the loop
	Longest    time.Duration // turn of the last minute or two, with the delay of its start
	BatchNanos uint64        // time in which the loop's thread was of SCHED_BATCH, see policy.go
	Sessions   int           // open now
	Plain      int           // of these, accepted and without TLS
	TLS        bool          // is known here; it never changes
	Opened     uint64
	Closed     uint64

	// Sessions that the loop closed on its own, by reason.
	Refused      uint64 // ErrTooMany, no descriptors for it, or arrived while stopping
	SlowReader   uint64
	InboundLimit uint64
	Idle         uint64

	Secured   uint64 // TLS handshakes that succeeded
	Unsecured uint64 // and that failed
	NoTLS     uint64 // sessions closed because they came without

	PoolHits   uint64
	PoolMisses uint64
}

const publishInterval = time.Second

// Snapshot returns the counters as published last, at most about a second old. Safe from any goroutine.
func (c *core) Snapshot() Stats { return *c.published.Load() }

// Lag returns the meter of the loop's stalls. Any goroutine may call it.
func (c *core) Lag() *lag.Meter { return c.lag }

func (c *core) publish() {
	s := c.stats
	s.Longest = c.longest.value()
	s.Sessions, s.Plain = c.table.count, c.accepted-c.secured
	s.Refused = c.refused.Load()
	s.PoolHits, s.PoolMisses, _ = c.pool.Stats()
	c.published.Store(&s)
}

// longestPeriod is how long the longest turn is remembered at least.
const longestPeriod = time.Minute

// longest is the longest turn of this period and of the one before, in nanoseconds.
type longest struct{ now, before, since int64 }

func (l *longest) took(d int64) { l.now = max(l.now, d) }

func (l *longest) pass(now int64) {
	if now-l.since >= int64(longestPeriod) {
		*l = longest{before: l.now, since: now}
	}
}

func (l *longest) value() time.Duration { return time.Duration(max(l.now, l.before)) }

func (c *core) publishTick() {
	if c.cfg.InputMemory != nil {
		c.closeStuck()
	}
	c.longest.pass(c.now)
	c.publish()
	c.AtMultiple(publishInterval, c.publishTick)
}

// countClose books a close under its reason.
func (c *core) countClose(cause error) {
	c.stats.Closed++
	switch cause {
	case ErrSlowReader:
		c.stats.SlowReader++
	case ErrInboundLimit, ErrSlowWriter, ErrHeldInput:
		c.stats.InboundLimit++
	case ErrIdle:
		c.stats.Idle++
	case tlsconn.ErrPlain:
		c.stats.NoTLS++
	}
}

// idleTick closes sessions that were silent for IdleTimeout.
func (c *core) idleTick() {
	limit := c.now - int64(c.cfg.IdleTimeout)
	c.table.each(func(s *Session) {
		if s.lastActive <= limit {
			s.Abort(ErrIdle)
		}
	})
	c.After(max(c.cfg.IdleTimeout/4, time.Millisecond), c.idleTick)
}
