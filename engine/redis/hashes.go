package redis

import (
	"bytes"
	"strings"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
)

func hset(c *call) {
	if len(c.words)%2 != 0 {
		c.fail("ERR wrong number of arguments for '" + c.cmd.Name + "' command")
		return
	}
	k, ok := c.asHash(c.words[1])
	if !ok {
		return
	}
	k.Create()
	n := int64(0)
	for i := 2; i < len(c.words); i += 2 {
		if k.PutField(c.words[i], c.words[i+1], 0) {
			n++
		}
	}
	k.EndChanges(true)
	if c.cmd.Name == "hmset" {
		c.Out.Status("OK")
	} else {
		c.Out.Int(n)
	}
}

func hsetnx(c *call) {
	k, ok := c.asHash(c.words[1])
	if !ok {
		return
	}
	_, exist := k.Field(c.words[2])
	if !exist {
		k.ChangeField(c.words[2], c.words[3], nil, false)
	}
	c.Out.Yes(!exist)
}

func hget(c *call) {
	if k, ok := c.asHash(c.words[1]); ok {
		v, exist := k.Field(c.words[2])
		c.stringOrNull(v.User, exist)
	}
}

func hmget(c *call) {
	k, ok := c.asHash(c.words[1])
	if !ok {
		return
	}
	c.Out.Array(len(c.words) - 2)
	for _, name := range c.words[2:] {
		v, exist := k.Field(name)
		c.stringOrNull(v.User, exist)
	}
}

func hexists(c *call) {
	if k, ok := c.asHash(c.words[1]); ok {
		_, exist := k.Field(c.words[2])
		c.Out.Yes(exist)
	}
}

func hstrlen(c *call) {
	if k, ok := c.asHash(c.words[1]); ok {
		v, _ := k.Field(c.words[2])
		c.Out.Int(int64(len(v.User)))
	}
}

func hdel(c *call) {
	k, ok := c.asHash(c.words[1])
	if !ok {
		return
	}
	n := int64(0)
	for _, name := range c.words[2:] {
		if k.RemoveField(name) {
			n++
		}
	}
	k.EndChanges(n > 0)
	c.Out.Int(n)
}

func hlen(c *call) {
	if k, ok := c.asHash(c.words[1]); ok {
		c.Out.Int(k.Size())
	}
}

// pair is a field with its value, or a member with its score.
type pair struct{ name, value []byte }

// pairsOf appends the fields of a hash and their values.
func pairsOf(all []pair, k keystore.Hash) []pair {
	k.Elements(func(name []byte, v engine.Value) bool {
		all = append(all, pair{name, v.User})
		return true
	})
	return all
}

func hgetall(c *call) {
	k, ok := c.asHash(c.words[1])
	if !ok {
		return
	}
	var room [16]pair
	all := pairsOf(room[:0], k)
	c.Out.Map(len(all))
	for _, p := range all {
		c.Out.Bulk(p.name)
		c.Out.Bulk(p.value)
	}
}

// nameOverhead is the memory that a name needs besides its bytes.
const nameOverhead = 64

func hkeys(c *call) {
	if k, ok := c.asHash(c.words[1]); ok {
		var names [][]byte
		size := 0
		k.ElementsAfter(nil, true, 0, func(name []byte, _ engine.Value) bool {
			names = append(names, bytes.Clone(name))
			size += len(name) + nameOverhead
			return size <= 2*keystore.MaxReply
		})
		if size > 2*keystore.MaxReply {
			c.Stop(keystore.ErrTooManyElements)
		}
		c.tellList(names)
	}
}

func hvals(c *call) {
	if k, ok := c.asHash(c.words[1]); ok {
		all := pairsOf(nil, k)
		c.Out.Array(len(all))
		for _, p := range all {
			c.Out.Bulk(p.value)
		}
	}
}

func hincrby(c *call) {
	n, ok := c.intAt(3)
	if !ok {
		return
	}
	k, ok := c.asHash(c.words[1])
	if !ok {
		return
	}
	old, exist := k.Field(c.words[2])
	base := int64(0)
	if exist {
		if base, ok = strictInt(old.User); !ok {
			c.fail("ERR hash value is not an integer")
			return
		}
	}
	sum := base + n
	if (sum > base) != (n > 0) && n != 0 {
		c.fail("ERR increment or decrement would overflow")
		return
	}
	k.ChangeField(c.words[2], formatInt(sum), &old, exist)
	c.Out.Int(sum)
}

func hincrbyfloat(c *call) {
	if n, ok := longFloat(c.words[3]); ok && n.IsInf() {
		c.fail("ERR value is NaN or Infinity")
		return
	}
	k, ok := c.asHash(c.words[1])
	if !ok {
		return
	}
	old, exist := k.Field(c.words[2])
	if text := c.addFloat(old.User, c.words[3], "ERR hash value is not a float"); text != nil {
		k.ChangeField(c.words[2], text, &old, exist)
		c.Out.Bulk(text)
	}
}

func hgetdel(c *call) {
	names, ok := c.fieldsAt(2, false)
	if !ok {
		return
	}
	k, ok := c.asHash(c.words[1])
	if !ok {
		return
	}
	c.Out.Array(len(names))
	removed := false
	for _, name := range names {
		v, exist := k.Field(name)
		c.stringOrNull(v.User, exist)
		removed = exist && k.RemoveField(name) || removed
	}
	k.EndChanges(removed)
}

// fieldsAt parses the trailing arguments FIELDS, a count and that many names.
func (c *call) fieldsAt(i int, more bool) (names [][]byte, ok bool) {
	if i+2 > len(c.words) || !strings.EqualFold(string(c.words[i]), "FIELDS") {
		c.fail("ERR Mandatory argument FIELDS is missing or not at the right position")
		return nil, false
	}
	n, ok := strictInt(c.words[i+1])
	switch left := int64(len(c.words) - i - 2); {
	case !ok || n <= 0:
		c.fail("ERR Number of fields must be a positive integer")
	case n != left && !more:
		c.fail("ERR The `numfields` parameter must match the number of arguments")
	default:
		return c.words[i+2:], true
	}
	return nil, false
}

var fieldExpiryUnits = map[string]unit{"hexpire": seconds, "hpexpire": millis, "hexpireat": sinceSecs, "hpexpireat": sinceMS}

// Reply codes of the field expiry commands.
const (
	noField   = -2
	noExpiry  = -1
	unchanged = 0
	changed   = 1
	deleted   = 2
)

func hexpire(c *call) {
	n, ok := c.intAt(2)
	if !ok {
		return
	}
	e, past, ok := c.expiryIn(n, fieldExpiryUnits[c.cmd.Name])
	if !ok || n < 0 {
		c.fail("ERR invalid expire time, must be >= 0")
		return
	}
	i := 3
	for i < len(c.words) && !strings.EqualFold(string(c.words[i]), "FIELDS") {
		i++
	}
	if i > 4 {
		c.fail(syntaxError)
		return
	}
	names, ok := c.fieldsAt(i, false)
	if !ok {
		return
	}
	when, ok := c.conditions(c.words[3:i])
	if !ok {
		return
	}
	c.eachField(names, func(k keystore.Hash, name, value []byte, own keystore.Expiry) int64 {
		switch {
		case !when.allow(own, e):
			return unchanged
		case past:
			k.RemoveField(name)
			return deleted
		}
		k.ExpireField(name, value, e.At)
		return changed
	})
}

func httl(c *call)         { c.replyFieldExpiries(seconds) }
func hpttl(c *call)        { c.replyFieldExpiries(millis) }
func hexpiretime(c *call)  { c.replyFieldExpiries(sinceSecs) }
func hpexpiretime(c *call) { c.replyFieldExpiries(sinceMS) }

func (c *call) replyFieldExpiries(u unit) {
	if names, ok := c.fieldsAt(2, false); ok {
		c.eachField(names, func(_ keystore.Hash, _, _ []byte, own keystore.Expiry) int64 {
			if own.At == 0 {
				return noExpiry
			}
			return c.reportExpiry(own, u, 999)
		})
	}
}

func hpersist(c *call) {
	if names, ok := c.fieldsAt(2, false); ok {
		c.eachField(names, func(k keystore.Hash, name, value []byte, own keystore.Expiry) int64 {
			if own.At == 0 {
				return noExpiry
			}
			k.PutField(name, value, 0)
			return changed
		})
		c.keepFieldsPersistent()
	}
}

// keepFieldsPersistent ends a command that persists fields. Those of native clients would otherwise
// get the table's default TTL.
func (c *call) keepFieldsPersistent() {
	if !c.Env.HasFilter() {
		return
	}
	if k := c.Open(c.words[1]); k.Exists() && k.Kind() == keystore.KindHash {
		k.KeepPersistent()
	}
}

// eachField replies with one integer for each named field.
func (c *call) eachField(names [][]byte, answer func(k keystore.Hash, name, value []byte, own keystore.Expiry) int64) {
	k, ok := c.asHash(c.words[1])
	if !ok {
		return
	}
	edits := c.Edits()
	c.Out.Array(len(names))
	for _, name := range names {
		if v, exist := k.Field(name); exist {
			c.Out.Int(answer(k, name, v.User, k.FieldExpiry(name, v.Expire)))
		} else {
			c.Out.Int(noField)
		}
	}
	k.EndChanges(c.Edits() > edits)
}

func hrandfield(c *call) {
	if k, ok := c.asHash(c.words[1]); ok {
		c.random(k.Key, "WITHVALUES", func(p *pair) { c.Out.Bulk(p.value) })
	}
}

func hscan(c *call) { c.scanned(keystore.KindHash, func(v []byte) []byte { return v }) }
