package keystore

import (
	"bytes"
	"errors"

	"pegasus/engine"
	"pegasus/engine/rrdb"
)

// The iterators of a NativeView. The records of a string in chunks lie between its empty sort key
// and markList. An iterator that meets one of them returns the string, and seeks past the others.

// NewIterator implements engine.Reader.
func (v *nativeView) NewIterator(o engine.IterOptions) (engine.Iterator, error) {
	if o.Tier == engine.TierCache {
		it, err := v.Store.NewIterator(o)
		if err != nil {
			return nil, err
		}
		return &cachedScan{Iterator: it, view: v, blocked: startsWithinString(&o) != nil}, nil
	}
	s, err := v.snapshot()
	if err != nil {
		return nil, err
	}
	it := s.newScan(o)
	it.ownsSnapshot = true
	return it, nil
}

// NewIterator implements engine.Reader.
func (s *nativeSnapshot) NewIterator(o engine.IterOptions) (engine.Iterator, error) {
	return s.newScan(o), nil
}

func (s *nativeSnapshot) newScan(o engine.IterOptions) *nativeScan {
	o.Lower, o.Upper = bytes.Clone(o.Lower), bytes.Clone(o.Upper)
	return &nativeScan{snapshot: s, left: o, lower: o.Lower, suspect: startsWithinString(&o)}
}

// suspectedString returns the raw key of the string that a record could be a part of, or nil.
func suspectedString(raw []byte) []byte {
	prefix := KeyPrefix(raw)
	if rest := raw[len(prefix):]; len(rest) < 2 || rest[0] != 0 || rest[1] < markStage[1] || rest[1] > markChunk[1] {
		return nil
	}
	return prefix
}

// startsWithinString returns the raw key of a string that a reverse scan includes although it may
// exclude the string's records, or nil.
func startsWithinString(o *engine.IterOptions) []byte {
	if !o.Reverse {
		return nil
	}
	if prefix := KeyPrefix(o.Upper); len(prefix) < len(o.Upper) && string(o.Upper[len(prefix):]) <= markList {
		return prefix
	}
	return nil
}

// cachedScan is the iterator for engine.TierCache. It assembles nothing.
type cachedScan struct {
	engine.Iterator
	view    *nativeView
	blocked bool
}

// Next implements engine.Iterator. A slice may end before the head of a string, or cut the head's
// value, so only the complete head of another type is certainly harmless.
func (it *cachedScan) Next(rows *engine.Rows, l engine.SliceLimit) (more bool, o engine.Outcome, err error) {
	if it.blocked {
		return false, engine.WouldBlock, nil
	}
	if more, o, err = it.Iterator.Next(rows, l); o != engine.Found {
		return more, o, err
	}
	var last []byte
	for c := rows.Cursor(); c.Next(); {
		prefix := suspectedString(c.Key)
		if prefix == nil {
			continue
		}
		v, _ := engine.ParseValue(it.view.env.DataVersion, c.Value)
		isHead := string(c.Key[len(prefix):]) == markHead
		_, isChunk := chunkOffset(withoutGeneration(c.Key[len(prefix):]))
		switch {
		case engine.Expired(v.Expire, it.view.env.NowEpoch):
		case isChunk, isHead && isChunkedHead(v.User):
			return false, engine.WouldBlock, nil
		case isHead && !l.KeysOnly, !isHead && bytes.Equal(prefix, last):
		default:
			last = prefix
			if !it.isOtherKey(prefix, isHead, v.Timetag) {
				return false, engine.WouldBlock, nil
			}
		}
	}
	return more, o, nil
}

// isOtherKey reports whether memory shows that a key is not a string in chunks. For a row that is
// the head, the store must still have that version.
func (it *cachedScan) isOtherKey(prefix []byte, isHead bool, timetag uint64) bool {
	p := probes.Get().(*probe)
	defer p.release()
	p.gets.Add(p.headOf(prefix))
	it.view.Store.MultiGet(&p.gets, engine.TierCache)
	head, excluded := p.excludesChunks(&it.view.env, 0)
	return excluded && (!isHead || head.Timetag == timetag)
}

// nativeScan is the iterator over a snapshot.
type nativeScan struct {
	snapshot     *nativeSnapshot
	ownsSnapshot bool
	lower        []byte             // of the whole scan
	left         engine.IterOptions // the range at which stored is opened
	stored       engine.Iterator
	rowLimit     int    // lowers the size of slices after a seek; 0: no limit
	suspect      []byte // the raw key of a string that is to be examined next
	cleared      []byte // that of the last one that was not in chunks
}

// Next implements engine.Iterator.
func (it *nativeScan) Next(rows *engine.Rows, l engine.SliceLimit) (more bool, o engine.Outcome, err error) {
	rows.Reset()
	if raw := it.suspect; raw != nil {
		it.suspect = nil
		if bytes.Compare(raw, it.lower) >= 0 {
			_, err = it.replace(raw, rows, 0, l.KeysOnly)
		}
	}
	for more = true; more && err == nil && rows.Len() == 0; {
		more, err = it.slice(rows, l)
	}
	if err != nil {
		return false, engine.Failed, err
	}
	return more, engine.Found, nil
}

// slice reads stored records up to the first string in chunks. It may yield no row.
func (it *nativeScan) slice(rows *engine.Rows, l engine.SliceLimit) (more bool, err error) {
	if it.stored == nil {
		if it.left.Lower != nil && it.left.Upper != nil && bytes.Compare(it.left.Lower, it.left.Upper) >= 0 {
			return false, nil
		}
		if it.stored, err = it.snapshot.stored.NewIterator(it.left); err != nil {
			return false, err
		}
	}
	if it.rowLimit = 4 * it.rowLimit; it.rowLimit > maxRows {
		it.rowLimit = 0
	} else if it.rowLimit > 0 && (l.MaxRows == 0 || l.MaxRows > it.rowLimit) {
		l.MaxRows = it.rowLimit
	}
	if more, _, err = it.stored.Next(rows, l); err != nil {
		return false, err
	}
	n := 0
	for c := rows.Cursor(); c.Next(); n++ {
		raw := suspectedString(c.Key)
		if raw == nil || bytes.Equal(raw, it.cleared) || it.isOtherHead(c.Key[len(raw):], c.Value, l.KeysOnly) {
			continue
		}
		if replaced, err := it.replace(bytes.Clone(raw), rows, n, l.KeysOnly); replaced || err != nil {
			return true, err
		}
	}
	return more, nil
}

// isOtherHead spares the lookup of a head that the row itself shows.
func (it *nativeScan) isOtherHead(sort, stored []byte, keysOnly bool) bool {
	v, _ := engine.ParseValue(it.snapshot.view.env.DataVersion, stored)
	return !keysOnly && string(sort) == markHead && !isChunkedHead(v.User)
}

// replace reports whether a raw key is that of a string in chunks. It then keeps the first n rows,
// adds the string if it is in range, and seeks past its records.
func (it *nativeScan) replace(raw []byte, rows *engine.Rows, n int, keysOnly bool) (bool, error) {
	inRange := bytes.Compare(raw, it.lower) >= 0
	stored, err := it.snapshot.lookUp(raw, inRange && !keysOnly)
	if err != nil && !errors.Is(err, rrdb.ErrTooLong) {
		return false, err
	}
	if stored == nil {
		it.cleared = raw
		return false, nil
	}
	rows.Truncate(n)
	if inRange {
		rows.Append(raw, stored)
	}
	it.closeStored()
	it.rowLimit = 2
	if it.left.Reverse {
		it.left.Upper = raw
	} else {
		it.left.Lower = append(raw, markList...)
	}
	return true, nil
}

func (it *nativeScan) closeStored() {
	if it.stored != nil {
		it.stored.Close()
		it.stored = nil
	}
}

// Close implements engine.Iterator.
func (it *nativeScan) Close() {
	it.closeStored()
	if it.ownsSnapshot {
		it.snapshot.Close()
	}
}
