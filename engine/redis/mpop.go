package redis

import (
	"strings"

	"pegasus/engine/redis/keystore"
)

// manyPop parses the arguments of LMPOP and ZMPOP: the key count, the keys, one of two sides, and
// COUNT.
func (c *call) manyPop(one, other string) (names [][]byte, first bool, count int64, ok bool) {
	n, _ := strictInt(c.words[1]) // EachKey has read it
	names, rest := c.words[2:2+n], c.words[2+n:]
	count = 1
	side := ""
	if len(rest) > 0 {
		side = strings.ToUpper(string(rest[0]))
	}
	if side != one && side != other || len(rest) != 1 && (len(rest) != 3 || !strings.EqualFold(string(rest[1]), "COUNT")) {
		c.fail(syntaxError)
		return nil, false, 0, false
	}
	if len(rest) == 3 {
		if count, ok = strictInt(rest[2]); !ok || count <= 0 {
			c.fail("ERR count should be greater than 0")
			return nil, false, 0, false
		}
	}
	return names, side == one, count, true
}

func lmpop(c *call) {
	names, left, count, ok := c.manyPop("LEFT", "RIGHT")
	if !ok {
		return
	}
	for _, name := range names {
		k, ok := c.asList(name)
		if !ok {
			return
		}
		if k.Kind() == keystore.KindNone {
			continue
		}
		c.Out.Array(2)
		c.Out.Bulk(name)
		c.popAll(k, count, left)
		return
	}
	c.Out.NullArray()
}

func zmpop(c *call) {
	names, low, count, ok := c.manyPop("MIN", "MAX")
	if !ok {
		return
	}
	for _, name := range names {
		k, ok := c.asSorted(name)
		if !ok {
			return
		}
		if k.Kind() == keystore.KindNone {
			continue
		}
		all := k.Pop(count, !low)
		c.Out.Array(2)
		c.Out.Bulk(name)
		c.Out.Array(len(all))
		for _, m := range all {
			c.Out.Array(2)
			c.Out.Bulk(m.Name)
			c.Out.Double(m.Score)
		}
		return
	}
	c.Out.NullArray()
}
