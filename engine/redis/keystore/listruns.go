package keystore

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// The elements of a list normally have consecutive positions, so a change in the middle has to move
// one side. If that is long, the list instead keeps a gap where an element was removed, and stores
// an inserted element between two positions. Its head then lists the runs of consecutive elements.
//
// The order of the records is still that of the list, and all records from the first position up to
// the last are elements. So only access by index needs the runs.

// listPlace is the sort key of an element. A sub other than 0 follows the position in the sort key.
type listPlace struct{ position, sub int64 }

// firstSub leaves room for insertions on both sides of an inserted element.
const firstSub = 1 << 31

// plus returns the place of the nth next element of a run.
func (p listPlace) plus(n int64) listPlace {
	if p.sub == 0 {
		return listPlace{p.position + n, 0}
	}
	return listPlace{p.position, p.sub + n}
}

func (p listPlace) less(q listPlace) bool {
	return p.position < q.position || p.position == q.position && p.sub < q.sub
}

// appendTo appends the text of a place between two positions.
func (p listPlace) appendTo(text []byte) []byte { return fmt.Appendf(text, "%d+%d", p.position, p.sub) }

// parseListPlace parses the rest of a sort key after markList.
func parseListPlace(text []byte) (p listPlace, ok bool) {
	if len(text) != 8 && len(text) != 16 {
		return p, false
	}
	p.position = int64(binary.BigEndian.Uint64(text) ^ 1<<63)
	if len(text) == 16 {
		p.sub = int64(binary.BigEndian.Uint64(text[8:]))
	}
	return p, -maxPositions < p.position && p.position < maxPositions && (len(text) == 8 || 0 < p.sub && p.sub < maxPositions)
}

// listRun is a sequence of elements with consecutive places.
type listRun struct {
	start listPlace
	n     int64
}

func (r listRun) lastPlace() listPlace { return r.start.plus(r.n - 1) }

type listRuns []listRun

// with appends a run, or joins it to the last one.
func (all listRuns) with(r listRun) listRuns {
	if r.n <= 0 {
		return all
	}
	if i := len(all) - 1; i >= 0 && all[i].start.plus(all[i].n) == r.start {
		all[i].n += r.n
		return all
	}
	return append(all, r)
}

// between returns the runs of the elements from one index up to another.
func (all listRuns) between(from, to int64) (some listRuns) {
	for _, r := range all {
		skip := max(from, 0)
		some = some.with(listRun{r.start.plus(skip), min(to, r.n) - skip})
		from, to = from-r.n, to-r.n
	}
	return some
}

// eachRun visits the runs in the head.
func (k List) eachRun(visit func(listRun) bool) {
	if k.runs == nil {
		visit(listRun{listPlace{k.first, 0}, k.last - k.first})
		return
	}
	r := listRun{start: listPlace{position: k.first}}
	for c := readingCodec(k.runs); len(c.b) > 0; {
		var distance int64
		c.ints(&distance, &r.start.sub, &r.n)
		r.start.position += distance
		if !visit(r) {
			return
		}
	}
}

func (k List) allRuns() listRuns { return slices.Collect(k.eachRun) }

// setRuns changes the head. The runs must have been joined.
func (k List) setRuns(all listRuns) {
	k.runs, k.count = nil, 0
	if len(all) == 0 {
		k.last = k.first
		return
	}
	k.first, k.last = all[0].start.position, all[len(all)-1].lastPlace().position+1
	if len(all) == 1 && all[0].start.sub == 0 {
		return
	}
	var c streamCodec
	previous := k.first
	for _, r := range all {
		distance := r.start.position - previous
		c.ints(&distance, &r.start.sub, &r.n)
		previous, k.count = r.start.position, k.count+r.n
	}
	k.runs, k.mustExtend = c.b, true
}

// placeOf returns the place of the element at an index.
func (k List) placeOf(i int64) (p listPlace) {
	k.eachRun(func(r listRun) bool {
		p, i = r.start.plus(i), i-r.n
		return i >= 0
	})
	return p
}

func (k List) slotOf(p listPlace) []byte {
	if p.sub == 0 {
		return k.slot(p.position)
	}
	return k.raw([]byte(markList), position(p.position), sortableNumber(p.sub))
}

func (k List) removeRun(r listRun) {
	for i := range r.n {
		k.w.remove(k.slotOf(r.start.plus(i)))
	}
}
