package redis

import (
	"bytes"
	"strconv"

	"pegasus/engine"
)

// KeyScan is the command that goes through the keys of a partition, between servers:
//
//	keyscan FROM COUNT PATTERN TYPE
//
// FROM is empty at the beginning and then what the last reply began with, which is empty at the
// end. The keys follow. An empty pattern or type is any.
const KeyScan = "keyscan"

// Wipe is the command that deletes records of a partition, a part of them at a time. It answers
// how many those were; none: nothing is left.
const Wipe = "wipe"

// skipAfter is how many more records of a key are passed over before the walk goes on behind it.
const skipAfter = 32

// named is the key that a record belongs to, as a view. plain: it has no hash tag.
func named(hash, sort []byte) (name []byte, plain bool) {
	if tagged, ok := bytes.CutPrefix(sort, []byte(markTagged)); ok {
		if name, _, ok := engine.SplitKey(tagged); ok {
			return name, false
		}
	}
	return hash, true
}

func keyscan(c *call) {
	count, _ := strconv.Atoi(string(c.words[2]))
	pattern, want := c.words[3], c.words[4]
	from := bytes.Clone(c.words[1])
	var found [][]byte
	var last, lastPlain []byte // keys that were judged; records of tagged ones lie between those of others
	seen := 0
	for again := true; again && c.Err == nil && !c.Blocked; {
		again = false
		same, full := 0, false
		c.walk(part{lower: from, upper: []byte{0xff, 0xff}}, func(raw, value []byte) bool {
			hash, sort, ok := engine.SplitKey(raw)
			if !ok || !c.Env.Owns(raw) {
				return true
			}
			name, plain := named(hash, sort)
			if last != nil && bytes.Equal(name, last) || plain && lastPlain != nil && bytes.Equal(name, lastPlain) {
				if same++; same < skipAfter {
					return true
				}
				from, again = behind(hash, sort, name, plain), true
				return false
			}
			same = 0
			if seen == count {
				from, full = bytes.Clone(raw), true
				return false
			}
			if _, exist := live(c.Env, value, &c.Stored); !exist {
				return true
			}
			seen++
			if last = bytes.Clone(name); plain {
				lastPlain = last
			}
			if (len(pattern) == 0 || Match(pattern, name)) && c.isOf(name, want) {
				found = append(found, last)
			}
			return true
		})
		if !again && !full {
			from = nil
		}
	}
	c.Out.Array(1 + len(found))
	c.Out.Bulk(from)
	for _, name := range found {
		c.Out.Bulk(name)
	}
}

// behind is where the records end among which the present one is.
func behind(hash, sort, name []byte, plain bool) []byte {
	switch {
	case !plain:
		return engine.AppendNext(nil, engine.AppendKey(engine.AppendKey(nil, hash, []byte(markTagged)), name, nil))
	case bytes.Compare(sort, []byte(markTagged)) < 0: // keys with this hash tag follow
		return engine.AppendKey(nil, hash, []byte(markTagged))
	}
	return engine.AppendNextHashKey(nil, hash)
}

// isOf tells whether a key exists and is of a type; an empty one is any.
func (c *call) isOf(name, want []byte) bool {
	hash := c.hash
	c.hash = c.hashKey(name)
	k := c.open(name)
	is := k.exists()
	c.hash = hash
	return is && (len(want) == 0 || string(want) == kindNames[k.kind])
}

func wipe(c *call) {
	n := 0
	c.walk(part{lower: nil, upper: []byte{0xff, 0xff}}, func(raw, _ []byte) bool {
		if len(raw) > 0 { // the empty key is that of empty writes
			c.remove(bytes.Clone(raw))
			n++
		}
		return n < wipeAtOnce
	})
	c.Out.Int(int64(n))
}

const wipeAtOnce = 10_000
