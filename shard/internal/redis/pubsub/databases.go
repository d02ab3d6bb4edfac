package pubsub

import (
	"bytes"
	"strconv"

	"pegasus/shard/internal/redis/databases"
)

// Databases are the listed tables. The channels of keyspace notifications have the
// number of their table, or else its name.
type Databases []string

func (h *Hub) databases() Databases {
	if h.Databases == nil {
		return nil
	}
	return Databases(h.Databases())
}

func (d Databases) number(table string, numbered bool) string {
	if i, ok := databases.Numbering(d).Number(table); ok && (numbered || i < len(d)) {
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
	if number, ok := databases.ParseNumber(string(db)); ok {
		if owner, ok := databases.Numbering(d).Table(number); ok {
			return owner != table
		}
	}
	return string(db) != table
}
