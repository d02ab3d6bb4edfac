package redis

import (
	"bytes"
	"strings"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
)

// scanned answers HSCAN, SSCAN and ZSCAN.
func (c *call) scanned(want keystore.Kind, value func(v []byte) []byte) {
	cursor := resolveCursor(c.words[2])
	begin := string(cursor) == keystore.FirstCursor
	if !begin && (len(cursor) == 0 || cursor[0] != keystore.CursorMark) {
		c.fail("ERR invalid cursor")
		return
	}
	pattern, count, bare := []byte("*"), int64(wholeScan), false
	for i := 3; i < len(c.words); i++ {
		option := strings.ToUpper(string(c.words[i]))
		switch {
		case option == "NOVALUES" && want == keystore.KindHash:
			bare = true
			continue
		case i+1 == len(c.words):
			c.fail(syntaxError)
			return
		case option == "MATCH":
			pattern = c.words[i+1]
		case option == "COUNT":
			n, ok := c.intAt(i + 1)
			if !ok {
				return
			}
			if n < 1 {
				c.fail(syntaxError)
				return
			}
			count = max(n, wholeScan)
		default:
			c.fail(syntaxError)
			return
		}
		i++
	}
	k, ok := c.as(c.words[1], want)
	if !ok {
		return
	}
	var after, last []byte
	if !begin {
		after = cursor[1:]
	}
	var all []pair
	next, size := []byte(keystore.FirstCursor), 0
	count = min(count, maxScanCount)
	k.ElementsAfter(after, bare, int(count)+1, func(name []byte, v engine.Value) bool {
		if count == 0 || size >= keystore.MaxScanBytes {
			next = append([]byte{keystore.CursorMark}, last...)
			return false
		}
		if bare {
			name = bytes.Clone(name)
		}
		count--
		last, size = name, size+k.PrefixLen()+len(name)+len(v.User)
		if c.match(pattern, name) {
			all = append(all, pair{name, value(v.User)})
		}
		return true
	})
	c.Out.Array(2)
	c.replyCursor(next)
	if want == keystore.KindSet || bare {
		c.Out.Array(len(all))
	} else {
		c.Out.Array(2 * len(all))
	}
	for _, p := range all {
		c.Out.Bulk(p.name)
		if want != keystore.KindSet && !bare {
			c.Out.Bulk(p.value)
		}
	}
}

// A step of a scan visits between wholeScan and maxScanCount elements, or ends after MaxScanBytes.
const (
	wholeScan    = 1000
	maxScanCount = 100_000
)
