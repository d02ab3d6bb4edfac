package redis

import (
	"math"
	"strings"

	"pegasus/engine/redis/keystore"
)

// expiryIn converts a time argument. past means that the time has passed. ok is false for a time
// that overflows.
func (w *Work) expiryIn(n int64, u unit) (e keystore.Expiry, past, ok bool) {
	factor := 1000 / u.perSecond
	if n > math.MaxInt64/factor || n < math.MinInt64/factor {
		return e, false, false
	}
	now, given := w.Now(), n*factor
	e.At = given
	if !u.absolute {
		if given > math.MaxInt64-now {
			return e, false, false
		}
		e.At += now
	}
	if e.At <= now {
		return keystore.Expiry{At: max(e.At, 1)}, true, true
	}
	e.Coarse = w.wholeSeconds || given%1000 == 0 && keystore.MayRound(e.At-now, u.perSecond == 1)
	return e, false, true
}

// reportExpiry converts an expiry that has not passed to a number in a unit. Seconds are rounded by
// adding bias milliseconds. A TTL never exceeds the one that was set, even if it was rounded up.
func (w *Work) reportExpiry(e keystore.Expiry, u unit, bias int64) int64 {
	n := e.At
	if !u.absolute {
		n -= w.Env.Present()
		if e.Coarse {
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

// lifetime holds the expiry options of a command.
type lifetime struct {
	given, keep bool
	expiry      keystore.Expiry
	past        bool
}

var lifetimes = map[string]unit{"EX": seconds, "PX": millis, "EXAT": sinceSecs, "PXAT": sinceMS}

// lifetimeAt parses an expiry option at word i. took is the number of words consumed, 0 if it is
// not such an option.
func (c *call) lifetimeAt(i int, l *lifetime) (took int, ok bool) {
	u, is := lifetimes[strings.ToUpper(string(c.words[i]))]
	if !is {
		return 0, true
	}
	if l.given || l.keep || i+1 == len(c.words) {
		c.fail(syntaxError)
		return 0, false
	}
	n, ok := c.proxyInt(c.words[i+1])
	if !ok {
		c.fail(notInteger)
		return 0, false
	}
	l.given = true
	if l.expiry, l.past, ok = c.expiryIn(n, u); !ok || n <= 0 {
		c.fail("ERR invalid expire time in '" + c.cmd.Name + "' command")
		return 0, false
	}
	return 2, true
}
