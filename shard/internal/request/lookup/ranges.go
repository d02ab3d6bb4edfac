package lookup

import (
	"bytes"
	"encoding/binary"

	"pegasus/engine"
	"pegasus/engine/redis/keystore"
)

// rangeIterator caches the first slices of a range within one Redis key, because an iterator of the
// store costs several times as much as the rest of a short command.
//
// The cache has a version for each such key, under its keystore.KeyPrefix. A write drops the
// version, and the next read assigns a new one. Slices are cached under the version, so outdated
// ones are never found again.
type rangeIterator struct {
	reader  *reader
	rest    engine.IterOptions // the range after the slices so far, as long as they are cached
	prefix  int                // length of the key's prefix in the bounds
	version uint64
	room    int             // bytes that may still be cached
	store   engine.Iterator // nil until a slice is missing

	key, value []byte
}

// maxCachedRange is how many bytes of a range are cached, so that long reads do not evict the rest.
const maxCachedRange = 8 << 10

// A cached slice has a byte that says whether more follow, the number of rows, the lengths of the
// last row's key and value, and the arena of the rows, which ends with these.
const sliceHeader = 1 + 4 + 2 + 2

// NewIterator implements engine.Reader.
func (r *reader) NewIterator(o engine.IterOptions) (engine.Iterator, error) {
	prefix := keystore.RangePrefix(o.Lower, o.Upper)
	if prefix == nil || o.NoFillCache || len(o.Lower)+len(o.Upper) > maxCachedRange {
		return r.source.store.NewIterator(o)
	}
	if len(r.free) == 0 {
		r.free = append(r.free, &rangeIterator{reader: r})
	}
	it := r.free[len(r.free)-1]
	r.free = r.free[:len(r.free)-1]
	o.Lower, o.Upper = append(it.rest.Lower[:0], o.Lower...), append(it.rest.Upper[:0], o.Upper...)
	it.rest, it.prefix, it.version, it.room = o, len(prefix), r.versionOf(prefix), maxCachedRange
	return it, nil
}

func (r *reader) versionOf(prefix []byte) uint64 {
	s := r.source
	for s.ranges == 0 {
		s.ranges = r.rows.Tenant()
	}
	if version, ok := r.rows.Get(s.ranges, prefix); ok {
		return binary.LittleEndian.Uint64(version)
	}
	r.version++
	var room [8]byte
	r.rows.Put(s.ranges, prefix, binary.LittleEndian.AppendUint64(room[:0], r.version))
	return r.version
}

// Next implements engine.Iterator.
func (it *rangeIterator) Next(rows *engine.Rows, l engine.SliceLimit) (more bool, o engine.Outcome, err error) {
	cache, s := it.reader.rows, it.reader.source
	if it.store == nil {
		if slice, ok := cache.Get(s.ranges, it.sliceKey(l)); ok {
			rows.SetArena(append(rows.Arena()[:0], slice[sliceHeader:]...), int(binary.LittleEndian.Uint32(slice[1:])))
			it.room -= len(rows.Arena())
			end := len(slice) - int(binary.LittleEndian.Uint16(slice[7:]))
			it.advance(slice[end-int(binary.LittleEndian.Uint16(slice[5:])) : end])
			return slice[0] != 0, engine.Found, nil
		}
		if it.store, err = s.store.NewIterator(it.rest); err != nil {
			return false, engine.Failed, err
		}
	}
	more, o, err = it.store.Next(rows, l)
	if more && rows.Len() == 0 { // its successor has the same key
		return more, o, err
	}
	if it.room -= len(rows.Arena()); o == engine.Found && it.room >= 0 {
		it.value = binary.LittleEndian.AppendUint32(append(it.value[:0], flag(more)), uint32(rows.Len()))
		var key, value []byte
		for c := rows.Cursor(); c.Next(); {
			key, value = c.Key, c.Value
		}
		it.value = binary.LittleEndian.AppendUint16(it.value, uint16(len(key)))
		it.value = binary.LittleEndian.AppendUint16(it.value, uint16(len(value)))
		it.value = append(it.value, rows.Arena()...)
		cache.Put(s.ranges, it.sliceKey(l), it.value)
		it.advance(key)
	}
	return more, o, err
}

// sliceKey returns the cache key of the next slice. It starts like an empty hash key, and so
// differs from the keys of versions. The version stands for the prefix of the bounds.
func (it *rangeIterator) sliceKey(l engine.SliceLimit) []byte {
	lower := it.rest.Lower[it.prefix:]
	upper, bounded := bytes.CutPrefix(it.rest.Upper, it.rest.Lower[:it.prefix])
	key := append(it.key[:0], 0, 0, flag(it.rest.Reverse), flag(it.rest.SkipTombstones), flag(l.KeysOnly), flag(bounded))
	for _, n := range [...]uint64{it.version, uint64(l.MaxRows), uint64(l.MaxBytes), uint64(len(lower))} {
		key = binary.AppendUvarint(key, n)
	}
	it.key = append(append(key, lower...), upper...)
	return it.key
}

// advance removes a slice with a last key from the rest of the range.
func (it *rangeIterator) advance(last []byte) {
	switch {
	case len(last) == 0:
	case it.rest.Reverse:
		it.rest.Upper = append(it.rest.Upper[:0], last...)
	default:
		it.rest.Lower = append(append(it.rest.Lower[:0], last...), 0)
	}
}

// Close implements engine.Iterator. It must be called only once.
func (it *rangeIterator) Close() {
	if it.store != nil {
		it.store.Close()
		it.store = nil
	}
	it.reader.free = append(it.reader.free, it)
}

func flag(set bool) byte {
	if set {
		return 1
	}
	return 0
}
