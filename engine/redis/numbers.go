package redis

import (
	"bytes"
	"math/big"
	"strconv"

	"pegasus/netcore/resp"
)

// strictInt parses an integer as Redis does: no leading zero and no plus sign.
func strictInt(s []byte) (v int64, ok bool) {
	if len(s) == 0 || len(s) > 20 || len(s) > 1 && s[0] == '0' || s[0] == '+' || s[0] == '-' && (len(s) == 1 || s[1] == '0') {
		return 0, false
	}
	v, err := strconv.ParseInt(string(s), 10, 64)
	return v, err == nil
}

func formatInt(v int64) []byte { return strconv.AppendInt(nil, v, 10) }

// intAt parses word i as an integer, or replies with an error.
func (c *call) intAt(i int) (v int64, ok bool) {
	if v, ok = strictInt(c.words[i]); !ok {
		c.fail(notInteger)
	}
	return v, ok
}

// looseInt parses an integer as Pegasus does, for the commands that the Apache Pegasus Redis proxy
// had.
func looseInt(s []byte) (v int64, ok bool) { return resp.ParseInt(s) }

// span converts the ends of a range, where negative values count from the end, to indexes in a
// string or list of length n. from > to means an empty range.
func span(from, to, n int64) (int64, int64) {
	if from < 0 {
		from = max(from+n, 0)
	}
	if to < 0 {
		to += n
	}
	return from, min(to, n-1)
}

// pieceOf is like span for a string, where an end before the start of the string means the first
// byte. With strict, reversed negative ends give an empty range instead.
func pieceOf(from, to, n int64, strict bool) (int64, int64) {
	if strict && from < 0 && from > to {
		return 0, -1
	}
	if to < 0 {
		to = max(to+n, 0)
	}
	return span(from, to, n)
}

// addFloat adds two numbers in text form, with the precision of Redis. It returns nil after
// replying with an error.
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
	return f, err == nil && f.MantExp(nil) > minLongExponent
}

// minLongExponent is the binary exponent at which a long double underflows. Formatting a far
// smaller number would take minutes.
const minLongExponent = -16445
