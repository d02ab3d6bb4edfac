package redis

import (
	"bytes"
	"strings"

	"pegasus/engine/redis/keystore"
)

func del(c *call) {
	n := int64(0)
	for _, name := range c.words[1:] {
		k := c.Open(name)
		if k.Exists() {
			n++
		}
		if k.Kind() != keystore.KindForeign && k.Kind() != keystore.KindNone {
			k.Clear()
		}
		c.CloseKeys()
	}
	c.Out.Int(n)
}

func exists(c *call) {
	n := int64(0)
	for _, name := range c.words[1:] {
		if c.Open(name).Exists() {
			n++
		}
		c.CloseKeys()
	}
	c.Out.Int(n)
}

func typeOf(c *call) {
	k := c.Open(c.words[1])
	if !k.Exists() {
		c.Out.Status(keystore.KindNone.String())
		return
	}
	c.Out.Status(k.Kind().String())
}

func ttl(c *call)         { c.replyExpiry(seconds) }
func pttl(c *call)        { c.replyExpiry(millis) }
func expiretime(c *call)  { c.replyExpiry(sinceSecs) }
func pexpiretime(c *call) { c.replyExpiry(sinceMS) }

func (c *call) replyExpiry(u unit) {
	switch k := c.Open(c.words[1]); {
	case !k.Exists():
		c.Out.Int(-2)
	case k.Deadline() == 0:
		c.Out.Int(-1)
	default:
		c.Out.Int(c.reportExpiry(k.Expiry(), u, 500))
	}
}

func expire(c *call)    { c.expireIn(seconds) }
func pexpire(c *call)   { c.expireIn(millis) }
func expireat(c *call)  { c.expireIn(sinceSecs) }
func pexpireat(c *call) { c.expireIn(sinceMS) }

func (c *call) expireIn(u unit) {
	n, ok := c.intAt(2)
	if !ok {
		return
	}
	when, ok := c.conditions(c.words[3:])
	if !ok {
		return
	}
	e, past, ok := c.expiryIn(n, u)
	if !ok {
		c.fail("ERR invalid expire time in '" + c.cmd.Name + "' command")
		return
	}
	k := c.Open(c.words[1])
	switch {
	case !k.Exists() || !when.allow(k.Expiry(), e):
		c.Out.Int(0)
		return
	case past:
		k.Clear()
	case !k.ExpireAt(e):
		c.fail(partlyConverted)
		return
	}
	c.Out.Int(1)
}

// conditions are the options NX, XX, GT and LT of commands that set an expiry or a score.
type conditions struct{ nx, xx, gt, lt bool }

// take records an option and reports whether it is one of the conditions.
func (when *conditions) take(option string) bool {
	switch option {
	case "NX":
		when.nx = true
	case "XX":
		when.xx = true
	case "GT":
		when.gt = true
	case "LT":
		when.lt = true
	default:
		return false
	}
	return true
}

func (c *call) conditions(words [][]byte) (when conditions, ok bool) {
	for _, w := range words {
		if !when.take(strings.ToUpper(string(w))) {
			c.fail("ERR Unsupported option " + string(w))
			return when, false
		}
	}
	switch {
	case when.nx && (when.xx || when.gt || when.lt):
		c.fail("ERR NX and XX, GT or LT options at the same time are not compatible")
		return when, false
	case when.gt && when.lt:
		c.fail("ERR GT and LT options at the same time are not compatible")
		return when, false
	}
	return when, true
}

// allow reports whether an expiry may replace another. No expiry counts as later than any time.
func (when conditions) allow(old, e keystore.Expiry) bool {
	was, at := old.At, e.At
	if old.Coarse && e.Coarse {
		at = e.RoundedUp()
	}
	switch {
	case when.nx && was != 0, when.xx && was == 0, when.gt && (was == 0 || at <= was), when.lt && was != 0 && at >= was:
		return false
	}
	return true
}

func persist(c *call) {
	k := c.Open(c.words[1])
	switch expires := k.Exists() && k.Deadline() != 0; {
	case expires && k.ExpireAt(keystore.Expiry{}):
		c.Out.Int(1)
	case !expires && k.KeepPersistent():
		c.Out.Int(0)
	default:
		c.fail(partlyConverted)
	}
}

func rename(c *call) {
	from := c.Open(c.words[1])
	if !from.Exists() {
		c.fail(noSuchKey)
		return
	}
	never, same := c.cmd.Name == "renamenx", bytes.Equal(c.words[1], c.words[2])
	to := c.Open(c.words[2])
	switch {
	case to.Kind() == keystore.KindForeign:
		c.fail(notOurs)
	case never && to.Exists():
		c.Out.Int(0)
	default:
		if !same {
			from.CopyTo(to)
			from.Clear()
		}
		if never {
			c.Out.Int(1)
		} else {
			c.Out.Status("OK")
		}
	}
}

func copyKey(c *call) {
	replace := false
	for i := 3; i < len(c.words); i++ {
		switch option := strings.ToUpper(string(c.words[i])); {
		case option == "REPLACE":
			replace = true
		case option == "DB" && i+1 < len(c.words): // package redisserver has checked that it is the current database
			i++
			if _, ok := c.intAt(i); !ok {
				return
			}
		default:
			c.fail(syntaxError)
			return
		}
	}
	if bytes.Equal(c.words[1], c.words[2]) {
		c.fail("ERR source and destination objects are the same")
		return
	}
	from, to := c.Open(c.words[1]), c.Open(c.words[2])
	if to.Kind() == keystore.KindForeign {
		c.fail(notOurs)
		return
	}
	if !from.Exists() || !replace && to.Exists() {
		c.Out.Int(0)
		return
	}
	from.CopyTo(to)
	c.Out.Int(1)
}

func objectOf(c *call) {
	if !strings.EqualFold(string(c.words[1]), "ENCODING") || len(c.words) != 3 {
		c.fail("ERR unknown subcommand '" + string(c.words[1]) + "'")
		return
	}
	k := c.Open(c.words[2])
	if !k.Exists() {
		c.Out.Null()
		return
	}
	c.Out.Text(map[keystore.Kind]string{keystore.KindString: "raw", keystore.KindHash: "hashtable", keystore.KindSet: "hashtable", keystore.KindSorted: "skiplist", keystore.KindList: "quicklist", keystore.KindStream: "stream"}[k.Kind()])
}

func memoryOf(c *call) {
	if !strings.EqualFold(string(c.words[1]), "USAGE") {
		c.fail("ERR unknown subcommand '" + string(c.words[1]) + "'")
		return
	}
	for i := 3; i < len(c.words); i += 2 {
		if !isWord(c.words[i], "samples") || i+1 == len(c.words) {
			c.fail(syntaxError)
			return
		}
		if _, ok := c.intAt(i + 1); !ok {
			return
		}
	}
	k := c.Open(c.words[2])
	if !k.Exists() {
		c.Out.Null()
		return
	}
	c.Out.Int(k.StoredBytes())
}

const partlyConverted = "ERR the key is too large to get a later expiry in one write; repeat the command to continue"
