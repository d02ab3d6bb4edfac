package redis

import (
	"math"

	"pegasus/engine/redis/keystore"
)

// followsProxy reports whether the commands that the Apache Pegasus Redis proxy had parse numbers
// and word errors as it did. The proxy had no layouts, so a table with one follows Redis.
func (w *Work) followsProxy() bool { return w.layout() == keystore.Layout{} }

// proxyInt parses an integer for one of those commands.
func (w *Work) proxyInt(s []byte) (v int64, ok bool) {
	if w.followsProxy() {
		return looseInt(s)
	}
	return strictInt(s)
}

// failEither replies with the error of the proxy or that of Redis.
func (c *call) failEither(ofProxy, ofRedis string) {
	if c.followsProxy() {
		c.fail(ofProxy)
	} else {
		c.fail(ofRedis)
	}
}

// badCounter is the error of the proxy for a non-numeric value or an overflow: storage status 4.
const badCounter = "ERR internal error 4"

func incr(c *call)   { c.add(1) }
func decr(c *call)   { c.add(-1) }
func incrby(c *call) { c.addWord(1) }
func decrby(c *call) { c.addWord(-1) }

func (c *call) addWord(sign int64) {
	n, ok := c.proxyInt(c.words[2])
	switch {
	case !ok:
		c.failEither("ERR wrong type of argument 'increment 'for '"+string(c.words[0])+"'", notInteger)
	case n == math.MinInt64 && sign < 0:
		c.fail("ERR decrement would overflow")
	default:
		c.add(sign * n)
	}
}

// add changes a counter. The proxy used the native incr, for which an empty value is 0.
func (c *call) add(n int64) {
	s, ok := c.asString(c.words[1])
	if !ok {
		return
	}
	var base int64
	if s.Len() > keystore.MaxString {
		ok = false
	} else if s.Len() > 0 || s.Kind() == keystore.KindString && !c.followsProxy() {
		base, ok = c.proxyInt(s.Bytes())
	}
	switch {
	case !ok:
		c.failEither(badCounter, notInteger)
	case n > 0 && base > math.MaxInt64-n || n < 0 && base < math.MinInt64-n:
		c.failEither(badCounter, "ERR increment or decrement would overflow")
	default:
		s.SetValue(formatInt(base + n))
		c.Out.Int(base + n)
	}
}

func incrbyfloat(c *call) {
	s, ok := c.asString(c.words[1])
	switch {
	case !ok:
	case s.Len() > keystore.MaxString, s.Equals(nil) && !c.followsProxy():
		c.fail(notFloat)
	default:
		if text := c.addFloat(s.Bytes(), c.words[2], notFloat); text != nil {
			s.SetValue(text)
			c.Out.Bulk(text)
		}
	}
}
