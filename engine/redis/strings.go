package redis

import (
	"math"
	"strings"

	"pegasus/engine/redis/keystore"
	"pegasus/netcore/clusterversion"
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
	var was []byte
	had := k.Kind() == keystore.KindString
	if old {
		was = k.Bytes()
	}
	if !(nx && there || xx && !there || compare && ifEqual != k.Str().Equals(compared)) {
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
	n, ok := c.proxyInt(c.words[2])
	if !ok || c.followsProxy() && (n > most || n < -most-1) {
		c.fail(notInteger)
		return
	}
	e, _, ok := c.expiryIn(n, u)
	if !ok || n <= 0 {
		c.failEither("ERR invalid expire time in "+c.cmd.Name, "ERR invalid expire time in '"+c.cmd.Name+"' command")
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
	case l.expiry.At == 0 && k.Deadline() == 0:
		k.KeepPersistent()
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
		c.CloseKeys()
	}
}

func mset(c *call) {
	if len(c.words)%2 == 0 {
		c.fail("ERR wrong number of arguments for '" + c.cmd.Name + "' command")
		return
	}
	never := c.cmd.Name == "msetnx"
	for i := 1; i < len(c.words); i += 2 {
		switch k := c.OpenToReplace(c.words[i], never); {
		case k.Kind() == keystore.KindForeign:
			c.fail(notOurs)
			return
		case never && k.Kind() != keystore.KindNone:
			c.Out.Int(0)
			return
		}
		c.CloseKeys()
	}
	for i := 1; i < len(c.words); i += 2 {
		c.OpenToReplace(c.words[i], false).SetString(c.words[i+1], c.Env.Lasting())
		c.CloseKeys()
	}
	if never {
		c.Out.Int(1)
	} else {
		c.Out.Status("OK")
	}
}

// prepare is keystore.Str.Prepare. If it returns false, an error was replied.
func (c *call) prepare(s keystore.Str, length int64) bool {
	ok := s.Prepare(length)
	if !ok {
		c.failTooLong(length)
	}
	return ok
}

// failTooLong explains why a string cannot have a length.
func (c *call) failTooLong(length int64) {
	const tooLong = "ERR string exceeds maximum allowed size "
	switch err := clusterversion.Require(c.Env.Version, clusterversion.ChunkedStrings, "a longer string"); {
	case length > keystore.MaxChunked:
		c.fail(tooLong + "(512 MiB)")
	case err != nil:
		c.fail(tooLong + "(64 MiB): " + err.Error())
	default:
		c.fail(tooLong + "(64 MiB) of the empty key, and of a key with other sort keys of native clients")
	}
}

// writeAt changes a string in place, and replies with its length.
func (c *call) writeAt(s keystore.Str, data []byte, at int64) {
	if c.prepare(s, min(at, keystore.MaxChunked)+int64(len(data))) {
		s.WriteAt(data, at)
		s.Save()
		c.Out.Int(s.Len())
	}
}

func appendTo(c *call) {
	if s, ok := c.asString(c.words[1]); ok {
		c.writeAt(s, c.words[2], s.Len())
	}
}

func strlen(c *call) {
	if s, ok := c.asString(c.words[1]); ok {
		c.Out.Int(s.Len())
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
	s, ok := c.asString(c.words[1])
	if !ok {
		return
	}
	if from, to = pieceOf(from, to, s.Len(), true); from > to {
		c.Out.Bulk(nil)
		return
	}
	c.Out.Bulk(s.Slice(from, to+1))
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
	switch s, ok := c.asString(c.words[1]); {
	case !ok:
	case len(c.words[3]) == 0:
		c.Out.Int(s.Len())
	default:
		c.writeAt(s, c.words[3], at)
	}
}
