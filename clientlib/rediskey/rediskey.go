// Package rediskey reports which Redis key, and which part of it, a record of a change feed or scan
// holds, and which record holds a Redis string or hash field. It looks at one record at a time, and
// knows nothing of servers or of the key's other records.
package rediskey

import (
	"pegasus/clientlib"
	"pegasus/engine/redis/keystore"
)

// Kind is the part of a Redis key that a record holds.
type Kind string

// The kinds of records.
const (
	// String is a whole string.
	String Kind = "string"
	// StringChunk is a part of a large string that is changed in place. It replaces the bytes from
	// its offset on, as many as the ChunkSize of the head; those that it lacks are zero.
	StringChunk Kind = "string_chunk"
	// Head holds the type of any other key, or the length of such a string. A large key is deleted
	// by a write to its head.
	Head Kind = "head"
	// Element is a hash field with its value, a set member, or a sorted set member with its score.
	Element Kind = "element"
	// ListItem is an element of a list.
	ListItem Kind = "list_item"
	// StreamEntry is an entry of a stream.
	StreamEntry Kind = "stream_entry"
	// Internal is an index, an expiry, a consumer group, a script or other bookkeeping.
	Internal Kind = "internal"
	// Native is a record that Redis clients cannot see.
	Native Kind = "native"
)

var kinds = [...]Kind{
	keystore.ContentInternal: Internal, keystore.ContentString: String, keystore.ContentHead: Head,
	keystore.ContentElement: Element, keystore.ContentListItem: ListItem, keystore.ContentStreamEntry: StreamEntry,
	keystore.ContentChunk: StringChunk,
}

// Record is a record as a part of a Redis key. Its slices may alias those of the record.
type Record struct {
	Kind Kind
	// Key is nil for Native, and for Internal records that belong to no key.
	Key []byte
	// Element is a field or member, a stream ID, or the offset of a chunk or a list position in
	// decimal. Positions ascend with the indexes, but do not start at 0.
	Element []byte
	// Type is set for String and Head, as the command TYPE reports it: "none" if the key is
	// deleted.
	Type string
	// Fields are the fields and values of a StreamEntry that has a value.
	Fields [][]byte
	// Length and ChunkSize are set for the Head of a string, in bytes.
	Length, ChunkSize int64
}

// StoredKey returns the keys of the record that holds a hash field, or a string if field is empty,
// in a table whose Table.RedisLayout is layout. The caller must not modify them.
func StoredKey(layout string, key, field []byte) (hashKey, sortKey []byte) {
	if len(field) > 0 {
		field = keystore.FieldSortKey(field)
	}
	hashKey = keystore.LayoutNamed(layout).HashKey(key)
	return hashKey, keystore.AppendSortKey(nil, hashKey, key, field)
}

// Of interprets a record of a table whose Table.RedisLayout is layout. value is nil for a deletion.
func Of(layout string, hashKey, sortKey, value []byte) Record {
	v, ok := keystore.LayoutNamed(layout).View(hashKey, sortKey)
	if !ok {
		return Record{Kind: Native}
	}
	r := Record{Kind: kinds[v.Content], Key: v.Key, Element: v.Element}
	switch {
	case r.Kind == String && value != nil:
		r.Type = keystore.KindString.String()
	case r.Kind == String, r.Kind == Head:
		r.Type = keystore.HeadKind(value).String()
		r.Length, r.ChunkSize = keystore.HeadChunks(value)
	case r.Kind == StreamEntry:
		r.Fields = keystore.EntryFields(value)
	}
	return r
}

// OfChange interprets a change in the feed of a table whose Table.RedisLayout is layout.
func OfChange(layout string, c *clientlib.Change) Record {
	value := c.Value
	if value == nil && !c.Deleted {
		value = []byte{}
	}
	return Of(layout, c.HashKey, c.SortKey, value)
}
