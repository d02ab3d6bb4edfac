package redis

import (
	"math"
	"strconv"
	"time"

	"pegasus/engine/redis/keystore"
	"pegasus/engine/redis/script"
)

// The commands about a whole table, as a transaction or script runs them in the single and spread
// layouts. They see the request's own writes and those in flight.

const (
	// maxListPattern bounds the time to match one name, during which a request cannot be stopped.
	maxListPattern = 1 << 10

	listingTooSlow = "ERR the transaction went through keys for more than 3 seconds and was stopped; it had no effect"
)

func matchKeys(c *call) {
	f := keyFilter{pattern: c.words[1]}
	if _, ok := c.matching(&f, nil, math.MaxInt); ok {
		c.replyNames(f.found)
	}
}

// scanAll is SCAN. It starts over at an unknown cursor, since a scan may repeat keys.
func scanAll(c *call) {
	cursor, err := strconv.ParseUint(string(c.words[1]), 10, 64)
	if err != nil {
		c.fail("ERR invalid cursor")
		return
	}
	f, count := keyFilter{pattern: anyName}, 10
	for options := c.words[2:]; len(options) > 0; options = options[2:] {
		switch {
		case len(options) > 1 && isWord(options[0], "match"):
			f.pattern = options[1]
		case len(options) > 1 && isWord(options[0], "type"):
			f.kind = string(ScanType(options[1]))
		case len(options) > 1 && isWord(options[0], "count"):
			if n, ok := c.intAt(len(c.words) - len(options) + 1); !ok {
				return
			} else if n > 0 {
				count = int(n)
				continue
			}
			fallthrough
		default:
			c.fail(syntaxError)
			return
		}
	}
	if next, ok := c.matching(&f, keyCursors.Get(cursor), count); ok {
		c.Out.Array(2)
		c.Out.Text(strconv.FormatUint(keyCursors.Put(next), 10))
		c.replyNames(f.found)
	}
}

func countKeys(c *call) {
	n := int64(0)
	c.eachName(nil, math.MaxInt, nil, func(k *keystore.Candidate) {
		if k.Kind() != keystore.KindNone {
			n++
		}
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

// flushKeys is the internal command that replaces FLUSHDB in a transaction or script. It deletes
// every key as DEL does, but without notifications.
const flushKeys = "flushkeys"

func asFlushKeys([][]byte) [][]byte { return [][]byte{[]byte(flushKeys)} }

// ValidFlushOptions reports whether FLUSHDB and FLUSHALL take some arguments.
func ValidFlushOptions(options [][]byte) bool {
	return len(options) == 0 || len(options) == 1 && wordIndex(options[0], "sync", "async") >= 0
}

func deleteAllKeys(c *call) {
	all := keyFilter{pattern: anyName}
	c.matching(&all, nil, math.MaxInt)
	at := len(c.Out.B)
	del(&call{Work: c.Work, cmd: c.cmd, words: append(c.words[:1:1], all.found...)})
	c.Out.B = c.Out.B[:at]
	c.Out.Status("OK")
}

// matching fills a filter with a step of a scan. If ok is false, an error was replied.
func (c *call) matching(f *keyFilter, from []byte, count int) (next []byte, ok bool) {
	if len(f.pattern) > maxListPattern {
		c.fail("ERR the pattern is longer than 1 KiB")
		return nil, false
	}
	return c.eachName(from, count, literalPrefix(f.pattern), func(k *keystore.Candidate) { f.take(c.Work, k) }), true
}

func (c *call) replyNames(names [][]byte) {
	c.Out.Array(len(names))
	for _, name := range names {
		c.Out.Bulk(name)
	}
}

// namesPerStep is the number of keys that are examined between two looks at the clock, if none has
// the prefix.
const namesPerStep = 10_000

// eachName is ScanKeys without a limit of bytes. Later writes wait meanwhile, so it shares the time
// limit of scripts.
func (w *Work) eachName(from []byte, count int, prefix []byte, visit func(*keystore.Candidate)) (next []byte) {
	deadline, inScript := w.scriptDeadline, !w.scriptDeadline.IsZero()
	if !inScript {
		start := time.Now()
		deadline = start.Add(w.scriptTimeLeft())
		defer func() { w.scriptTime += time.Since(start) }()
	}
	for next = from; ; count -= namesPerStep {
		next = w.ScanKeys(next, min(count, namesPerStep), prefix, func(k *keystore.Candidate) bool {
			visit(k)
			return !time.Now().After(deadline)
		})
		switch late := time.Now().After(deadline); {
		case late && inScript:
			w.scriptStopped(script.ErrTime)
		case late:
			w.abort(listingTooSlow)
		case next != nil && count > namesPerStep:
			continue
		}
		return next
	}
}
