package engine

import (
	"encoding/binary"
	"slices"
)

// Record tags of RocksDB's write-batch representation (db/dbformat.h of RocksDB: kTypeDeletion, kTypeValue). Only these two
// appear in a mutation; the store adds the decree's own record when it applies.
const (
	tagDelete byte = 0x0
	tagPut    byte = 0x1
)

// MaxBatchLen bounds the batches of one Apply together: larger ones are refused. It leaves room for the largest
// mutation beside many ordinary ones, and keeps offsets within 32 bits.
const MaxBatchLen = 512 << 20

// MaxMutationLen bounds the batch of one mutation.
const MaxMutationLen = 384 << 20

// BatchBuilder builds the records of one mutation in RocksDB's write-batch representation without its 12-byte header: a
// little-endian u32 count, then the records. The same bytes are log record, prepare payload and what Store.Apply takes.
// The zero value is ready to use.
type BatchBuilder struct {
	buf   []byte
	redis bool
}

// BatchHeaderLen is the length of the count before the records.
const BatchHeaderLen = 4

// Reset empties the builder and keeps its memory.
func (b *BatchBuilder) Reset() { b.buf, b.redis = b.buf[:0], false }

// HasRedisKeys reports whether Put has been given a record that AnchorsRedisKey accepts.
func (b *BatchBuilder) HasRedisKeys() bool { return b.redis }

// Count is the number of records.
func (b *BatchBuilder) Count() uint32 { return BatchCount(b.buf) }

// BatchCount returns the number of records in a batch.
func BatchCount(batch []byte) uint32 {
	if len(batch) < BatchHeaderLen {
		return 0
	}
	return binary.LittleEndian.Uint32(batch) &^ receiptsFlag
}

// Len is the number of bytes built so far, the count included; 0 for an empty builder.
func (b *BatchBuilder) Len() int { return len(b.buf) }

// Bytes returns the batch, valid until the next call of a method. An empty builder gives nil: an empty mutation.
func (b *BatchBuilder) Bytes() []byte {
	if len(b.buf) == 0 {
		return nil
	}
	return b.buf
}

// Grow makes room for n more bytes.
func (b *BatchBuilder) Grow(n int) { b.buf = slices.Grow(b.buf, n) }

// Truncate drops everything built after a mark taken with Len and Count together.
func (b *BatchBuilder) Truncate(length int, count uint32) {
	b.buf = b.buf[:length]
	if length > 0 {
		binary.LittleEndian.PutUint32(b.buf, count)
	}
}

func (b *BatchBuilder) begin(tag byte, key []byte) {
	if len(b.buf) == 0 {
		b.buf = append(b.buf, 0, 0, 0, 0)
	}
	binary.LittleEndian.PutUint32(b.buf, binary.LittleEndian.Uint32(b.buf)+1)
	b.buf = append(b.buf, tag)
	b.buf = binary.AppendUvarint(b.buf, uint64(len(key)))
	b.buf = append(b.buf, key...)
}

// Put appends a record that stores user data under a raw key in value layout v1.
func (b *BatchBuilder) Put(key []byte, expire uint32, timetag uint64, user []byte) {
	if MayAnchorRedisKey(key) && !b.redis {
		b.redis = AnchorsRedisKey(key, user)
	}
	b.begin(tagPut, key)
	b.buf = binary.AppendUvarint(b.buf, uint64(ValueHeaderLen+len(user)))
	b.buf = AppendValueHeader(b.buf, expire, timetag)
	b.buf = append(b.buf, user...)
}

// Tombstone appends a record that says when a raw key was deleted. Readers take it for an expired
// one; compactions keep it for TombstoneLife.
func (b *BatchBuilder) Tombstone(key []byte, timetag uint64) {
	b.Put(key, tombstoneExpire, timetag|1, nil)
}

// WeakTombstone appends a tombstone that no client has asked for, and whose timetag may be earlier
// than the timestamp at which it is written. Its value is that timestamp.
func (b *BatchBuilder) WeakTombstone(key []byte, timetag uint64, written int64) {
	var value [weakTombstoneLen]byte
	binary.BigEndian.PutUint64(value[:], uint64(written))
	b.Put(key, tombstoneExpire, timetag|1, value[:])
}

// Delete appends a record that removes a raw key.
func (b *BatchBuilder) Delete(key []byte) { b.begin(tagDelete, key) }
