package redis

import (
	"strconv"

	"pegasus/engine/redis/keystore"
)

// Positions that the primaries of this process have produced. They are a cache, so an evaluation
// that is discarded may add to them.
var keyCursors, elementCursors keystore.Cursors

// KeyScanAt is the internal command that is KeyScan with the ID of a position in place of FROM.
const KeyScanAt = "keyscanat"

// KeyScanResume is KeyScanAt, but replies UnknownPosition instead of restarting the partition. It
// needs cluster version 7.
const (
	KeyScanResume   = "keyscanresume"
	UnknownPosition = "-ERR the position of the cursor is unknown\r\n"
)

func init() {
	register([]Command{{Name: KeyScanAt, Arity: 5, run: keyscanAt}, {Name: KeyScanResume, Arity: 5, run: keyscanAt}})
}

func keyscanAt(c *call) {
	id, _ := strconv.ParseUint(string(c.words[1]), 10, 64)
	position := keyCursors.Get(id)
	if position == nil && c.cmd.Name == KeyScanResume {
		c.Out.B = append(c.Out.B, UnknownPosition...)
		return
	}
	c.words = append([][]byte{c.words[0], position}, c.words[2:]...)
	keyscan(c)
}

// resolveCursor replaces a numeric cursor of HSCAN, SSCAN or ZSCAN with its position.
func resolveCursor(word []byte) []byte {
	id, err := strconv.ParseUint(string(word), 10, 64)
	if err != nil {
		return word
	}
	if position := elementCursors.Get(id); position != nil {
		return position
	}
	return []byte(keystore.FirstCursor)
}

// replyCursor writes the cursor of HSCAN, SSCAN or ZSCAN. A plain command gets the position, which
// its server numbers as earlier releases do. Transactions and scripts get the number.
func (c *call) replyCursor(position []byte) {
	nested := c.Depth() > 1 || len(c.Out.B) > 0
	if string(position) != keystore.FirstCursor {
		id := elementCursors.Put(position)
		if nested {
			position = strconv.AppendUint(nil, id, 10)
		}
	}
	c.Out.Bulk(position)
}
