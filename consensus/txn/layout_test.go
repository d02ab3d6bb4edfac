package txn

import (
	"slices"
	"testing"
)

func TestOtherOverlapsCoverTheRestOfARange(t *testing.T) {
	for before := int32(1); before <= 12; before++ {
		for after := int32(1); after <= 12; after++ {
			r := Range{before - 1, before}
			var want []Range
			for i := range after {
				for hash := uint64(i); hash < uint64(before*after) && i != r.Index%after; hash += uint64(after) {
					if r.Contains(hash) {
						want = append(want, Range{i, after})
						break
					}
				}
			}
			if got := r.otherOverlaps(after); !slices.Equal(got, want) {
				t.Errorf("%v among %d: got %v, want %v", r, after, got, want)
			}
		}
	}
}

func TestSplitKeepsTheLockOrder(t *testing.T) {
	for i := range int32(8) {
		whole, upper := Range{i, 8}.lockOrder(), Range{i + 8, 16}.lockOrder()
		for j := range int32(8) {
			if other := (Range{j, 8}).lockOrder(); j != i && other < whole != (other < upper) {
				t.Errorf("partition %d is between the halves of %d", j, i)
			}
		}
	}
}

func TestLayoutLearnsCounts(t *testing.T) {
	with := func(l Layout, r Range, count int32) Layout {
		l.learnCount(r, count)
		return l.snapshot()
	}
	start := Layout{ownRange: Range{0, 4}}
	ahead, behind := with(start, Range{1, 4}, 8), with(start, Range{3, 4}, 2)
	for _, c := range []struct {
		layout Layout
		hash   uint64
		want   Range
	}{
		{start, 5, Range{1, 4}},
		{ahead, 5, Range{5, 8}},
		{ahead, 9, Range{1, 8}},
		{ahead, 6, Range{2, 4}},
		{behind, 3, Range{1, 2}},
		{with(behind, Range{1, 2}, 4), 3, Range{3, 4}},
		{with(start, Range{0, 2}, 8), 4, Range{0, 4}}, // the home knows its own count
	} {
		if got := c.layout.RangeOf(c.hash); got != c.want {
			t.Errorf("%v: hash %d is in %v, want %v", c.layout, c.hash, got, c.want)
		}
	}
}

func TestLayoutIsNotCopiedForEachPartition(t *testing.T) {
	const count = 4096
	allocations := testing.AllocsPerRun(1, func() {
		l := Layout{ownRange: Range{0, count}}
		l.snapshot()
		for i := range int32(count) {
			l.learnCount(Range{i, count}, 2*count)
		}
	})
	if allocations > 2*count {
		t.Errorf("%v allocations for %d partitions", allocations, count)
	}
}
