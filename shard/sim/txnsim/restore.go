package txnsim

import (
	"math"
	"math/rand/v2"
	"slices"

	"pegasus/consensus/txn"
)

// source is a partition in a cut of the table.
type source struct {
	own   txn.Range
	state *store
}

// restore recovers a copy of the table, as of this moment or of a recent timestamp.
func (r *run) restore() {
	if !slices.ContainsFunc(r.groups, func(g *group) bool { return g.primary == nil || !g.primary.part.Complete() }) {
		r.checkRestored(r.committed(), true, r.fail) // the data must be whole without recovery
	}
	until := int64(math.MaxInt64)
	if log := r.groups[r.rng.IntN(len(r.groups))].log; len(log) > 0 && !r.oneIn(3) {
		until = log[len(log)-1-r.rng.IntN(min(len(log), 30))].timestamp
	}
	sources := r.cut(until)
	count := sources[0].own.Count
	if r.oneIn(2) {
		count = 1 + r.rng.Int32N(12)
	}
	c := &run{history: r.history, o: r.o, rng: rand.New(rand.NewPCG(r.rng.Uint64(), 0)), hashes: r.hashes}
	c.o.Trace = nil
	for i := range count {
		own := txn.Range{Index: i, Count: count}
		c.addGroup(own, r.gather(sources, own), nil).elect()
	}
	r.counts.Restores++
	r.checkRestored(c.settle("restore"), until == math.MaxInt64, r.fail)
}

// cut replays the committed logs up to a timestamp.
func (r *run) cut(until int64) (sources []source) {
	for _, g := range r.groups {
		s := source{txn.Range{Index: g.own.Index, Count: int32(r.o.Partitions)}, newStore(r.o.Keys)}
		for _, m := range g.log {
			if m.timestamp <= until {
				s.state.apply(r.history, &mutation{effects: m.effects, records: m.records})
				s.own.Count = m.count
			}
		}
		if s.own.Index < s.own.Count { // otherwise it was still a part of its parent
			sources = append(sources, s)
		}
	}
	return sources
}

// gather returns the data and the records of a restored partition.
func (r *run) gather(sources []source, own txn.Range) *store {
	state, slot := newStore(r.o.Keys), uint32(0)
	for _, s := range sources {
		if !overlap(s.own, own) {
			continue
		}
		keep := func(hash uint64) bool { return s.own.Contains(hash) && own.Contains(hash) }
		filter := func(effects []byte) []byte { return encode(nil, r.within(decode(effects), keep)...) }
		for key, hash := range r.hashes {
			if keep(hash) {
				state.values[key] = s.state.values[key]
			}
		}
		for _, record := range s.state.records() {
			if record.Slot != 0 {
				slot++
				state.slots[slot], state.slots[0] = must(txn.Narrow(record.Content, keep, filter)), txn.Directory(slot).Content
			}
		}
	}
	return state
}

func overlap(a, b txn.Range) bool {
	for i := range b.Count {
		if b.Contains(uint64(a.Index + i*a.Count)) {
			return true
		}
	}
	return false
}
