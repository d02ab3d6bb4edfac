package redis

import (
	"bytes"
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

// emptyPattern stands for a client's empty pattern in keystore.KeyScan, where an empty one matches
// all keys. It starts with an empty class, so it matches no key in earlier releases.
const emptyPattern = "[]empty"

// ScanPattern returns the PATTERN of keystore.KeyScan for the pattern that a client has given.
func ScanPattern(pattern []byte) []byte {
	switch string(pattern) {
	case "":
		return []byte(emptyPattern)
	case emptyPattern:
		return []byte("[]")
	}
	return pattern
}

// ScanType returns the TYPE of keystore.KeyScan for the type that a client has given.
func ScanType(name []byte) []byte {
	if len(name) == 0 {
		return []byte(keystore.KindNone.String())
	}
	return bytes.ToLower(name)
}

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
	all := len(pattern) == 0
	if string(pattern) == emptyPattern {
		pattern = nil
	}
	found, next := c.ScanKeys(c.words[1], count, func(name []byte) bool {
		if !all && !c.match(pattern, name) {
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
