package keystore

import (
	"bytes"
	"slices"
	"sort"
)

// KeyIndex is an ordered set of raw keys, for merging unapplied writes into range reads. It keeps
// the slices that it is given. The zero value is empty.
type KeyIndex struct {
	chunks [][][]byte // in order, each sorted and not empty
}

// maxChunk is the number of keys at which a chunk is split.
const maxChunk = 256

// search returns the position of the first key that is not less than key. It is the end of the last
// chunk if there is none. The index must not be empty.
func (x *KeyIndex) search(key []byte) (chunk, at int, found bool) {
	chunk = sort.Search(len(x.chunks)-1, func(i int) bool {
		keys := x.chunks[i]
		return bytes.Compare(keys[len(keys)-1], key) >= 0
	})
	at, found = slices.BinarySearchFunc(x.chunks[chunk], key, bytes.Compare)
	return chunk, at, found
}

// Add inserts a key, or replaces the slice of an equal one.
func (x *KeyIndex) Add(key []byte) {
	if len(x.chunks) == 0 {
		x.chunks = append(x.chunks, append(make([][]byte, 0, 8), key))
		return
	}
	chunk, at, found := x.search(key)
	if found {
		x.chunks[chunk][at] = key
		return
	}
	keys := slices.Insert(x.chunks[chunk], at, key)
	x.chunks[chunk] = keys
	if len(keys) == maxChunk {
		upper := append(make([][]byte, 0, maxChunk), keys[maxChunk/2:]...)
		clear(keys[maxChunk/2:])
		x.chunks[chunk] = keys[:maxChunk/2]
		x.chunks = slices.Insert(x.chunks, chunk+1, upper)
	}
}

// Remove deletes a key, if it is present.
func (x *KeyIndex) Remove(key []byte) {
	if len(x.chunks) == 0 {
		return
	}
	switch chunk, at, found := x.search(key); {
	case !found:
	case len(x.chunks[chunk]) == 1:
		x.chunks = slices.Delete(x.chunks, chunk, chunk+1)
	default:
		x.chunks[chunk] = slices.Delete(x.chunks[chunk], at, at+1)
	}
}

// Reset removes all keys.
func (x *KeyIndex) Reset() { x.chunks = slices.Delete(x.chunks, 0, len(x.chunks)) }

// Above returns the smallest key greater than key, or equal to it with orEqual; nil if there is
// none. A nil index is empty.
func (x *KeyIndex) Above(key []byte, orEqual bool) []byte {
	if x == nil || len(x.chunks) == 0 {
		return nil
	}
	chunk, at, found := x.search(key)
	if found && !orEqual {
		at++
	}
	switch {
	case at < len(x.chunks[chunk]):
		return x.chunks[chunk][at]
	case chunk+1 < len(x.chunks):
		return x.chunks[chunk+1][0]
	}
	return nil
}

// Below returns the largest key less than key; nil if there is none. A nil index is empty.
func (x *KeyIndex) Below(key []byte) []byte {
	if x == nil || len(x.chunks) == 0 {
		return nil
	}
	switch chunk, at, _ := x.search(key); {
	case at > 0:
		return x.chunks[chunk][at-1]
	case chunk > 0:
		return x.chunks[chunk-1][len(x.chunks[chunk-1])-1]
	}
	return nil
}
