package redis

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"pegasus/engine/redis/keystore"
)

// popAll takes elements from an end of a list and answers with them.
func (c *call) popAll(k keystore.List, n int64, left bool) {
	length := k.Length()
	switch n = min(n, length); {
	case n == 0:
		c.Out.Array(0)
	case n <= fewPops:
		c.Out.Array(int(n))
		for range n {
			c.Out.Bulk(k.Pop(left))
		}
		k.Save()
	case left:
		c.tellList(k.Values(0, n-1))
		keepBetween(k, n, length-1)
	default:
		all := k.Values(length-n, length-1)
		slices.Reverse(all)
		c.tellList(all)
		keepBetween(k, 0, length-n-1)
	}
}

// fewPops is the number of elements up to which lookups are faster than a scan.
const fewPops = 8

// keepBetween shortens a list to the elements between two indexes, inclusive.
func keepBetween(k keystore.List, from, to int64) {
	if from > to {
		k.Clear()
	} else if to-from+1 < k.Length() {
		k.Trim(from, to)
	}
}

func lpush(c *call) { c.push(true) }
func rpush(c *call) { c.push(false) }

func (c *call) push(left bool) {
	k, ok := c.asList(c.words[1])
	if !ok {
		return
	}
	if k.Kind() != keystore.KindNone || !strings.HasSuffix(c.cmd.Name, "x") {
		k.Push(c.words[2:], left)
	}
	c.Out.Int(k.Length())
}

func lpop(c *call) { c.pop(true) }
func rpop(c *call) { c.pop(false) }

// popCount parses the optional count of a pop. many means that it was given, so the reply is an
// array.
func (c *call) popCount() (n int64, many, ok bool) {
	if len(c.words) < 3 {
		return 1, false, true
	}
	if n, ok = c.intAt(2); ok && n < 0 {
		c.fail("ERR value is out of range, must be positive")
		ok = false
	}
	return n, true, ok
}

func (c *call) pop(left bool) {
	n, many, ok := c.popCount()
	if !ok {
		return
	}
	k, ok := c.asList(c.words[1])
	switch {
	case !ok:
		return
	case k.Kind() == keystore.KindNone && many:
		c.Out.NullArray()
		return
	case k.Kind() == keystore.KindNone:
		c.Out.Null()
		return
	}
	if many {
		c.popAll(k, n, left)
		return
	}
	c.Out.Bulk(k.Pop(left))
	k.Save()
}

func llen(c *call) {
	if k, ok := c.asList(c.words[1]); ok {
		c.Out.Int(k.Length())
	}
}

// listAt opens a list and reads an index, which counts from its end if it is negative.
func (c *call) listAt() (k keystore.List, i int64, ok bool) {
	if i, ok = c.intAt(2); !ok {
		return k, 0, false
	}
	if k, ok = c.asList(c.words[1]); ok && i < 0 {
		i += k.Length()
	}
	return k, i, ok
}

func lindex(c *call) {
	k, i, ok := c.listAt()
	if !ok {
		return
	}
	if i < 0 || i >= k.Length() {
		c.Out.Null()
		return
	}
	c.stringOrNull(k.At(i))
}

func lset(c *call) {
	k, i, ok := c.listAt()
	if !ok {
		return
	}
	switch {
	case k.Kind() == keystore.KindNone:
		c.fail(noSuchKey)
	case i < 0 || i >= k.Length():
		c.fail("ERR index out of range")
	default:
		k.SetAt(i, c.words[3])
		c.Out.Status("OK")
	}
}

// spanAt reads the ends of a range of indexes.
func (c *call) spanAt(i int) (from, to int64, ok bool) {
	if from, ok = c.intAt(i); ok {
		to, ok = c.intAt(i + 1)
	}
	return from, to, ok
}

func (c *call) tellList(all [][]byte) {
	c.Out.Array(len(all))
	for _, v := range all {
		c.Out.Bulk(v)
	}
}

func lrange(c *call) {
	from, to, ok := c.spanAt(2)
	if !ok {
		return
	}
	if k, ok := c.asList(c.words[1]); ok {
		from, to = span(from, to, k.Length())
		c.tellList(k.Values(from, to))
	}
}

func ltrim(c *call) {
	from, to, ok := c.spanAt(2)
	if !ok {
		return
	}
	k, ok := c.asList(c.words[1])
	if !ok {
		return
	}
	c.Out.Status("OK")
	if k.Kind() == keystore.KindNone {
		return
	}
	from, to = span(from, to, k.Length())
	keepBetween(k, from, to)
}

func lrem(c *call) {
	n, ok := c.intAt(2)
	if !ok {
		return
	}
	k, ok := c.asList(c.words[1])
	if !ok {
		return
	}
	var found []int64
	k.Search(c.words[3], n < 0, math.MaxInt64, func(i int64) bool {
		found = append(found, i)
		return int64(len(found)) != max(n, -n)
	})
	if n < 0 {
		slices.Reverse(found)
	}
	if len(found) > 0 {
		k.Remove(found)
	}
	c.Out.Int(int64(len(found)))
}

func linsert(c *call) {
	before := strings.EqualFold(string(c.words[2]), "BEFORE")
	if !before && !strings.EqualFold(string(c.words[2]), "AFTER") {
		c.fail(syntaxError)
		return
	}
	k, ok := c.asList(c.words[1])
	if !ok {
		return
	}
	if k.Kind() == keystore.KindNone {
		c.Out.Int(0)
		return
	}
	at := int64(-1)
	k.Search(c.words[3], false, math.MaxInt64, func(i int64) bool {
		at = i
		return false
	})
	if at < 0 {
		c.Out.Int(-1)
		return
	}
	if !before {
		at++
	}
	k.Insert(at, c.words[4])
	c.Out.Int(k.Length())
}

func rpoplpush(c *call) { c.move(false, true) }

func lmove(c *call) {
	var left [2]bool
	for i := range left {
		side := strings.ToUpper(string(c.words[3+i]))
		if side != "LEFT" && side != "RIGHT" {
			c.fail(syntaxError)
			return
		}
		left[i] = side == "LEFT"
	}
	c.move(left[0], left[1])
}

func (c *call) move(fromLeft, toLeft bool) {
	from, ok := c.asList(c.words[1])
	if !ok {
		return
	}
	if from.Kind() == keystore.KindNone {
		c.Out.Null()
		return
	}
	to := from
	if !bytes.Equal(c.words[1], c.words[2]) {
		if to, ok = c.asList(c.words[2]); !ok {
			return
		}
	}
	v := from.Pop(fromLeft)
	if to != from {
		from.Save()
	}
	to.Push([][]byte{v}, toLeft)
	c.Out.Bulk(v)
}

func lpos(c *call) {
	rank, count, most := int64(1), int64(-1), int64(0)
	for i := 3; i < len(c.words); i += 2 {
		if i+1 == len(c.words) {
			c.fail(syntaxError)
			return
		}
		n, ok := c.intAt(i + 1)
		if !ok {
			return
		}
		switch option := strings.ToUpper(string(c.words[i])); {
		case option == "RANK" && n == 0:
			c.fail("ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list")
			return
		case option == "RANK" && n == math.MinInt64:
			c.fail("ERR value is out of range")
			return
		case option == "RANK":
			rank = n
		case option == "COUNT" && n >= 0:
			count = n
		case option == "MAXLEN" && n >= 0:
			most = n
		case option == "COUNT" || option == "MAXLEN":
			c.fail("ERR " + option + " can't be negative")
			return
		default:
			c.fail(syntaxError)
			return
		}
	}
	k, ok := c.asList(c.words[1])
	if !ok {
		return
	}
	var found []int64
	skip := max(rank, -rank) - 1
	if most == 0 {
		most = math.MaxInt64
	}
	k.Search(c.words[2], rank < 0, most, func(i int64) bool {
		if skip > 0 {
			skip--
			return true
		}
		found = append(found, i)
		return count == 0 || int64(len(found)) < count
	})
	switch {
	case count >= 0:
		c.Out.Array(len(found))
		for _, at := range found {
			c.Out.Int(at)
		}
	case len(found) == 0:
		c.Out.Null()
	default:
		c.Out.Int(found[0])
	}
}
