package rocks_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/testenv"
)

// The memtable finds rows that are overwritten repeatedly without a search. Their values grow,
// shrink and are deleted, also within one batch and across flushes, and an open iterator keeps its
// view meanwhile.
func TestRepeatedOverwritesAgainstModel(t *testing.T) {
	rng := testenv.Rand(t)
	s := mustOpen(t, t.TempDir(), rocks.Options{})
	defer func() { _ = s.Close() }()
	var keys [][]byte
	for i := range 3000 {
		keys = append(keys, engine.AppendKey(nil, fmt.Append(nil, "user", i%1000), fmt.Append(nil, i/1000)))
	}
	model := map[string][]byte{}
	write := func(round int) {
		var b engine.BatchBuilder
		hot := []int{10, 300, len(keys)}[rng.IntN(3)]
		for i := range 3 + rng.IntN(400) {
			key := keys[rng.IntN(hot)]
			if rng.IntN(20) == 0 {
				b.Delete(key)
				delete(model, string(key))
				continue
			}
			value := fmt.Appendf(make([]byte, []int{20, 20, 20, 20, 0, 200}[rng.IntN(6)]), "%04d.%03d", round, i)
			b.Put(key, 0, 0, value)
			model[string(key)] = value
		}
		if err := engineApply(s, &b); err != nil {
			t.Fatal(err)
		}
	}
	for round := range 600 {
		write(round)
		if round%50 != 49 {
			continue
		}
		checkGets(t, s, keys, model)
		it, err := s.NewIterator(engine.IterOptions{Tier: engine.TierAll})
		if err != nil {
			t.Fatal(err)
		}
		before := maps.Clone(model)
		write(round)
		if got := valuesOf(t, it); !maps.EqualFunc(got, before, bytes.Equal) {
			t.Fatalf("round %d: an iterator sees %d rows that differ from the %d at its start", round, len(got), len(before))
		}
		if got := scan(t, s, engine.IterOptions{Tier: engine.TierAll}); !slices.Equal(got, slices.Sorted(maps.Keys(model))) {
			t.Fatalf("round %d: a scan finds %d keys, want %d in order", round, len(got), len(model))
		}
		if round == 299 {
			if _, err := s.Flush(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// valuesOf reads an iterator to its end and closes it.
func valuesOf(t *testing.T, it engine.Iterator) map[string][]byte {
	t.Helper()
	defer it.Close()
	all := map[string][]byte{}
	var rows engine.Rows
	for more := true; more; {
		var err error
		if more, _, err = it.Next(&rows, engine.SliceLimit{MaxRows: 1000}); err != nil {
			t.Fatal(err)
		}
		for c := rows.Cursor(); c.Next(); {
			all[string(c.Key)] = bytes.Clone(c.Value[engine.ValueHeaderLen:])
		}
	}
	return all
}
