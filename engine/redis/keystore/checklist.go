package keystore

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"pegasus/engine"
)

func (in *inspection) checkList() {
	k := in.k.List()
	all := startingWith(k.raw([]byte(markList)))
	prefix := len(all.lower)
	if in.reclaiming {
		all = keyRange{k.slot(k.first), k.slot(k.last)}
	}
	var runs listRuns
	n, inserted := int64(0), false
	in.each(all, func(raw []byte, v engine.Value) {
		place, ok := parseListPlace(raw[prefix:])
		if !ok {
			in.discard(raw, "a record has no valid position")
			return
		}
		runs, n, inserted = runs.with(listRun{place, 1}), n+1, inserted || place.sub != 0
		in.checkExpiry(raw, v)
	})
	if n > 0 && n == k.Length() && slices.Equal(runs, k.allRuns()) {
		return
	}
	var first, last listPlace
	if n > 0 {
		first, last = runs[0].start, runs[len(runs)-1].lastPlace()
	}
	switch fixable := in.found(fmt.Sprintf("the head has the positions %d to %d, and there are %d elements from %d to %d",
		k.first, k.last-1, n, first.position, last.position)); {
	case !fixable:
	case len(runs) <= 1, inserted, k.mayHaveRuns() && n > int64(largeCount) && len(runs) <= maxListRuns:
		k.setRuns(runs)
	default:
		in.closeGaps(runs)
	}
}

// closeGaps moves the elements of runs of whole positions towards the longest, the nearest first.
func (in *inspection) closeGaps(runs listRuns) {
	k := in.k.List()
	longest := slices.MaxFunc(runs, func(a, b listRun) int { return cmp.Compare(a.n, b.n) })
	first, last := longest.start.position, longest.start.position+longest.n
	lowest, end := runs[0].start.position, runs[len(runs)-1].lastPlace().position+1
	moveTo := func(at *int64, step int64) func([]byte, engine.Value) bool {
		return func(raw []byte, v engine.Value) bool {
			if in.mayWrite() {
				k.w.remove(bytes.Clone(raw))
				in.put(k.slot(*at+min(step, 0)), v.User)
				*at += step
			}
			return !in.unfinished
		}
	}
	in.walk(part{lower: k.slot(lowest), upper: k.slot(first), reverse: true}, moveTo(&first, -1))
	in.walk(part{lower: k.slot(last), upper: k.slot(end)}, moveTo(&last, 1))
	if in.unfinished {
		first, last = lowest, end
	}
	k.setRuns(listRuns{{listPlace{first, 0}, last - first}})
}
