package redis

import "pegasus/engine/redis/keystore"

func init() { register(hllCommands) }

var hllCommands = []Command{
	{Name: "pfadd", Arity: -2, Write: true, Keys: one, Group: "hyperloglog", run: pfadd, writeOnly: true},
	{Name: "pfcount", Arity: -2, Keys: Keys{First: 1, Last: -1, Step: 1}, Group: "hyperloglog", run: pfcount, Note: "does not store the count in the string"},
	{Name: "pfmerge", Arity: -2, Write: true, Keys: Keys{First: 1, Last: -1, Step: 1}, Group: "hyperloglog", run: pfmerge},
}

// costSketch is the cost of a pass over the registers of a HyperLogLog.
const costSketch = 25

// asHLL opens a key that must be a HyperLogLog or absent. If ok is false, an error was replied.
func (c *call) asHLL(name []byte) (k *keystore.Key, ok bool) {
	if k, ok = c.as(name, keystore.KindString); ok && k.Kind() != keystore.KindNone && (k.Str().Len() > keystore.MaxString || !isHLL(k.Bytes())) {
		c.fail("WRONGTYPE Key is not a valid HyperLogLog string value.")
		return nil, false
	}
	return k, ok
}

// mergeHLLs adds the named keys to h and returns the first. If ok is false, an error was replied.
func (c *call) mergeHLLs(h *sketch, names [][]byte) (first *keystore.Key, ok bool) {
	for _, name := range names {
		k, ok := c.asHLL(name)
		if !ok {
			return nil, false
		}
		if c.Charge(costSketch); k.Kind() != keystore.KindNone && !h.merge(k.Bytes()) {
			c.fail("INVALIDOBJ Corrupted HLL object detected")
			return nil, false
		}
		if first == nil {
			first = k
		}
	}
	return first, true
}

func pfadd(c *call) {
	var h sketch
	k, ok := c.mergeHLLs(&h, c.words[1:2])
	if !ok {
		return
	}
	changed := k.Kind() == keystore.KindNone
	for _, element := range c.words[2:] {
		changed = h.add(element) || changed
	}
	if changed {
		k.SetValue(h.encode())
	}
	c.Out.Yes(changed)
}

func pfcount(c *call) {
	if len(c.words) == 2 {
		k, ok := c.asHLL(c.words[1])
		if !ok {
			return
		}
		if k.Kind() != keystore.KindNone {
			if n, ok := cachedCount(k.Bytes()); ok {
				c.Out.Int(n)
				return
			}
		}
	}
	var h sketch
	if _, ok := c.mergeHLLs(&h, c.words[1:]); ok {
		c.Out.Int(h.count())
	}
}

func pfmerge(c *call) {
	var h sketch
	if k, ok := c.mergeHLLs(&h, c.words[1:]); ok {
		k.SetValue(h.encode())
		c.Out.Status("OK")
	}
}
