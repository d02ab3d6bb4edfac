package txn

import (
	"maps"
	"math/bits"
)

// Range is the hashes of the partition Index among Count partitions.
type Range struct{ Index, Count int32 }

// Contains reports whether a hash is in the range.
func (r Range) Contains(hash uint64) bool { return hash%uint64(r.Count) == uint64(r.Index) }

// lockOrder orders the ranges for locking. Only a power of two is split, so the halves of a range
// are adjacent and take its place, and coordinators agree on the order during a split.
func (r Range) lockOrder() uint32 { return bits.Reverse32(uint32(r.Index)) }

// otherOverlaps returns the ranges among count partitions that overlap r, except for the one that
// contains the hash r.Index.
func (r Range) otherOverlaps(count int32) (list []Range) {
	step, rest := r.Count, count
	for rest != 0 {
		step, rest = rest, step%rest
	}
	for i := r.Index % step; i < count; i += step {
		if i != r.Index%count {
			list = append(list, Range{i, count})
		}
	}
	return list
}

// Layout is a coordinator's knowledge of the table's ranges, whose counts differ during a split.
type Layout struct {
	ownRange Range
	counts   map[int32]int32 // by the index among own.Count partitions, where the count differs
	isShared bool            // a snapshot refers to counts
}

// RangeOf returns the range of a hash.
func (l Layout) RangeOf(hash uint64) Range {
	index := int32(hash % uint64(l.ownRange.Count))
	if count := l.counts[index]; count != 0 {
		return Range{int32(hash % uint64(count)), count}
	}
	return Range{index, l.ownRange.Count}
}

// Ranges returns the ranges of all hashes.
func (l Layout) Ranges() (all []Range) {
	count := l.ownRange.Count
	for _, other := range l.counts {
		count = max(count, other)
	}
	seen := map[Range]bool{}
	for hash := range uint64(count) {
		r := l.RangeOf(hash)
		if !seen[r] {
			seen[r], all = true, append(all, r)
		}
	}
	return all
}

// snapshot returns a copy that stays unchanged, so that any goroutine may read it.
func (l *Layout) snapshot() Layout {
	l.isShared = true
	return *l
}

// learnCount records that the partition of a range has reported another count.
func (l *Layout) learnCount(r Range, count int32) {
	if r.Count >= l.ownRange.Count && l.RangeOf(uint64(r.Index)).Count == count {
		return // another transaction has found that out
	}
	if l.counts == nil {
		l.counts = map[int32]int32{}
	} else if l.isShared {
		l.counts = maps.Clone(l.counts)
	}
	l.isShared = false
	for _, o := range append(r.otherOverlaps(l.ownRange.Count), Range{Index: r.Index % l.ownRange.Count}) {
		if o.Index != l.ownRange.Index {
			l.counts[o.Index] = count
		}
	}
}
