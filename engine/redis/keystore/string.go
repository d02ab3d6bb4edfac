package keystore

import (
	"bytes"
	"iter"
)

// A string is one record until a change in place finds it larger than ChunkAbove. It is then stored
// in chunks (chunks.go) until it is replaced as a whole.

const (
	// MaxString is the maximum length of a string that is read or written as a whole.
	MaxString = 64 << 20
	// MaxChunked is the maximum length of a string in chunks.
	MaxChunked = 512 << 20
)

// ErrStringTooLong stops a transaction that needs all of a string that exceeds MaxString.
const ErrStringTooLong LimitError = "the string has more than 64 MiB; read it in parts with GETRANGE"

// Str is the view of a string, or of an absent key as an empty string. Its methods cost as much as
// the part that they touch.
type Str struct{ *Key }

// Str returns the view of a string.
func (k *Key) Str() Str { return Str{k} }

// Bytes returns the value of a string, or nil. The caller must not change it.
func (k *Key) Bytes() []byte {
	if k.IsChunked() && k.str == nil {
		k.str = k.Str().Slice(0, k.size)
	}
	return k.str
}

// Len returns the length in bytes.
func (k Str) Len() int64 {
	if k.IsChunked() {
		return k.size
	}
	return int64(len(k.str))
}

// Equals reports whether the key is a string with a value.
func (k Str) Equals(value []byte) bool {
	return k.kind == KindString && k.Len() == int64(len(value)) && bytes.Equal(k.Bytes(), value)
}

// Parts visits the stored parts of the bytes in [from, to) in order, until visit returns false. All
// other bytes are zero. visit must not change a part.
func (k Str) Parts(from, to int64, visit func(at int64, part []byte) bool) {
	switch to = min(to, k.Len()); {
	case from >= to:
	case k.IsChunked():
		k.eachChunk(from, to, visit)
	default:
		visit(from, k.str[from:to])
	}
}

// ReadAt fills dst with the bytes from an offset on. Those beyond the end are zero.
func (k Str) ReadAt(dst []byte, from int64) {
	clear(dst)
	k.Parts(from, from+int64(len(dst)), func(at int64, part []byte) bool {
		copy(dst[at-from:], part)
		return true
	})
}

// Slice returns the bytes in [from, to), which lie within the string. The caller must not change
// them.
func (k Str) Slice(from, to int64) []byte {
	if !k.IsChunked() {
		return k.str[from:to]
	}
	if to-from > MaxString {
		k.w.Stop(ErrStringTooLong)
	}
	k.w.reserve(int(to - from))
	if k.w.Stopped() {
		return nil
	}
	value := k.w.buffer(int(to - from))[:to-from]
	k.ReadAt(value, from)
	return value
}

// claim charges work, and asks Room for a buffer that is not yet part of the footprint.
func (s *Stored) claim(size, units int) {
	s.bytes += size
	s.Charge(units)
	s.bytes -= size
}

// reserve accounts for a buffer before it is allocated and filled.
func (s *Stored) reserve(size int) { s.claim(size, size/BytesPerUnit) }

// Hold accounts for the memory of a result that a command builds in order to write it.
func (w *Tx) Hold(size int) {
	if size > MaxWriteBytes {
		w.Stop(ErrTooLarge)
	}
	w.claim(size, 0)
}

// Prepare starts a change in place, after which the string has at least a length. It returns false,
// and changes nothing, if the string cannot be that long. The caller calls WriteAt and then Save.
func (k Str) Prepare(length int64) bool {
	if length = max(length, k.Len()); length > MaxChunked {
		return false
	}
	if !k.IsChunked() && length > k.w.chunkAbove() {
		k.divide()
	}
	switch {
	case k.IsChunked():
		k.size, k.str = length, nil
	case length > MaxString:
		return false
	default:
		k.Become(KindString)
		k.w.reserve(int(length))
		k.str = append(make([]byte, 0, length), k.str...)[:length]
	}
	return true
}

// WriteAt replaces bytes within the length that Prepare was given. data must stay unchanged.
func (k Str) WriteAt(data []byte, at int64) {
	if k.IsChunked() {
		k.writeChunks(data, at)
		return
	}
	copy(k.str[at:], data)
}

// Save ends a change in place.
func (k Str) Save() {
	if k.IsChunked() {
		k.Key.Save()
		return
	}
	k.SetValue(k.str)
}

// AssignSparse replaces the key with a string that is written as if in place. parts yields the
// bytes that may differ from zero, and must not read the key. The result is that of Prepare.
func (k Str) AssignSparse(length int64, e Expiry, parts iter.Seq2[int64, []byte]) bool {
	if length > MaxChunked || length > MaxString && !k.mayDivide() {
		return false
	}
	k.Assign(nil, e)
	k.Prepare(length)
	for at, part := range parts {
		k.WriteAt(part, at)
	}
	k.Save()
	return true
}

// copyTo is CopyTo for a string.
func (k Str) copyTo(to *Key) {
	if k.IsChunked() {
		to.Str().assignCopy(k.size, k.Expiry(), k.all)
	} else {
		to.Assign(k.str, k.Expiry())
	}
}

// all yields the stored parts of the whole string.
func (k Str) all(yield func(at int64, part []byte) bool) { k.Parts(0, k.Len(), yield) }

// assignCopy is AssignSparse that stops the transaction if the string is too long.
func (k Str) assignCopy(length int64, e Expiry, parts iter.Seq2[int64, []byte]) {
	if !k.AssignSparse(length, e, parts) {
		k.w.Stop(ErrTooLarge)
	}
}
