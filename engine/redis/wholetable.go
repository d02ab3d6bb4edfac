package redis

import (
	"strconv"
	"time"

	"pegasus/engine/redis/script"
)

// The commands about a whole table, as a transaction or script runs them in the single layout.
// Unlike KeyScan and Wipe they see the request's own writes and those in flight.

const (
	// maxListPattern bounds the time to match one name, during which a request cannot be stopped.
	maxListPattern = 1 << 10

	listingTooSlow = "ERR the transaction went through keys for more than 3 seconds and was stopped; it had no effect"
)

func matchKeys(c *call) {
	if found, ok := c.matching(c.words[1], ""); ok {
		c.replyNames(found)
	}
}

// scanAll is SCAN. It returns all keys for any cursor, since a scan may repeat keys.
func scanAll(c *call) {
	if _, err := strconv.ParseUint(string(c.words[1]), 10, 64); err != nil {
		c.fail("ERR invalid cursor")
		return
	}
	pattern, want := []byte("*"), ""
	for options := c.words[2:]; len(options) > 0; options = options[2:] {
		switch {
		case len(options) > 1 && isWord(options[0], "match"):
			pattern = options[1]
		case len(options) > 1 && isWord(options[0], "type"):
			want = string(ScanType(options[1]))
		case len(options) > 1 && isWord(options[0], "count"):
			if n, ok := c.intAt(len(c.words) - len(options) + 1); !ok {
				return
			} else if n > 0 {
				continue
			}
			fallthrough
		default:
			c.fail(syntaxError)
			return
		}
	}
	if found, ok := c.matching(pattern, want); ok {
		c.Out.Array(2)
		c.Out.Text("0")
		c.replyNames(found)
	}
}

func countKeys(c *call) {
	n := int64(0)
	c.eachName(func(name []byte) bool {
		if c.Open(name).Exists() {
			n++
		}
		return true
	})
	c.Out.Int(n)
}

func randomKey(c *call) {
	if name, ok := c.RandomKey(); ok {
		c.Out.Bulk(name)
	} else {
		c.Out.Null()
	}
}

// flushKeys is the internal command that replaces FLUSHDB in a transaction. It deletes every key as
// DEL does, but without notifications.
const flushKeys = "flushkeys"

func asFlushKeys([][]byte) [][]byte { return [][]byte{[]byte(flushKeys)} }

func deleteAllKeys(c *call) {
	found, _ := c.matching([]byte("*"), "")
	at := len(c.Out.B)
	del(&call{Work: c.Work, cmd: c.cmd, words: append(c.words[:1:1], found...)})
	c.Out.B = c.Out.B[:at]
	c.Out.Status("OK")
}

// matching returns the keys that match a pattern and, unless want is empty, have that type. If ok
// is false, an error was replied.
func (c *call) matching(pattern []byte, want string) (found [][]byte, ok bool) {
	if len(pattern) > maxListPattern {
		c.fail("ERR the pattern is longer than 1 KiB")
		return nil, false
	}
	c.eachName(func(name []byte) bool {
		if c.match(pattern, name) {
			if k := c.Open(name); k.Exists() && (want == "" || want == k.Kind().String()) {
				found = append(found, name)
			}
		}
		return true
	})
	return found, true
}

func (c *call) replyNames(names [][]byte) {
	c.Out.Array(len(names))
	for _, name := range names {
		c.Out.Bulk(name)
	}
}

// eachName visits every name that may be a key under the request's hash key, until visit returns
// false. Later writes wait meanwhile, so it shares the time limit of scripts.
func (w *Work) eachName(visit func(name []byte) bool) {
	deadline, inScript := w.scriptDeadline, !w.scriptDeadline.IsZero()
	if !inScript {
		start := time.Now()
		deadline = start.Add(w.scriptTimeLeft())
		defer func() { w.scriptTime += time.Since(start) }()
	}
	w.EachName(func(name []byte) bool {
		more := visit(name)
		switch {
		case !time.Now().After(deadline):
			return more
		case inScript:
			w.scriptStopped(script.ErrTime)
		default:
			w.abort(listingTooSlow)
		}
		return false
	})
}
