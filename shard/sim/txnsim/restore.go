package txnsim

import (
	"math"
	"math/rand/v2"
	"slices"

	"pegasus/consensus/txn"
)

// sourcePartition is a partition of the original table at the time to which a copy is restored.
type sourcePartition struct {
	keyRange txn.Range
	state    *store
}

// restoreCopy recovers a copy of the table, as of this moment or of a recent timestamp.
func (r *run) restoreCopy() {
	if !slices.ContainsFunc(r.groups, func(g *group) bool { return g.primary == nil || !g.primary.part.Complete() }) {
		r.checkRestored(r.committedVersions(), true, r.fail) // it must be whole without recovery
	}
	until := int64(math.MaxInt64)
	if log := r.groups[r.rng.IntN(len(r.groups))].log; len(log) > 0 && !r.oneIn(3) {
		until = log[len(log)-1-r.rng.IntN(min(len(log), 30))].timestamp
	}
	sources := r.replayUntil(until)
	count := sources[0].keyRange.Count
	if r.oneIn(2) {
		count = 1 + r.rng.Int32N(12)
	}
	c := &run{history: r.history, o: r.o, rng: rand.New(rand.NewPCG(r.rng.Uint64(), 0)), keyHashes: r.keyHashes}
	c.o.Trace = nil
	for i := range count {
		own := txn.Range{Index: i, Count: count}
		c.addGroup(own, r.buildRestoredStore(sources, own), nil).elect()
	}
	r.counts.Restores++
	r.checkRestored(c.settle("restore"), until == math.MaxInt64, r.fail)
}

// replayUntil replays the committed logs up to a timestamp.
func (r *run) replayUntil(until int64) (sources []sourcePartition) {
	for _, g := range r.groups {
		s := sourcePartition{txn.Range{Index: g.keyRange.Index, Count: int32(r.o.Partitions)}, newStore(r.o.Keys)}
		for _, m := range g.log {
			if m.timestamp <= until {
				s.state.apply(r.history, &mutation{effects: m.effects, records: m.records})
				s.keyRange.Count = m.partitionCount
			}
		}
		if s.keyRange.Index < s.keyRange.Count { // otherwise it was still a part of its parent
			sources = append(sources, s)
		}
	}
	return sources
}

// buildRestoredStore returns the data and the records of a restored partition.
func (r *run) buildRestoredStore(sources []sourcePartition, own txn.Range) *store {
	state, slot := newStore(r.o.Keys), uint32(0)
	for _, s := range sources {
		if !overlap(s.keyRange, own) {
			continue
		}
		keep := func(hash uint64) bool { return s.keyRange.Contains(hash) && own.Contains(hash) }
		filter := func(effects []byte) []byte { return encode(nil, r.filterVersions(decode(effects), keep)...) }
		for key, hash := range r.keyHashes {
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
