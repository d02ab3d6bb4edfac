package redis

import (
	"math"

	"pegasus/engine/redis/keystore"
)

func init() {
	register([]Command{{Name: keystore.KeyCount, Arity: 2, run: keycount}, {Name: keystore.KeyEstimate, Arity: 2, run: keyestimate}})
}

func keycount(c *call) {
	n := c.CountKeys(c.words[1])
	c.replyCount(n.Next, n.Keys)
}

func keyestimate(c *call) {
	partitions, ok := c.intAt(1)
	if !ok {
		return
	}
	var cursor []byte
	keys, more := c.EstimateKeys(int(min(max(partitions, 1), math.MaxUint16)))
	if more {
		cursor = []byte("more")
	}
	c.replyCount(cursor, keys)
}

func (c *call) replyCount(next []byte, keys int64) {
	c.Out.Array(2)
	c.Out.Bulk(next)
	c.Out.Int(keys)
}
