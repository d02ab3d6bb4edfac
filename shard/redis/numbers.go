package redis

import (
	"bytes"
	"math"
	"math/big"
	"strconv"

	"pegasus/engine"
	"pegasus/shard/resp"
	"pegasus/shard/rrdb"
)

// strictInt reads a number as Redis does: digits only, without a needless zero or plus.
func strictInt(s []byte) (v int64, ok bool) {
	if len(s) == 0 || len(s) > 20 || len(s) > 1 && s[0] == '0' || s[0] == '+' || s[0] == '-' && (len(s) == 1 || s[1] == '0') {
		return 0, false
	}
	v, err := strconv.ParseInt(string(s), 10, 64)
	return v, err == nil
}

func formatInt(v int64) []byte { return strconv.AppendInt(nil, v, 10) }

// intAt reads a number out of the words, or tells the client that it is none.
func (c *call) intAt(i int) (v int64, ok bool) {
	if v, ok = strictInt(c.words[i]); !ok {
		c.fail(notInteger)
	}
	return v, ok
}

// The original's proxy read numbers as the rest of Pegasus does, so its commands still do.
func looseInt(s []byte) (v int64, ok bool) { return rrdb.ParseInt(s) }

// A moment is an expiry that a client has asked for.

// unit is how a client counts time.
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

// moment turns a number into an expiry as it is stored: the next whole second, so that a lock never
// ends before its holder expects it to, and in the year 2152 at the latest. past: that was before
// now. ok is false for what is no time.
func (w *Work) moment(n int64, u unit) (expire uint32, past, ok bool) {
	if most := math.MaxInt64 / 1000 * u.perSecond; n > most || n < -most {
		return 0, false, false
	}
	now := 1000*(int64(w.Env.NowEpoch)+engine.EpochOffset) + int64(w.Env.NowMillis)
	at := n * (1000 / u.perSecond)
	if !u.absolute {
		if at > math.MaxInt64-now { // no number of milliseconds since 1970
			return 0, false, false
		}
		at += now
	}
	s := at/1000 - engine.EpochOffset
	if at%1000 > 0 {
		s++
	}
	return uint32(min(max(s, 0), math.MaxUint32-1)), at <= now, true
}

// left is how many whole seconds a record has to live; -1: for ever.
func (w *Work) left(expire uint32) int64 {
	if expire == 0 {
		return -1
	}
	return int64(expire) - int64(w.Env.NowEpoch) - min(int64(w.Env.NowMillis), 1)
}

// span turns the ends of a range, of which negative ones count from the end, into places in a
// string or list of n. from > to: there is nothing between them.
func span(from, to, n int64) (int64, int64) {
	if from < 0 {
		from = max(from+n, 0)
	}
	if to < 0 {
		to += n
	}
	return from, min(to, n-1)
}

// pieceOf is span for a string, where an end before the beginning means the first byte. strict:
// unless the ends are turned round.
func pieceOf(from, to, n int64, strict bool) (int64, int64) {
	if strict && from < 0 && from > to {
		return 0, -1
	}
	if to < 0 {
		to = max(to+n, 0)
	}
	return span(from, to, n)
}

// addFloat adds to a number in text, with the digits that Redis has; nil: the client was told why
// that is impossible.
func (c *call) addFloat(old, n []byte, bad string) []byte {
	sum, ok := longFloat(n)
	if !ok {
		c.fail(notFloat)
		return nil
	}
	if len(old) > 0 {
		base, ok := longFloat(old)
		if !ok {
			c.fail(bad)
			return nil
		}
		if base.IsInf() && sum.IsInf() && base.Signbit() != sum.Signbit() {
			base = sum
		}
		sum.Add(sum, base)
	}
	if sum.IsInf() {
		c.fail("ERR increment would produce NaN or Infinity")
		return nil
	}
	text := sum.Append(nil, 'f', 17)
	text = bytes.TrimSuffix(bytes.TrimRight(text, "0"), []byte("."))
	if string(text) == "-0" {
		return text[1:]
	}
	return text
}

// longFloat reads a number with the precision of a long double.
func longFloat(s []byte) (*big.Float, bool) {
	if _, ok := resp.ParseFloat(s); !ok {
		return nil, false
	}
	f, _, err := big.ParseFloat(string(s), 10, 64, big.ToNearestEven)
	return f, err == nil
}
