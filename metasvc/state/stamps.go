package state

import "time"

// ClockMargin is how far apart two readings of the same moment may be. Leaders' clocks differ a
// little, and backup IDs run ahead to stay unique.
const ClockMargin = time.Minute

// InFuture reports whether a stored time must have come from a clock that was ahead of the present
// one. Both are Unix milliseconds.
func InFuture(stamp, now int64) bool { return stamp-now > ClockMargin.Milliseconds() }
