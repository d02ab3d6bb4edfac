package keystore

import (
	"bytes"
	"encoding/binary"
	"slices"

	"pegasus/engine"
)

// The storage layout of a Redis key; conf/docs/internals/storage.md explains it. Its hash key is
// the part that Redis Cluster hashes: the key or its hash tag. Other table layouts choose another
// one (slots.go). So all records of a key, and all keys with one tag, are in one partition.
//
//	sort key           value
//	(empty)            a string
//	0 h                the head of any other type, or of a string in chunks (head.go)
//	0 a                a tombstone with the time of the last backdated write (backdate.go)
//	0 d                the state of a key that is being written in pieces (stage.go)
//	0 e                the deadline of a string or a plain head in milliseconds (expiry.go)
//	0 f                the progress of reclaiming (reclaim.go)
//	NAME               a field of a hash, a member of a set (empty) or of a sorted set (its score)
//	0 ~ NAME           the same for a NAME that is empty or begins with a zero byte
//	0 k OFFSET         a chunk of a string (chunks.go)
//	0 l POSITION       an element of a list; 8 more bytes place it between two (listruns.go)
//	0 r ...            the rank index of a sorted set (rank.go)
//	0 s SCORE MEMBER   a member of a sorted set in the order of scores (empty)
//	0 u SECOND NAME    the deadline of a hash field in milliseconds (hash.go)
//	0 x ...            a record of a stream
//	0 g GENERATION ... a record of a later generation; the dots are any of the eight above
//	0 { LENGTH KEY ... a record of a key that is not its hash key; the dots are any of the above
//
// Sort keys that start with 0 and an upper-case letter, such as those of scripts, belong to no key.
const (
	markAmended    = "\x00a"
	markStage      = "\x00d"
	markExact      = "\x00e"
	markProgress   = "\x00f"
	markGeneration = "\x00g"
	markHead       = "\x00h"
	markContent    = "\x00i" // the lower bound of the following marks
	markChunk      = "\x00k"
	markList       = "\x00l"
	markScore      = "\x00s"
	markDeadline   = "\x00u"
	markStream     = "\x00x"
	markTagged     = "\x00{"
	markName       = "\x00~"

	markScript = "\x00L"
)

// Kind is the type of a Redis key. Extended heads store these numbers.
type Kind uint8

// The types of keys. Those above KindString always have a head.
const (
	KindNone Kind = iota
	KindString
	KindHash
	KindSet
	KindSorted
	KindList
	KindStream
	KindForeign // a head record written by another program or a later release; never stored
)

var kindNames = [...]string{
	KindNone: "none", KindString: "string", KindHash: "hash", KindSet: "set", KindSorted: "zset", KindList: "list", KindStream: "stream", KindForeign: "none",
}

// String returns the name of the type, as the TYPE command reports it.
func (k Kind) String() string { return kindNames[k] }

// KindNamed is the inverse of Kind.String. ok is false for a type that cannot be stored.
func KindNamed(name string) (k Kind, ok bool) {
	i := slices.Index(kindNames[:], name)
	return Kind(max(i, 0)), i >= 0
}

// HashKey returns the hash key of a Redis key: its hash tag in braces if it has one, otherwise the
// key.
func HashKey(key []byte) []byte {
	if open := bytes.IndexByte(key, '{'); open >= 0 {
		if size := bytes.IndexByte(key[open+1:], '}'); size > 0 {
			return key[open+1 : open+1+size]
		}
	}
	return key
}

// Key is a Redis key with its type and metadata.
type Key struct {
	w      *Tx
	name   []byte
	hash   []byte // the hash key of its records
	prefix []byte // of its sort keys, if it has a hash tag

	head
	str []byte // the string; for one in chunks, nil until Bytes has read it
	// unwritten is the offset from which a string has no chunks.
	unwritten int64
	// expire is the expiry in the headers of the key's records. It is not the key's deadline.
	expire uint32
	exact  int64 // the deadline of the markExact record; 0: not read, -1: there is none

	timetag  uint64 // of the head record
	staging  bool   // it is the invisible successor of the key with its name
	headRead bool
	hasHead  bool
	nonEmpty bool // a hash is known to have a field
	// expired is the key as it was, if it has expired but its records are still readable.
	expired       *Key
	expiredString bool

	index *rankIndex // as far as it has been read
	added int        // members that the index has not been balanced for

	// Reasons for Save to extend the head, or to update it.
	mustExtend, mayBeLarge bool
	staleLow, staleHigh    bool
}

// at returns the key with a name, without reading its records.
func (w *Tx) at(name []byte) *Key {
	k := &w.firstKey
	if k.w != nil {
		k = new(Key)
	}
	*k = Key{} // a literal with fields would be built aside and copied
	if k.w, k.name, k.hash = w, name, w.HashKeyFor(name); !bytes.Equal(name, k.hash) {
		k.prefix = binary.BigEndian.AppendUint16(append(w.buffer(4+len(name)), markTagged...), uint16(len(name)))
		k.prefix = append(k.prefix, name...)
	}
	return k
}

// CloseKeys lets the next key reuse the memory of an earlier one. No Key that is open may be used
// afterwards.
func (w *Tx) CloseKeys() { w.firstKey.w = nil }

// Kind returns the type. It is KindNone for a hash that has only native fields, until Exists has
// found them.
func (k *Key) Kind() Kind { return k.kind }

// PrefixLen returns the number of bytes that each record repeats to name its key.
func (k *Key) PrefixLen() int { return len(k.hash) + len(k.prefix) }

// forget makes k an absent key whose records have not been read.
func (k *Key) forget() { *k = Key{w: k.w, name: k.name, hash: k.hash, prefix: k.prefix} }

// home returns the raw key of a record that belongs to no generation.
func (k *Key) home(parts ...[]byte) []byte {
	return k.w.rawUnder(k.hash, k.prefix, nil, parts)
}

// raw returns the raw key of a record in the current generation.
func (k *Key) raw(parts ...[]byte) []byte {
	if k.generation == 0 {
		return k.home(parts...)
	}
	var generation [len(markGeneration) + 8]byte
	binary.BigEndian.PutUint64(generation[copy(generation[:], markGeneration):], k.generation)
	return k.w.rawUnder(k.hash, k.prefix, generation[:], parts)
}

// escape returns the part of a sort key that precedes a field or member.
func escape(name []byte) []byte {
	if len(name) == 0 || name[0] == 0 {
		return []byte(markName)
	}
	return nil
}

// elementsAtHome reports whether the elements are outside the generations. Hash fields always are,
// because native clients read them.
func (k *Key) elementsAtHome() bool { return k.generation == 0 || k.kind <= KindHash }

// element returns the raw key of a field or member.
func (k *Key) element(name []byte) []byte {
	if k.elementsAtHome() {
		return k.home(escape(name), name)
	}
	return k.raw(escape(name), name)
}

// elementOf returns the field or member of a raw key.
func (k *Key) elementOf(raw []byte) []byte { return bytes.TrimPrefix(k.sortKey(raw), []byte(markName)) }

// homeSortKey returns the sort key of a raw key, without the prefix of a key with a hash tag.
func (k *Key) homeSortKey(raw []byte) []byte { return raw[2+len(k.hash)+len(k.prefix):] }

// sortKey is homeSortKey without the generation.
func (k *Key) sortKey(raw []byte) []byte {
	sort := k.homeSortKey(raw)
	if k.generation > 0 && bytes.HasPrefix(sort, []byte(markGeneration)) {
		return sort[len(markGeneration)+8:]
	}
	return sort
}

// keyRange is a range of raw keys; upper is exclusive.
type keyRange struct{ lower, upper []byte }

// startingWith returns the range of the raw keys that have a prefix.
func startingWith(prefix []byte) keyRange { return keyRange{prefix, engine.AppendNext(nil, prefix)} }

// afterPrefix returns the first raw key behind those with a prefix, valid until the next request.
func (w *Tx) afterPrefix(prefix []byte) []byte {
	return engine.AppendNext(w.buffer(len(prefix)), prefix)
}

// successor returns the first raw key after another.
func successor(raw []byte) []byte { return append(raw[:len(raw):len(raw)], 0) }

// homeElements returns the range of the fields or members outside the generations.
func (k *Key) homeElements() keyRange {
	lower := k.home([]byte(markName))
	return keyRange{lower, k.w.afterPrefix(lower[:len(lower)-len(markName)])}
}

// homeContent returns the range of the other records of generation 0.
func (k *Key) homeContent() keyRange {
	return keyRange{k.home([]byte(markContent)), k.home([]byte(markTagged))}
}

// generationElements returns the range of the names in the current generation.
func (k *Key) generationElements() keyRange {
	return keyRange{k.raw([]byte(markName)), k.w.afterPrefix(k.raw())}
}

// end returns the exclusive upper bound of the key's fields or members.
func (k *Key) end() []byte { return engine.AppendNext(nil, k.raw()) }

// contents returns the ranges of the key's live records in order, without the head.
func (k *Key) contents() []keyRange {
	switch k.kind {
	case KindString:
		return []keyRange{k.chunkRange()}
	case KindList:
		return []keyRange{{k.List().slot(k.first), k.List().slot(k.last)}}
	case KindStream:
		all := startingWith(k.raw([]byte(markStream)))
		if k.trimmed != nil {
			all.lower = k.raw(k.trimmed)
		}
		return []keyRange{all}
	case KindSorted:
		return []keyRange{k.Sorted().scoreRange(), k.generationElements()}
	case KindSet:
		return []keyRange{k.generationElements()}
	}
	return []keyRange{k.homeElements()}
}
