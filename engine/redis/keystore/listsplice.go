package keystore

import (
	"cmp"
	"slices"

	"pegasus/engine"
	"pegasus/netcore/clusterversion"
)

const (
	// maxListRuns bounds the size of a head. Joining two runs then moves less than a hundredth of
	// the list.
	maxListRuns = 256
	// fewMoves is the number of elements that a list moves rather than have runs.
	fewMoves = 16
)

// shift is a run and the place at which it starts after a change.
type shift struct {
	listRun
	to       listPlace
	inserted bool // it is the new element, which has no place yet
}

func (s shift) moves() bool { return s.inserted || s.to != s.start }

func appendShifts(all []shift, runs listRuns) []shift {
	for _, r := range runs {
		all = append(all, shift{listRun: r, to: r.start})
	}
	return all
}

// Remove removes the elements at ascending indexes.
func (k List) Remove(indexes []int64) {
	if int64(len(indexes)) == k.Length() {
		k.Clear()
		return
	}
	var kept listRuns
	passed := int64(0) // the index of the first element of r
	for _, r := range k.allRuns() {
		for len(indexes) > 0 && indexes[0] < passed+r.n {
			before := indexes[0] - passed
			kept = kept.with(listRun{r.start, before})
			k.w.remove(k.slotOf(r.start.plus(before)))
			r, passed, indexes = listRun{r.start.plus(before + 1), r.n - before - 1}, indexes[0]+1, indexes[1:]
		}
		kept, passed = kept.with(r), passed+r.n
	}
	k.rearrange(appendShifts(nil, kept), nil)
}

// Insert inserts an element before the one at an index, or at the end.
func (k List) Insert(i int64, value []byte) {
	if i == 0 || i == k.Length() {
		k.Push([][]byte{value}, i == 0)
		return
	}
	runs := k.allRuns()
	before, after := runs.between(0, i), runs.between(i, k.Length())
	added := shift{listRun: listRun{n: 1}, to: placeBetween(before[len(before)-1].lastPlace(), after[0].start), inserted: true}
	all := appendShifts(append(appendShifts(nil, before), added), after)
	for j := len(before) + 1; j < len(all); j++ {
		if taken := all[j-1].to.plus(all[j-1].n - 1); !taken.less(all[j].to) {
			all[j].to = taken.plus(1)
		}
	}
	k.rearrange(all, value)
}

// placeBetween returns a place after left. It is right if there is none between them.
func placeBetween(left, right listPlace) listPlace {
	switch {
	case left.position+1 < right.position:
		return listPlace{left.position + 1, 0}
	case left.sub != 0:
		return left.plus(1)
	case left.position == right.position:
		return listPlace{left.position, max(right.sub-1, 1)}
	}
	return listPlace{left.position, firstSub}
}

// rearrange gives the list the runs of a change, and saves it. inserted is its new element, if any.
func (k List) rearrange(all []shift, inserted []byte) {
	anchor, n := 0, int64(0)
	staying := func(s shift) int64 {
		if s.inserted || s.start.sub != 0 {
			return 0
		}
		return s.n
	}
	for i, s := range all {
		n += s.n
		if staying(s) > staying(all[anchor]) {
			anchor = i
		}
	}
	if moved := n - staying(all[anchor]); k.mayHaveRuns() && moved > fewMoves {
		joinShortRuns(all)
	} else {
		closeGaps(all, anchor)
	}
	k.move(all, inserted)
	k.Save()
}

func (k List) mayHaveRuns() bool { return k.w.Env.Version >= clusterversion.ListGaps }

// closeGaps makes one run of all, around the one that stays where it is.
func closeGaps(all []shift, anchor int) {
	next := all[anchor].start.position
	for _, s := range all[:anchor] {
		next -= s.n
	}
	for i := range all {
		all[i].to, next = listPlace{next, 0}, next+all[i].n
	}
}

// joinShortRuns appends the shortest runs to their predecessors until maxListRuns remain. A run
// between two positions cannot follow one of whole positions, for lack of room. All others can, and
// they are at least half.
func joinShortRuns(all []shift) {
	if len(all) <= maxListRuns {
		return
	}
	var joining []int
	for i := 1; i < len(all); i++ {
		if all[i].to.sub == 0 || all[i-1].to.sub != 0 {
			joining = append(joining, i)
		}
	}
	slices.SortFunc(joining, func(a, b int) int { return cmp.Compare(all[a].n, all[b].n) })
	joining = joining[:min(len(joining), len(all)-maxListRuns)]
	slices.Sort(joining)
	for _, i := range joining {
		all[i].to = all[i-1].to.plus(all[i-1].n)
	}
}

// move writes the elements that get other places, and sets the runs.
func (k List) move(all []shift, inserted []byte) {
	var values [][]byte
	for i := 0; i < len(all); i++ {
		switch first := all[i]; {
		case first.inserted:
			values = append(values, inserted)
		case first.moves():
			n := first.n
			for i+1 < len(all) && all[i+1].moves() && !all[i+1].inserted { // one scan reads them
				i, n = i+1, n+all[i+1].n
			}
			values = k.appendValues(values, first.start, all[i].lastPlace(), n)
		}
	}
	for _, s := range all {
		if s.moves() && !s.inserted {
			k.removeRun(s.listRun)
		}
	}
	var runs listRuns
	for _, s := range all {
		runs = runs.with(listRun{s.to, s.n})
		if s.moves() {
			for i, value := range values[:s.n] {
				k.w.put(k.slotOf(s.to.plus(int64(i))), value, k.expire)
			}
			values = values[s.n:]
		}
	}
	k.setRuns(runs)
}

// appendValues appends the n elements from one place to another. Their number is exact even if the
// records disagree with the head, as they may until a conflict is repaired.
func (k List) appendValues(values [][]byte, first, last listPlace, n int64) [][]byte {
	if n > MaxRecords {
		k.w.Stop(ErrTooManyElements)
		k.w.Charge(0)
	}
	end := len(values) + int(n)
	p := part{lower: k.slotOf(first), upper: successor(k.slotOf(last)), expect: int(min(n, maxRows))}
	k.w.eachOf(p, func(_ []byte, v engine.Value) bool {
		values = append(values, v.User)
		return len(values) < end
	})
	return append(values, make([][]byte, end-len(values))...)
}
