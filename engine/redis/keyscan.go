package redis

import (
	"bytes"
	"strconv"
	"strings"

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
	f := keyFilter{pattern: c.words[3], kind: string(c.words[4])}
	switch string(f.pattern) {
	case "":
		f.pattern = anyName
	case emptyPattern:
		f.pattern = nil
	}
	next := c.ScanKeys(c.words[1], count, literalPrefix(f.pattern), func(k *keystore.Candidate) bool {
		f.take(c.Work, k)
		return true
	})
	next = c.SharedPosition(next)
	c.Out.Array(1 + len(f.found))
	keyCursors.Put(next)
	c.Out.Bulk(next)
	for _, name := range f.found {
		c.Out.Bulk(name)
	}
}

var anyName = []byte("*")

// keyFilter collects the keys that match a pattern and, unless kind is empty, have that type.
type keyFilter struct {
	pattern []byte
	kind    string
	found   [][]byte
}

func (f *keyFilter) take(w *Work, k *keystore.Candidate) {
	if !w.match(f.pattern, k.Name) {
		return
	}
	if kind := k.Kind(); kind != keystore.KindNone && (f.kind == "" || f.kind == kind.String()) {
		f.found = append(f.found, bytes.Clone(k.Name))
	}
}

// literalPrefix returns the bytes with which every match of a pattern starts.
func literalPrefix(pattern []byte) (prefix []byte) {
	for len(pattern) > 0 && !strings.Contains("*?[", string(pattern[:1])) {
		size, _ := matchOne(pattern, 0)
		prefix, pattern = append(prefix, pattern[size-1]), pattern[size:]
	}
	return prefix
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
