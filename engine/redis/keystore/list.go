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
	var runs listRuns
	if k.runs != nil {
		runs = k.allRuns()
	}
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
	n := int64(len(values))
	switch {
	case runs == nil:
	case left:
		joined := listRuns{{listPlace{k.first, 0}, n}}
		for _, r := range runs {
			joined = joined.with(r)
		}
		k.setRuns(joined)
	default:
		k.setRuns(runs.with(listRun{listPlace{k.last - n, 0}, n}))
	}
	k.Save()
}

// Pop takes an element from an end of a list that is not empty. The caller calls Save.
func (k List) Pop(left bool) []byte {
	i := k.Length() - 1
	if left {
		i = 0
	}
	slot := k.slotOf(k.placeOf(i))
	switch {
	case k.runs != nil && left:
		k.setRuns(k.allRuns().between(1, k.Length()))
	case k.runs != nil:
		k.setRuns(k.allRuns().between(0, i))
	case left:
		k.first++
	default:
		k.last--
	}
	v, _ := k.w.get(slot)
	k.w.remove(slot)
	k.loadAhead(left, len(v.User))
	return v.User
}

// At returns the element at an index within the list.
func (k List) At(i int64) (value []byte, exist bool) {
	v, exist := k.w.get(k.slotOf(k.placeOf(i)))
	return v.User, exist
}

// SetAt replaces the element at an index within the list.
func (k List) SetAt(i int64, value []byte) {
	k.w.put(k.slotOf(k.placeOf(i)), value, k.expire)
	k.Save()
}

// Trim keeps the elements between two indexes within the list, inclusive.
func (k List) Trim(from, to int64) {
	was, n := k.allRuns(), k.Length()
	k.setRuns(was.between(from, to+1))
	later := n-k.Length() > int64(largeCount)
	for _, r := range append(was.between(0, from), was.between(to+1, n)...) {
		// A push overwrites a dead record at a whole position, but would pass one between two.
		if !later || r.start.sub != 0 {
			k.removeRun(r)
		} else if last := r.lastPlace(); last.position == k.first {
			k.removeRun(listRun{last, 1})
		}
	}
	if later {
		k.reclaimLater()
	}
	k.Save()
}

// visitValues visits the elements between two indexes, inclusive. It expects to visit all of them,
// unless searching is set; visit must then not retain them.
func (k List) visitValues(from, to int64, reverse, searching bool, visit func(value []byte) bool) {
	if k.kind == KindNone || from > to {
		return
	}
	p := part{lower: k.slotOf(k.placeOf(from)), upper: k.slotOf(k.placeOf(to).plus(1)), reverse: reverse, recycled: searching}
	if k.runs != nil {
		p.upper = successor(k.slotOf(k.placeOf(to)))
	}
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
		return k.w.search(len(v)) && (!bytes.Equal(v, value) || visit(i-step))
	})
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
