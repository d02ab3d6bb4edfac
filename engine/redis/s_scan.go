package redis

import (
	"bytes"

	"pegasus/engine"
)

// skipAfter is how many further records of a key are stepped over before the scan seeks past the
// key.
const skipAfter = 32

// behind returns the raw key after the group of records that the current one belongs to.
func behind(hash, sort, name []byte, plain bool) []byte {
	switch {
	case !plain:
		return engine.AppendNext(nil, engine.AppendKey(engine.AppendKey(nil, hash, []byte(markTagged)), name, nil))
	case bytes.Compare(sort, []byte(markTagged)) < 0: // keys with this hash tag follow
		return engine.AppendKey(nil, hash, []byte(markTagged))
	}
	return engine.AppendNextHashKey(nil, hash)
}

// isOf reports whether a key exists and has a type; an empty type matches any.
func (c *call) isOf(name, want []byte) bool {
	hash := c.hash
	c.hash = c.hashKey(name)
	k := c.open(name)
	is := k.exists()
	c.hash = hash
	return is && (len(want) == 0 || string(want) == kindNames[k.kind])
}

const wipeAtOnce = 10_000
