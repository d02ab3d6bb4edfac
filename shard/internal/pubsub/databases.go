package pubsub

import (
	"bytes"
	"slices"
	"strconv"
)

// Databases are the numbered tables. The channels of keyspace notifications have the number of
// their table, or else its name.
type Databases []string

func (d Databases) number(table string) string {
	if i := slices.Index(d, table); i >= 0 {
		return strconv.Itoa(i)
	}
	return table
}

// Forged reports whether a message of a table would pass for a keyspace notification of another.
// That includes the real notifications of a table with a name like "0".
func (d Databases) Forged(channel []byte, table string) bool {
	rest, ok := bytes.CutPrefix(channel, []byte("__keyspace@"))
	if !ok {
		if rest, ok = bytes.CutPrefix(channel, []byte("__keyevent@")); !ok {
			return false
		}
	}
	db, _, _ := bytes.Cut(rest, []byte("__:"))
	for i, name := range d {
		var digits [20]byte
		if bytes.Equal(db, strconv.AppendInt(digits[:0], int64(i), 10)) {
			return name != table
		}
	}
	return string(db) != table
}
