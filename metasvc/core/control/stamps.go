package control

import (
	"time"

	"pegasus/metasvc/state"
)

// InFuture reports whether a stamp in Unix milliseconds is from a clock that was ahead.
func (n Now) InFuture(stamp int64) bool { return state.InFuture(stamp, n.UnixMilli()) }

// Settled reports whether the time is confirmed and has been continuous for settle.
func (n Now) Settled(settle time.Duration) bool { return n.MayDelete(0, settle) }

// Deletable is MayDelete for a stamp in Unix milliseconds. A stamp in the future is never from the
// present timeline.
func (n Now) Deletable(stamp int64, settle time.Duration) bool {
	return n.Settled(settle) || !n.InFuture(stamp) && n.MayDelete(stamp*1000, settle)
}
