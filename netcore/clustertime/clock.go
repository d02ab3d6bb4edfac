package clustertime

import (
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/netcore/proto"
)

// EnvShift names a file whose content, a duration such as "-1h", is added to the wall clock of this
// process. Tests use it to step the clock of one server.
const EnvShift = "PEGASUS_TEST_CLOCK_SHIFT"

// Clock is the cluster time of a running server. It is safe for concurrent use. A nil Clock, for
// tools and tests, reads the system clock and calls it confirmed.
type Clock struct {
	base      time.Time // the monotonic clock counts from here
	shiftFile string
	current   atomic.Pointer[Time] // at monotonic time 0

	mu       sync.Mutex
	keeper   Keeper
	watchers []func(Time)
}

// New returns a clock that follows the system clock, unconfirmed, until a meta leader gives a time.
func New() *Clock {
	c := &Clock{base: time.Now().Add(-time.Second), shiftFile: os.Getenv(EnvShift)}
	c.Update(func(Reading, *Keeper) {})
	return c
}

// Now returns the cluster time. It has no monotonic reading, so it does not suit durations.
func (c *Clock) Now() time.Time { return time.UnixMicro(c.Read().Micros) }

// Read returns the cluster time with its credibility.
func (c *Clock) Read() Time { return c.At(time.Now()) }

// At is Read for a moment that has just been read from the monotonic clock.
func (c *Clock) At(moment time.Time) Time {
	if c == nil {
		return Time{Micros: time.Now().UnixMicro(), Confirmed: true}
	}
	t := *c.current.Load()
	t.Micros += moment.Sub(c.base).Microseconds()
	return t
}

// Watch calls fn now and after each adjustment. Calls do not overlap, and fn must not call Update.
func (c *Clock) Watch(fn func(Time)) {
	if c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.watchers = append(c.watchers, fn)
	}
	fn(c.Read())
}

// Update calls fn with the present reading and the keeper, and publishes the keeper's time.
func (c *Clock) Update(fn func(now Reading, k *Keeper)) {
	shift := c.shift()
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.reading()
	now.Wall += shift.Microseconds()
	fn(now, &c.keeper)
	t := c.keeper.Time(now)
	t.Micros -= now.Mono
	if old := c.current.Swap(&t); old != nil && *old != t {
		for _, fn := range c.watchers {
			fn(c.Read())
		}
	}
}

// Report returns the keeper's report.
func (c *Clock) Report(echo int64) (r *proto.ClockReport) {
	c.Update(func(now Reading, k *Keeper) { r = k.Report(now, echo) })
	return r
}

// reading takes the better of two attempts. time.Now reads the wall clock first, so a thread that
// is descheduled in between sees too small an offset.
func (c *Clock) reading() Reading {
	read := func() Reading {
		t := time.Now()
		return Reading{Mono: t.Sub(c.base).Microseconds(), Wall: t.UnixMicro()}
	}
	first, second := read(), read()
	return Reading{Mono: second.Mono, Wall: second.Mono + max(first.offset(), second.offset())}
}

// shift returns the content of the file that EnvShift names; 0 if there is none.
func (c *Clock) shift() time.Duration {
	if c.shiftFile == "" {
		return 0
	}
	text, _ := os.ReadFile(c.shiftFile)
	d, _ := time.ParseDuration(strings.TrimSpace(string(text)))
	return d
}
