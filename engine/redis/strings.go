package redis

import (
	"bytes"
	"math"
	"strings"

	"pegasus/engine/redis/keystore"
)

func get(c *call) {
	k, ok := c.as(c.words[1], keystore.KindString)
	switch {
	case !ok:
	case k.Kind() == keystore.KindNone:
		c.Out.Null()
	default:
		c.Out.Bulk(k.Bytes())
	}
}

func set(c *call) {
	var l lifetime
	var nx, xx, old, ifEqual bool
	var compared []byte // the argument of IFEQ or IFNE
	comparisons := 0
	for i := 3; i < len(c.words); i++ {
		took, ok := c.lifetimeAt(i, &l)
		if !ok {
			return
		}
		if took > 0 {
			i += took - 1
			continue
		}
		switch option := strings.ToUpper(string(c.words[i])); option {
		case "IFEQ", "IFNE":
			if i++; i == len(c.words) {
				c.fail(syntaxError)
				return
			}
			ifEqual, compared = option == "IFEQ", c.words[i]
			comparisons++
		case "NX":
			nx = true
		case "XX":
			xx = true
		case "GET":
			old = true
		case "KEEPTTL":
			l.keep = true
		default:
			c.fail(syntaxError)
			return
		}
	}
	compare := comparisons > 0
	if nx && xx || l.keep && l.given || comparisons > 1 || compare && (nx || xx) {
		c.fail(syntaxError)
		return
	}
	k := c.OpenToReplace(c.words[1], nx || xx || old || l.keep || compare)
	switch {
	case k.Kind() == keystore.KindForeign:
		c.fail(notOurs)
		return
	case (old || compare) && k.Kind() > keystore.KindString:
		c.fail(wrongType)
		return
	}
	there := k.Kind() != keystore.KindNone
	was, had := k.Bytes(), k.Kind() == keystore.KindString
	if !(nx && there || xx && !there || compare && ifEqual != (had && bytes.Equal(was, compared))) {
		switch {
		case l.past:
			c.Open(c.words[1]).Clear()
		case l.keep && there:
			k.Assign(c.words[2], k.Expiry())
		case l.given:
			k.Assign(c.words[2], l.expiry)
		default:
			k.SetString(c.words[2], c.Env.Lasting())
		}
		if !old {
			c.Out.Status("OK")
			return
		}
	}
	if old && had {
		c.Out.Bulk(was)
		return
	}
	c.Out.Null()
}

// firstRecords calls add for the records that a command on a key starts with, apart from elements.
func firstRecords(k keystore.Locator, cmd *Command, words [][]byte, add func(raw []byte)) {
	expiring := cmd.Name == "set" && len(words) == 5 && len(words[3]) == 2 && words[3][0]|0x20 == 'e' || cmd.Name == "setex"
	if expiring {
		add(k.ExactExpiry())
	} else if len(words) != cmd.blind {
		add(k.Value())
	}
	add(k.Head())
}

func setnx(c *call) {
	k := c.Open(c.words[1])
	if k.Kind() == keystore.KindForeign {
		c.fail(notOurs)
		return
	}
	if k.Kind() != keystore.KindNone {
		c.Out.Int(0)
		return
	}
	k.SetString(c.words[2], c.Env.Lasting())
	c.Out.Int(1)
}

func setex(c *call) { c.setFor(seconds, math.MaxInt32) }

func psetex(c *call) { c.setFor(millis, math.MaxInt64) }

func (c *call) setFor(u unit, most int64) {
	n, ok := looseInt(c.words[2])
	if !ok || n > most || n < -most-1 {
		c.fail(notInteger)
		return
	}
	e, _, ok := c.expiryIn(n, u)
	if !ok || n <= 0 {
		c.fail("ERR invalid expire time in " + c.cmd.Name)
		return
	}
	k := c.OpenToReplace(c.words[1], false)
	if k.Kind() == keystore.KindForeign {
		c.fail(notOurs)
		return
	}
	k.Assign(c.words[3], e)
	c.Out.Status("OK")
}

func getset(c *call) {
	k, ok := c.as(c.words[1], keystore.KindString)
	if !ok {
		return
	}
	was, had := k.Bytes(), k.Kind() == keystore.KindString
	k.SetString(c.words[2], c.Env.Lasting())
	c.stringOrNull(was, had)
}

func (c *call) stringOrNull(s []byte, exist bool) {
	if exist {
		c.Out.Bulk(s)
	} else {
		c.Out.Null()
	}
}

func getdel(c *call) {
	k, ok := c.as(c.words[1], keystore.KindString)
	if !ok {
		return
	}
	c.stringOrNull(k.Bytes(), k.Kind() == keystore.KindString)
	if k.Kind() == keystore.KindString {
		k.Clear()
	}
}

func getex(c *call) {
	var l lifetime
	for i := 2; i < len(c.words); i++ {
		took, ok := c.lifetimeAt(i, &l)
		switch {
		case !ok:
			return
		case took > 0:
			i += took - 1
		case strings.EqualFold(string(c.words[i]), "PERSIST") && !l.given:
			l.given = true
		default:
			c.fail(syntaxError)
			return
		}
	}
	k, ok := c.as(c.words[1], keystore.KindString)
	if !ok {
		return
	}
	c.stringOrNull(k.Bytes(), k.Kind() == keystore.KindString)
	switch {
	case k.Kind() == keystore.KindNone || !l.given:
	case l.past:
		k.Clear()
	case l.expiry != k.Expiry():
		k.ExpireAt(l.expiry)
	}
}

// mget and mset receive several keys only in transactions and for keys with one hash tag.
func mget(c *call) {
	c.Out.Array(len(c.words) - 1)
	for _, name := range c.words[1:] {
		k := c.Open(name)
		c.stringOrNull(k.Bytes(), k.Kind() == keystore.KindString)
	}
}

func mset(c *call) {
	if len(c.words)%2 == 0 {
		c.fail("ERR wrong number of arguments for '" + c.cmd.Name + "' command")
		return
	}
	never := c.cmd.Name == "msetnx"
	for i := 1; i < len(c.words); i += 2 {
		switch k := c.Open(c.words[i]); {
		case k.Kind() == keystore.KindForeign:
			c.fail(notOurs)
			return
		case never && k.Kind() != keystore.KindNone:
			c.Out.Int(0)
			return
		}
	}
	for i := 1; i < len(c.words); i += 2 {
		c.Open(c.words[i]).SetString(c.words[i+1], c.Env.Lasting())
	}
	if never {
		c.Out.Int(1)
	} else {
		c.Out.Status("OK")
	}
}

func appendTo(c *call) {
	k, ok := c.as(c.words[1], keystore.KindString)
	switch {
	case !ok:
		return
	case len(k.Bytes())+len(c.words[2]) > keystore.MaxString:
		c.fail(tooLong)
		return
	}
	k.SetValue(append(bytes.Clone(k.Bytes()), c.words[2]...))
	c.Out.Int(int64(len(k.Bytes())))
}

func strlen(c *call) {
	if k, ok := c.as(c.words[1], keystore.KindString); ok {
		c.Out.Int(int64(len(k.Bytes())))
	}
}

func getrange(c *call) {
	from, ok := c.intAt(2)
	if !ok {
		return
	}
	to, ok := c.intAt(3)
	if !ok {
		return
	}
	k, ok := c.as(c.words[1], keystore.KindString)
	if !ok {
		return
	}
	if from, to = pieceOf(from, to, int64(len(k.Bytes())), true); from > to {
		c.Out.Bulk(nil)
		return
	}
	c.Out.Bulk(k.Bytes()[from : to+1])
}

func setrange(c *call) {
	at, ok := c.intAt(2)
	if !ok {
		return
	}
	if at < 0 {
		c.fail("ERR offset is out of range")
		return
	}
	k, ok := c.as(c.words[1], keystore.KindString)
	switch piece := c.words[3]; {
	case !ok:
	case len(piece) == 0:
		c.Out.Int(int64(len(k.Bytes())))
	case at > keystore.MaxString || int(at)+len(piece) > keystore.MaxString:
		c.fail(tooLong)
	default:
		value := make([]byte, max(len(k.Bytes()), int(at)+len(piece)))
		copy(value, k.Bytes())
		copy(value[at:], piece)
		k.SetValue(value)
		c.Out.Int(int64(len(value)))
	}
}

func incr(c *call)   { c.add(1) }
func decr(c *call)   { c.add(-1) }
func incrby(c *call) { c.addWord(1) }
func decrby(c *call) { c.addWord(-1) }

func (c *call) addWord(sign int64) {
	n, ok := looseInt(c.words[2])
	switch {
	case !ok:
		c.fail("ERR wrong type of argument 'increment 'for '" + string(c.words[0]) + "'")
	case n == math.MinInt64 && sign < 0:
		c.fail("ERR decrement would overflow")
	default:
		c.add(sign * n)
	}
}

// add changes a counter like the Pegasus INCR, which works on the same records.
func (c *call) add(n int64) {
	k, ok := c.as(c.words[1], keystore.KindString)
	if !ok {
		return
	}
	var base int64
	if len(k.Bytes()) > 0 {
		if base, ok = looseInt(k.Bytes()); !ok {
			c.fail(badCounter)
			return
		}
	}
	if n > 0 && base > math.MaxInt64-n || n < 0 && base < math.MinInt64-n {
		c.fail(badCounter)
		return
	}
	k.SetValue(formatInt(base + n))
	c.Out.Int(base + n)
}

// badCounter is the error of the Apache Pegasus Redis proxy for a non-numeric value or an overflow:
// storage status 4.
const badCounter = "ERR internal error 4"

func incrbyfloat(c *call) {
	k, ok := c.as(c.words[1], keystore.KindString)
	if !ok {
		return
	}
	if text := c.addFloat(k.Bytes(), c.words[2], notFloat); text != nil {
		k.SetValue(text)
		c.Out.Bulk(text)
	}
}
