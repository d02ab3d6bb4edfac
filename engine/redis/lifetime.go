package redis

import "math"

// expiryIn converts a time argument. past means that the time has passed. ok is false for a time
// that overflows.
func (w *Work) expiryIn(n int64, u unit) (e expiry, past, ok bool) {
	if most := math.MaxInt64 / 1000 * u.perSecond; n > most || n < -most {
		return e, false, false
	}
	now, given := w.now(), n*(1000/u.perSecond)
	if e.at = given; !u.absolute {
		if given > math.MaxInt64-now {
			return e, false, false
		}
		e.at += now
	}
	if e.at <= now {
		return expiry{at: max(e.at, 1)}, true, true
	}
	e.coarse = w.wholeSeconds || given%1000 == 0 && (e.at-now > exactMillis || e.at-now > exactSeconds && u.perSecond == 1)
	return e, false, true
}

// reportExpiry converts an expiry that has not passed to a number in a unit. Seconds are rounded by
// adding bias milliseconds. A TTL never exceeds the one that was set, even if it was rounded up.
func (w *Work) reportExpiry(e expiry, u unit, bias int64) int64 {
	n := e.at
	if !u.absolute {
		if n -= w.now(); e.coarse {
			n -= n % 1000
		}
	}
	if u.perSecond == 1 {
		return n/1000 + (n%1000+bias)/1000
	}
	return n
}

// unit is the unit of a time argument.
type unit struct {
	perSecond int64
	absolute  bool // since 1970
}

var (
	seconds   = unit{1, false}
	millis    = unit{1000, false}
	sinceSecs = unit{1, true}
	sinceMS   = unit{1000, true}
)
