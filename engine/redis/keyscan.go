package redis

import (
	"strconv"

	"pegasus/engine/redis/keystore"
)

// Wipe is the internal command that deletes a batch of a partition's records. It replies with their
// number; 0 means that the partition is empty.
const Wipe = "wipe"

func keyscan(c *call) {
	count, _ := strconv.Atoi(string(c.words[2]))
	pattern, want := c.words[3], c.words[4]
	found, next := c.ScanKeys(c.words[1], count, func(name []byte) bool {
		if len(pattern) > 0 && !c.match(pattern, name) {
			return false
		}
		kind := c.KindOf(name)
		return kind != keystore.KindNone && (len(want) == 0 || string(want) == kind.String())
	})
	c.Out.Array(1 + len(found))
	keyCursors.Put(next)
	c.Out.Bulk(next)
	for _, name := range found {
		c.Out.Bulk(name)
	}
}

func wipe(c *call) { c.Out.Int(int64(c.Tx.Wipe())) }
