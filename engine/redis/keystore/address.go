package keystore

import (
	"bytes"
	"encoding/binary"
)

// This file is for tools that meet records one at a time, in files. A local sort key is the sort
// key that a record would have if its Redis key were its hash key.

// LocalSortKey returns the local sort key of a record, given the results of RoleOf.
func LocalSortKey(sort, name []byte, tagged bool) []byte {
	if tagged {
		return sort[len(markTagged)+2+len(name):]
	}
	return sort
}

// AppendSortKey is the inverse of LocalSortKey, for a key that is stored under a hash key.
func AppendSortKey(dst, hash, name, local []byte) []byte {
	if !bytes.Equal(name, hash) {
		dst = append(binary.BigEndian.AppendUint16(append(dst, markTagged...), uint16(len(name))), name...)
	}
	return append(dst, local...)
}

// FieldOf returns the hash field that a local sort key stands for. That of RoleOther is taken
// literally.
func FieldOf(local []byte) []byte {
	if roleInKey(local) == RoleElement {
		return bytes.TrimPrefix(local, []byte(markName))
	}
	return local
}

// FieldSortKey returns the local sort key of a hash field.
func FieldSortKey(field []byte) []byte {
	if mark := escape(field); mark != nil {
		return append(mark, field...)
	}
	return field
}

// InGeneration reports whether a local sort key has the form of those in a later generation.
func InGeneration(local []byte) bool {
	return len(local) > len(markGeneration)+8 && bytes.HasPrefix(local, []byte(markGeneration))
}

// IsPositional reports whether a local sort key has the form of a chunk, a list's element, a score
// or a stream's entry. Such a record means nothing without the rest of its key.
func IsPositional(local []byte) bool {
	if len(local) < 2+8 {
		return false
	}
	mark := string(local[:2])
	_, isChunk := chunkOffset(local)
	return isChunk || mark == markScore || mark == markStream || mark == markList && len(local) == 2+8 || InGeneration(local)
}

// ExactExpiry returns the Unix milliseconds in a record of RoleExact, or 0 if they do not belong to
// its expiry, given in Unix seconds.
func ExactExpiry(value []byte, expires int64) int64 {
	if at := decodeMillis(value); at > 0 && (min(at, LastRounded)+999)/1000 == expires {
		return at
	}
	return 0
}

// Outline is the part of a head that shows whether the records of its key are complete.
type Outline struct {
	Kind Kind
	// Count is the number of elements, or of a stream's entries; -1 for a hash, whose fields come
	// and go without its head, and for a string, whose chunks are not counted.
	Count int64
	// Extended says that the key's expiry is ExpiresAt, in Unix milliseconds, and not that of the
	// records.
	Extended  bool
	ExpiresAt int64
}

// OutlineOf reads the value of a record with RoleHead.
func OutlineOf(value []byte) Outline {
	h := parseHead(value)
	o := Outline{Kind: h.kind, Count: h.count, Extended: h.extended, ExpiresAt: h.expiresAt}
	switch h.kind {
	case KindList:
		o.Count = h.length()
	case KindString, KindHash:
		o.Count = -1
	}
	return o
}

// Elements returns the number of the piece's items that Outline.Count counts.
func (p *Piece) Elements() (n int64) {
	for i := range p.Items {
		if _, entry := p.Items[i].Stream.(EntryPart); entry || p.Kind != KindStream {
			n++
		}
	}
	return n
}

// HeadSortKey returns the sort key of the head of a key that is stored under a hash key.
func HeadSortKey(hash, name []byte) []byte { return AppendSortKey(nil, hash, name, []byte(markHead)) }
