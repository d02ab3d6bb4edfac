// Package boottime reads a clock that keeps running while the machine is suspended. Package time
// has none: its monotonic clock is CLOCK_MONOTONIC, which stops during a suspend, and the wall
// clock jumps when it is set. Leases need this clock, because other machines count the same
// interval.
//
// Timers stop during a suspend and afterwards fire late by its duration. So expiry must be detected
// by reading the clock, never by waiting for a timer.
//
// # Virtual machines
//
// A guest does not notice being paused or live-migrated. The effect on its clocks depends on the
// hypervisor: with the clock source tsc all clocks keep running, including this one; with kvm-clock
// QEMU stops all of them. Steal time always counts. A guest that is restored from a snapshot
// continues at the time of the snapshot.
//
// So a server whose machine is paused, migrated or restored with a stopped clock may trust an
// expired lease for up to one lease period. Migrations of less than half a second are harmless;
// before anything longer, stop the process or drain the server.
package boottime

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// Nanos is the time since the machine was started, in nanoseconds. It never goes back.
func Nanos() int64 { return machine.nanos() }

// clock caches the offset of CLOCK_BOOTTIME. Reading that clock takes a system call, 1 to 3 us on a
// virtual machine where time.Now takes 0.2, and servers read the time in every turn. It differs
// from the monotonic clock only by the time spent suspended, and a suspend shifts the wall clock
// against the monotonic clock by the same amount; only setting the wall clock does so too. So the
// system call is made only when these two clocks have shifted against each other.
type clock struct {
	read func() (wall, mono int64)
	boot func() int64
	seen atomic.Pointer[gaps]
}

// gaps holds the offsets of the wall clock and of CLOCK_BOOTTIME from the monotonic clock. It is
// immutable.
type gaps struct{ wall, boot int64 }

// slack is the apparent shift that reading the clocks one after the other may cause. A shorter
// suspend goes unnoticed.
const slack = int64(time.Millisecond)

var (
	start   = time.Now()
	machine = clock{
		read: func() (wall, mono int64) {
			now := time.Now()
			return now.UnixNano(), int64(now.Sub(start))
		},
		boot: func() int64 {
			var t unix.Timespec
			if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
				panic("CLOCK_BOOTTIME: " + err.Error()) // Linux has it since 2.6.39
			}
			return t.Nano()
		},
	}
)

func (c *clock) nanos() int64 {
	wall, mono := c.read()
	if g := c.seen.Load(); g != nil && wall-mono-g.wall < slack && g.wall-wall+mono < slack {
		return mono + g.boot
	}
	return c.look()
}

// look reads CLOCK_BOOTTIME, and updates the offset if the machine was suspended.
func (c *clock) look() int64 {
	for {
		old := c.seen.Load()
		wall, mono := c.read()
		g := &gaps{wall: wall - mono, boot: c.boot() - mono}
		if _, after := c.read(); after-mono > slack/2 {
			continue // this thread was descheduled, which must not count as a suspend
		}
		if old != nil && g.boot < old.boot+slack {
			g.boot = old.boot // the wall clock was set
		}
		if c.seen.CompareAndSwap(old, g) {
			return mono + g.boot
		}
	}
}
