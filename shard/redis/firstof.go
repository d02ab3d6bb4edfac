package redis

import (
	"bytes"
	"strconv"

	"pegasus/shard/resp"
)

// FirstOf is what BLPOP and its relatives become in a transaction, between servers:
//
//	firstof COMMAND KEY ...
//
// It answers with the first key of which the command takes something, and with that.
const FirstOf = "firstof"

func firstOf(c *call) {
	at := len(c.Out.B)
	for _, name := range c.words[2:] {
		c.run([][]byte{c.words[1], name})
		text := bytes.Clone(c.Out.B[at:])
		if c.Out.B = c.Out.B[:at]; len(text) > 0 && !Empty(text) {
			c.Out.B = append(c.Out.B, WithKey(name, text)...)
			return
		}
	}
	c.Out.NullArray()
}

// Empty tells whether a reply says that there was nothing.
func Empty(text []byte) bool {
	switch string(text) {
	case "$-1\r\n", "*-1\r\n", "_\r\n", "*0\r\n":
		return true
	}
	return false
}

// WithKey puts the key before what was taken from it.
func WithKey(key, text []byte) []byte {
	if key == nil || text[0] == '-' {
		return text
	}
	w := resp.Writer{}
	if text[0] != '*' {
		w.Array(2)
		w.Bulk(key)
		return append(w.B, text...)
	}
	size, rest, _ := bytes.Cut(text[1:], []byte("\r\n"))
	n, _ := strconv.Atoi(string(size))
	w.Array(1 + n)
	w.Bulk(key)
	return append(w.B, rest...)
}
