package redis

import (
	"bytes"
	"strconv"

	"pegasus/engine"
)

// KeyScan is the internal command that scans the keys of a partition:
//
//	keyscan FROM COUNT PATTERN TYPE
//
// FROM is empty at first, then the cursor that the last reply began with; an empty cursor ends the
// scan. The keys follow the cursor. An empty pattern or type matches any key.
const KeyScan = "keyscan"

// Wipe is the internal command that deletes a batch of a partition's records. It replies with their
// number; 0 means that the partition is empty.
const Wipe = "wipe"

func keyscan(c *call) {
	count, _ := strconv.Atoi(string(c.words[2]))
	pattern, want := c.words[3], c.words[4]
	from := bytes.Clone(c.words[1])
	var found [][]byte
	var last, lastPlain []byte // keys already checked; records of tagged keys lie between those of others
	seen, size := 0, 0
	for again := true; again && c.Err == nil && !c.Blocked; {
		again = false
		same, full := 0, false
		c.walk(part{lower: from, upper: []byte{0xff, 0xff}, keysOnly: true}, func(raw, value []byte) bool {
			hash, sort, ok := engine.SplitKey(raw)
			if !ok || !c.Env.Owns(raw) {
				return true
			}
			if isDue(hash) {
				from, again = dueEnd, true
				return false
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
			if seen == count || seen > 0 && c.bytes+size > maxScanBytes {
				from, full = bytes.Clone(raw), true
				return false
			}
			if _, exist := live(c.Env, value, &c.Stored); !exist {
				return true
			}
			seen, size = seen+1, size+len(name)
			if last = bytes.Clone(name); plain {
				lastPlain = last
			}
			if (len(pattern) == 0 || c.match(pattern, name)) && c.isOf(name, want) {
				found = append(found, last)
			}
			return true
		})
		if !again && !full {
			from = nil
		}
	}
	c.Out.Array(1 + len(found))
	keyCursors.Put(from)
	c.Out.Bulk(from)
	for _, name := range found {
		c.Out.Bulk(name)
	}
}

func wipe(c *call) {
	n := 0
	c.walk(part{lower: nil, upper: []byte{0xff, 0xff}, keysOnly: true}, func(raw, value []byte) bool {
		if c.Env.Tombstones { // deleting a tombstone would only write it again
			if _, exist := live(c.Env, value, &c.Stored); !exist {
				return true
			}
		}
		// Empty writes use the empty raw key. Scripts survive, as in Redis.
		if _, sort, _ := engine.SplitKey(raw); len(raw) > 0 && !bytes.HasPrefix(sort, []byte(markScript)) {
			c.remove(bytes.Clone(raw))
			n++
		}
		return n < wipeAtOnce && c.size < maxScanBytes
	})
	c.Out.Int(int64(n))
}
