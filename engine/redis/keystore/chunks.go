package keystore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math/bits"

	"pegasus/engine"
	"pegasus/netcore/clusterversion"
)

// A string in chunks has no record under the empty sort key. It has an extended head with its
// length and the size of its chunks, and a markChunk record for each chunk that is not all zeros.
// That record leaves out trailing zeros. Expiry, deletion and staging are those of other keys with
// an extended head.
//
// Native clients may keep other sort keys beside a string, which the deletion of a key with a head
// would remove. So such a string stays one record, or becomes one again (nativestring.go).

const (
	// ChunkAbove is the default length above which a change in place divides a string.
	ChunkAbove = 4 << 10
	// usualChunk is the size of a chunk unless the name of the key is long.
	usualChunk   = 1 << 10
	largestChunk = 1 << 20

	offsetLen = 8
)

// IsChunked reports whether the key is a string in chunks.
func (h *head) IsChunked() bool { return h.kind == KindString && h.extended }

// hasValidChunks reports whether a head of a string has a usable length and chunk size.
func (h *head) hasValidChunks() bool {
	return 0 <= h.size && h.size <= MaxChunked && 0 < h.chunk && h.chunk <= largestChunk
}

func (w *Tx) chunkAbove() int64 { return int64(cmp.Or(w.Env.RedisChunkAbove, ChunkAbove)) }

// chunkSize returns the size of the chunks of a new string. Each record repeats the key's name, so
// a long name gets larger chunks.
func (k *Key) chunkSize() int64 {
	if n := k.PrefixLen(); n > usualChunk/4 {
		return 4 << bits.Len(uint(n))
	}
	return min(k.w.chunkAbove(), usualChunk)
}

// chunkAt returns the raw key of the chunk that starts at an offset.
func (k *Key) chunkAt(offset int64) []byte {
	return k.raw([]byte(markChunk), binary.BigEndian.AppendUint64(k.w.buffer(offsetLen), uint64(offset)))
}

func (k *Key) chunkRange() keyRange { return startingWith(k.raw([]byte(markChunk))) }

// chunkOffset parses the sort key of a chunk, without its generation.
func chunkOffset(sort []byte) (offset int64, ok bool) {
	rest, ok := bytes.CutPrefix(sort, []byte(markChunk))
	if !ok || len(rest) != offsetLen || binary.BigEndian.Uint64(rest) >= MaxChunked {
		return 0, false
	}
	return int64(binary.BigEndian.Uint64(rest)), true
}

// withoutGeneration removes the generation from a sort key that has no hash tag prefix.
func withoutGeneration(local []byte) []byte {
	if InGeneration(local) {
		return local[len(markGeneration)+8:]
	}
	return local
}

// fewChunks is the number of chunks up to which lookups are cheaper than a range read.
const fewChunks = 3

// eachChunk is Str.Parts for a range within the string.
func (k *Key) eachChunk(from, to int64, visit func(at int64, part []byte) bool) {
	clipped := func(at int64, data []byte) bool {
		low, high := max(from, at), min(to, at+int64(len(data)))
		return low >= high || visit(low, data[low-at:high-at])
	}
	first := from - from%k.chunk
	n := (to - first + k.chunk - 1) / k.chunk
	if n <= fewChunks {
		for at := first; at < to; at += k.chunk {
			if !clipped(at, k.loadChunk(k.chunkAt(at))) {
				break
			}
		}
		return
	}
	all := part{lower: k.chunkAt(first), upper: k.chunkAt(to), passing: true, expect: int(min(n, firstRows))}
	k.w.eachOf(all, func(raw []byte, v engine.Value) bool {
		at, ok := chunkOffset(k.sortKey(raw))
		return !ok || at%k.chunk != 0 || clipped(at, v.User[:min(int64(len(v.User)), k.chunk)])
	})
}

func (k *Key) loadChunk(raw []byte) []byte {
	if v, exist := k.w.get(raw); exist {
		return v.User[:min(int64(len(v.User)), k.chunk)]
	}
	return nil
}

// writeChunks stores data at an offset. The chunks from k.unwritten on are known to be absent.
func (k *Key) writeChunks(data []byte, at int64) {
	k.str = nil
	for len(data) > 0 {
		start, skip := at-at%k.chunk, int(at%k.chunk)
		n := min(len(data), int(k.chunk)-skip)
		raw, value := k.chunkAt(start), data[:n]
		var old []byte
		if start < k.unwritten {
			old = k.loadChunk(raw)
		}
		if skip > 0 || n < len(old) {
			size := max(len(old), skip+n)
			value = append(k.w.buffer(size), old...)[:size]
			clear(value[len(old):])
			copy(value[skip:], data[:n])
		}
		switch value = trimZeros(value); {
		case bytes.Equal(value, old):
		case len(value) == 0:
			k.w.remove(raw)
		default:
			k.w.put(raw, value, k.expire)
		}
		data, at, k.unwritten = data[n:], at+int64(n), max(k.unwritten, start+k.chunk)
	}
}

func trimZeros(b []byte) []byte {
	for len(b) >= 8 && binary.LittleEndian.Uint64(b[len(b)-8:]) == 0 {
		b = b[:len(b)-8]
	}
	for len(b) > 0 && b[len(b)-1] == 0 {
		b = b[:len(b)-1]
	}
	return b
}

// MayChunk reports whether the cluster version allows strings in chunks.
func (w *Tx) MayChunk() bool { return w.Env.Version >= clusterversion.ChunkedStrings }

// beneath returns the key as its head describes it, whether or not a string hides that.
func (k *Key) beneath() *Key {
	under := &Key{w: k.w, name: k.name, hash: k.hash, prefix: k.prefix}
	under.openHead()
	return under
}

// mayDivide reports whether a string under the key's name can be stored in chunks, once Assign has
// removed the key's present records.
func (k *Key) mayDivide() bool {
	switch {
	case !k.w.MayChunk() || len(k.hash) == 0:
		return false
	case k.extended || k.hasHead && k.kind != KindForeign:
		return true
	}
	under := k.beneath()
	return under.IsChunked() || under.kind == KindNone && !under.HasElements()
}

// divide gives a plain string or an absent key the form of a string in chunks, if it may have it.
// The caller stores the head.
func (k *Key) divide() {
	if !k.mayDivide() {
		return
	}
	k.Become(KindString)
	value, e := k.str, k.Expiry()
	k.endRecordExpiry()
	k.w.remove(k.home())
	*k = *k.beneath()
	if k.IsChunked() { // the string was hiding it
		k.drop()
	}
	k.purge()
	if !k.dropped {
		k.head = head{}
	}
	k.kind, k.extended, k.expire = KindString, true, k.w.lasting()
	k.size, k.chunk, k.unwritten = int64(len(value)), k.chunkSize(), 0
	k.setExpiresAt(e)
	k.writeChunks(value, 0)
}

// readChunks adds the items of a piece, from an encoded offset on.
func (k *Key) readChunks(from []byte, b *pieceBuilder) {
	end := decodeMillis(from) // of the items so far
	k.Str().Parts(end, k.size, func(at int64, part []byte) bool {
		added := b.add(Item{Gap: at - end, Value: part}, encodeMillis(end))
		if added {
			end = at + int64(len(part))
		}
		return added
	})
	if b.Last && (end < k.size || len(b.Items) == 0) {
		b.add(Item{Gap: k.size - end}, encodeMillis(end))
	}
}

// appendItems adds the items of a piece to a string in chunks.
func (k *Key) appendItems(items []Item) {
	for _, i := range items {
		at := k.size + i.Gap
		if k.size = at + int64(len(i.Value)); k.size > MaxChunked {
			k.w.Stop(ErrTooLarge)
			return
		}
		k.writeChunks(i.Value, at)
	}
}

// checkChunks finds chunks that do not fit the head. Two clusters that write one string can leave
// some beyond the length.
func (in *inspection) checkChunks() {
	k := in.k
	in.each(k.chunkRange(), func(raw []byte, v engine.Value) {
		at, ok := chunkOffset(k.sortKey(raw))
		end := at + int64(len(v.User))
		if !ok || at%k.chunk != 0 || int64(len(v.User)) > k.chunk || end > MaxChunked {
			in.discard(raw, "a record is no valid chunk")
			return
		}
		if end > k.size {
			in.found("a chunk lies beyond the length in the head")
			k.size = end
		}
		in.checkExpiry(raw, v)
	})
}
