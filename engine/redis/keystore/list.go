package keystore

import (
	"bytes"
	"encoding/binary"

	"pegasus/engine"
)

// List is a key that is a list or absent.
type List struct{ *Key }

// List returns k as a list.
func (k *Key) List() List { return List{k} }

// Length returns the number of elements.
func (k List) Length() int64 { return k.length() }

func (k List) slot(at int64) []byte { return k.raw([]byte(markList), position(at)) }

// Push adds elements at an end, one after the other.
func (k List) Push(values [][]byte, left bool) {
	k.Become(KindList)
	for _, v := range values {
		k.mustExtend = k.mustExtend || k.expire != 0 && int64(len(v))*k.Length() > largeBytes
		if left {
			k.first--
			k.w.put(k.slot(k.first), v, k.expire)
		} else {
			k.w.put(k.slot(k.last), v, k.expire)
			k.last++
		}
	}
	k.Save()
}

// Pop takes an element from an end of a list that is not empty. The caller calls Save.
func (k List) Pop(left bool) []byte {
	at := k.last - 1
	if left {
		at = k.first
		k.first++
	} else {
		k.last--
	}
	slot := k.slot(at)
	v, _ := k.w.get(slot)
	k.w.remove(slot)
	return v.User
}

// At returns the element at an index within the list.
func (k List) At(i int64) (value []byte, exist bool) {
	v, exist := k.w.get(k.slot(k.first + i))
	return v.User, exist
}

// SetAt replaces the element at an index within the list.
func (k List) SetAt(i int64, value []byte) {
	k.w.put(k.slot(k.first+i), value, k.expire)
	k.Save()
}

// Trim keeps the elements between two indexes within the list, inclusive.
func (k List) Trim(from, to int64) { k.keep(k.first+from, k.first+to+1) }

// visitValues visits the elements between two indexes, inclusive. It expects to visit all of them,
// unless searching is set.
func (k List) visitValues(from, to int64, reverse, searching bool, visit func(value []byte) bool) {
	if k.kind == KindNone || from > to {
		return
	}
	p := part{lower: k.slot(k.first + from), upper: k.slot(k.first + to + 1), reverse: reverse}
	if !searching {
		p.expect = int(min(to-from+1, maxRows))
	}
	k.w.eachOf(p, func(_ []byte, v engine.Value) bool { return visit(v.User) })
}

// Values returns the elements between two indexes, inclusive.
func (k List) Values(from, to int64) (all [][]byte) {
	k.visitValues(from, to, false, false, func(value []byte) bool {
		all = append(all, value)
		return true
	})
	return all
}

// Search visits the indexes of the elements that equal a value, from one end of the list. It
// compares at most limit elements.
func (k List) Search(value []byte, reverse bool, limit int64, visit func(i int64) bool) {
	n := min(k.Length(), limit)
	from, i, step := int64(0), int64(0), int64(1)
	if reverse {
		from, i, step = k.Length()-n, k.Length()-1, -1
	}
	k.visitValues(from, from+n-1, reverse, true, func(v []byte) bool {
		i += step
		return !bytes.Equal(v, value) || visit(i-step)
	})
}

// keep shortens a list to the positions from first up to last, which are not all gone.
func (k List) keep(first, last int64) {
	was := k.head
	k.first, k.last = first, last
	if max(first-was.first, 0)+max(was.last-last, 0) > largeCount {
		k.reclaimLater()
	} else {
		for at := was.first; at < first; at++ {
			k.w.remove(k.slot(at))
		}
		for at := last; at < was.last; at++ {
			k.w.remove(k.slot(at))
		}
	}
	k.Save()
}

// Splice replaces the elements from one index up to another, and shifts the shorter side.
func (k List) Splice(from, to int64, with [][]byte) {
	growth := int64(len(with)) - (to - from)
	if k.Length()+growth == 0 {
		k.Clear()
		return
	}
	first, last, at := k.first, k.last, k.first+from
	if from < k.Length()-to {
		first -= growth
		at, with = first, append(k.Values(0, from-1), with...)
	} else {
		last += growth
		with = append(with, k.Values(to, k.Length()-1)...)
	}
	for i, value := range with {
		k.w.put(k.slot(at+int64(i)), value, k.expire)
	}
	k.keep(first, last)
}

// position encodes the position of a list element. Lists start in the middle and grow both ways.
func position(at int64) []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(at)^1<<63)
}

// read adds the elements from an encoded position on, or from the start if it is nil.
func (k List) read(from []byte, b *pieceBuilder) {
	lower := k.slot(k.first)
	if at := k.raw([]byte(markList), from); bytes.Compare(at, lower) > 0 {
		lower = at
	}
	k.w.each(lower, k.slot(k.last), false, func(raw []byte, v engine.Value) bool {
		return b.add(Item{Value: v.User}, k.sortKey(raw)[len(markList):])
	})
}
