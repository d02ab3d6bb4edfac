package route

import "slices"

// Share is a part of the hash space: the hashes that leave the remainder Index when they are
// divided by Count.
type Share struct{ Index, Count int32 }

// Hash returns the partition hash for a request that must cover the whole share. A partition that
// has been split since refuses it, because this hash has gone to one of its children.
func (s Share) Hash() uint64 { return uint64(s.Index) + uint64(s.Count) }

// Share returns the share of a partition. That of a parent includes its unfinished child.
func (m *Map) Share(part int32) Share {
	n := int32(len(m.Entries))
	if part < n/2 && m.Entries[part+n/2].Ballot < 0 {
		n /= 2
	}
	return Share{part, n}
}

// Walk visits every hash of a table exactly once, while its partitions may be split. The zero value
// has not begun.
type Walk struct {
	app  int32
	left []Visit // the last one is next
}

// Visit is the part of a walk that one partition serves.
type Visit struct {
	Share
	// Position is where the partition continues; nil at first. The halves of a split inherit it.
	Position []byte
}

// Covers reports whether the walk has begun in the table of a map. A table that was merged or got
// another layout is a new one.
func (w *Walk) Covers(m *Map) bool { return w.app == m.App }

// Begin starts over with some partitions of a map, in that order.
func (w *Walk) Begin(m *Map, parts []int32) {
	w.app, w.left = m.App, w.left[:0]
	for _, part := range slices.Backward(parts) {
		w.left = append(w.left, Visit{Share: m.Share(part)})
	}
}

// Serving returns the partitions that serve, which together have all hashes.
func (m *Map) Serving() (parts []int32) {
	for part := range int32(len(m.Entries)) {
		if m.Entries[part].Ballot >= 0 {
			parts = append(parts, part)
		}
	}
	return parts
}

// Done reports whether nothing is left.
func (w *Walk) Done() bool { return len(w.left) == 0 }

// Next returns the next request by a map that the walk covers. It must be called for each attempt.
func (w *Walk) Next(m *Map) Visit {
	for {
		v := &w.left[len(w.left)-1]
		if v.Count >= m.Share(m.Partition(uint64(v.Index))).Count {
			return *v
		}
		lower := Visit{Share{v.Index, 2 * v.Count}, v.Position}
		v.Index, v.Count = v.Index+v.Count, 2*v.Count
		w.left = append(w.left, lower)
	}
}

// Advance takes the result of that request: the next position, which is empty at the end of the
// share.
func (w *Walk) Advance(position []byte) {
	last := len(w.left) - 1
	if len(position) == 0 {
		w.left = w.left[:last]
	} else {
		w.left[last].Position = position
	}
}
