package redis

import (
	"bytes"

	"pegasus/engine"
	"pegasus/engine/geoindex"
	"pegasus/engine/redis/keystore"
)

// Primary-side support for geo tables, whose points are strings.

// IfStill is the internal command that executes another command if a string is unchanged:
//
//	ifstill KEY 0|1 VALUE COMMAND ...
//
// With 0 the string must be absent. If the condition fails, the reply is NotStill.
const (
	IfStill  = "ifstill"
	NotStill = "+CHANGED\r\n"
)

func ifStill(c *call) {
	value, exist := c.StoredString(c.words[1])
	switch {
	case exist != (string(c.words[2]) == "1") || exist && !bytes.Equal(value, c.words[3]):
		c.Out.B = append(c.Out.B, NotStill...)
	default:
		c.wholeSeconds = true // geo queries read the records, and must agree with GET
		c.run(c.words[4:])
	}
}

// StringKey returns the record key of the string with a name, which has at most MaxHashKeyLen
// bytes.
func StringKey(name []byte) geoindex.Key {
	hash, sort, _ := engine.SplitKey(keystore.AppendStringKey(nil, keystore.HashKey(name), name))
	return geoindex.Key{Hash: hash, Sort: sort}
}

// NameOf is the key that a record belongs to.
func NameOf(k geoindex.Key) []byte { return keystore.NameOfRecord(k.Hash, k.Sort) }
