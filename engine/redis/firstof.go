package redis

import (
	"bytes"

	"pegasus/netcore/resp"
)

// FirstOf is the internal command that replaces BLPOP and its relatives in a transaction:
//
//	firstof COMMAND KEY ...
//
// It replies with the first key from which the command pops an element, and that element.
const FirstOf = "firstof"

func firstOf(c *call) {
	at := len(c.Out.B)
	for _, name := range c.words[2:] {
		c.run([][]byte{c.words[1], name})
		text := bytes.Clone(c.Out.B[at:])
		c.Out.B = c.Out.B[:at]
		if len(text) > 0 && !Empty(text) {
			c.Out.B = append(c.Out.B, withKey(name, text)...)
			return
		}
	}
	c.Out.NullArray()
}

// Empty reports whether a reply is null or an empty array.
func Empty(text []byte) bool {
	switch string(text) {
	case "$-1\r\n", "*-1\r\n", "_\r\n", "*0\r\n":
		return true
	}
	return false
}

// withKey prefixes the reply of a pop with the key that it came from.
func withKey(key, text []byte) []byte {
	if text[0] == '-' {
		return text
	}
	w := resp.Writer{}
	if text[0] != '*' {
		w.Array(2)
		w.Bulk(key)
		return append(w.B, text...)
	}
	array, rest, _ := resp.Cut(text) // a reply of this package
	w.Array(1 + array.Count())
	w.Bulk(key)
	return append(w.B, rest...)
}
