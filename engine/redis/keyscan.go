package redis

import (
	"strconv"

	"pegasus/engine/redis/keystore"
)

// Wipe is the internal command for keystore.Tx.Wipe:
//
//	wipe CURSOR
//
// It replies with the next cursor. Earlier releases send and know only the form without a cursor.
// That deletes the first keys and replies with a number, which is 0 if there were none.
const Wipe = "wipe"

func keyscan(c *call) {
	if string(c.words[1]) == keystore.AtRandom {
		reply := [][]byte{nil} // the cursor
		if name, ok := c.RandomKey(); ok {
			reply = append(reply, name)
		}
		c.replyNames(reply)
		return
	}
	count, _ := strconv.Atoi(string(c.words[2]))
	pattern, want := c.words[3], c.words[4]
	found, next := c.ScanKeys(c.words[1], count, func(name []byte) bool {
		if len(pattern) > 0 && !c.match(pattern, name) {
			return false
		}
		kind := c.KindOf(name)
		return kind != keystore.KindNone && (len(want) == 0 || string(want) == kind.String())
	})
	c.Out.Array(1 + len(found))
	keyCursors.Put(next)
	c.Out.Bulk(next)
	for _, name := range found {
		c.Out.Bulk(name)
	}
}

func wipe(c *call) {
	if len(c.words) > 1 {
		c.Out.Bulk(c.Tx.Wipe(c.words[1]))
		return
	}
	for cursor := c.Tx.Wipe(nil); cursor != nil && c.Idle(); {
		cursor = c.Tx.Wipe(cursor)
	}
	c.Out.Int(int64(c.Writes()))
}
