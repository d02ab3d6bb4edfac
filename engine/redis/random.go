package redis

import (
	"bytes"

	"pegasus/engine/redis/keystore"
)

// random replies with one random element, or as many as the third word says. A negative count
// allows repeats. option names the argument with which the client also gets each element's value,
// which writeValue writes.
func (c *call) random(k *keystore.Key, option string, writeValue func(*pair)) {
	if len(c.words) == 2 {
		if some := k.Sample(1, false); len(some) == 0 {
			c.Out.Null()
		} else {
			c.Out.Bulk(some[0])
		}
		return
	}
	n, ok := c.intAt(2)
	with := len(c.words) == 4
	switch {
	case !ok:
		return
	case with && (writeValue == nil || !bytes.EqualFold(c.words[3], []byte(option))) || len(c.words) > 4:
		c.fail(syntaxError)
		return
	case n < -MaxRandom:
		c.fail("ERR value is out of range")
		return
	}
	some := k.Sample(max(n, -n), n < 0)
	if with && !c.Out.V3 {
		c.Out.Array(2 * len(some))
	} else {
		c.Out.Array(len(some))
	}
	for _, name := range some {
		if with && c.Out.V3 {
			c.Out.Array(2)
		}
		c.Out.Bulk(name)
		if with {
			v, _ := k.Field(name)
			writeValue(&pair{name, v.User})
		}
	}
}

// MaxRandom is the maximum count of a random selection that allows repeats.
const MaxRandom = 1 << 16

// Repeat makes the next evaluation take the same random choices as a Blocked one. Otherwise
// elements that are cheap to reach would be drawn too often.
func (w *Work) Repeat(blocked *Work) { w.UseSeed(blocked.Seed()) }
