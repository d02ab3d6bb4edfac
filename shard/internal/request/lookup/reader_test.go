package lookup

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/netcore/testenv"
)

// cachedReplica is a store with a row cache in front of it. It counts the store's iterators.
type cachedReplica struct {
	replica
	loop      *desk
	source    Source
	iterators int
}

func newCachedReplica(loop *desk) *cachedReplica {
	r := &cachedReplica{replica: replica{Store: mem.New(mem.Options{}), cold: map[string]bool{}}, loop: loop}
	r.source.Owner = r
	r.source.Allow(true, r)
	return r
}

func (r *cachedReplica) Readable() engine.Store { return r }

func (r *cachedReplica) NewIterator(o engine.IterOptions) (engine.Iterator, error) {
	r.iterators++
	return r.Store.NewIterator(o)
}

func (r *cachedReplica) reader() engine.Reader { return r.loop.Reader(&r.source, r) }

func (r *cachedReplica) commit(t *testing.T, fill func(*engine.BatchBuilder)) {
	t.Helper()
	var b engine.BatchBuilder
	fill(&b)
	if err := r.Apply(r.AppliedDecree()+1, b.Bytes()); err != nil {
		t.Fatal(err)
	}
	r.source.Changed(r.loop.rows, [][]byte{b.Bytes()}, true)
}

// scan returns the rows of at most so many slices of a range.
func scan(t *testing.T, r engine.Reader, o engine.IterOptions, l engine.SliceLimit, slices int) (all []string) {
	t.Helper()
	it, err := r.NewIterator(o)
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	var rows engine.Rows
	for more := true; more && slices > 0; slices-- {
		if more, _, err = it.Next(&rows, l); err != nil {
			t.Fatal(err)
		}
		for c := rows.Cursor(); c.Next(); {
			all = append(all, string(c.Key)+"="+string(c.Value))
		}
	}
	return all
}

func get(r engine.Reader, keys ...[]byte) (all []string) {
	var b engine.GetBatch
	for _, key := range keys {
		b.Add(key)
	}
	r.MultiGet(&b, engine.TierCache)
	for i := range keys {
		all = append(all, fmt.Sprintf("%d %s", b.Outcome(i), b.Value(i)))
	}
	return all
}

// The raw key prefixes of Redis keys: two plain keys, two with the first as their hash tag, a
// malformed one and the empty hash key.
var keyPrefixes = []string{"\x00\x01a", "\x00\x01\xff", "\x00\x01a\x00{\x00\x01x", "\x00\x01a\x00{\x00\x01y", "\x00\x01a\x00{\x09", "\x00\x00"}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

func randomKey(rng *rand.Rand, prefix string) []byte {
	return []byte(prefix + pick(rng, "", "\x00h", "\x00{", "\x00~", "f", "f\x00", "g", "\xff"))
}

func TestReaderAgreesWithStore(t *testing.T) {
	rng, loop := testenv.Rand(t), newDesk(t, true)
	replicas := []*cachedReplica{newCachedReplica(loop), newCachedReplica(loop)}
	anyKey := func() []byte { return randomKey(rng, pick(rng, keyPrefixes...)) }
	var ranges [3]engine.IterOptions // few at a time, so that they are read again while cached
	const steps = 40_000
	for step := range steps {
		r, o := pick(rng, replicas...), &ranges[rng.IntN(len(ranges))]
		prefix := pick(rng, keyPrefixes...)
		if rng.IntN(50) == 0 {
			o.Lower, o.Upper = randomKey(rng, prefix), pick(rng, randomKey(rng, prefix), engine.AppendNext(nil, []byte(prefix)), anyKey())
			if bytes.Compare(o.Lower, o.Upper) >= 0 {
				o.Upper = engine.AppendNext(nil, []byte(prefix))
			}
		}
		if rng.IntN(12) == 0 {
			r.commit(t, func(b *engine.BatchBuilder) {
				b.Put(anyKey(), 0, 0, fmt.Appendf(make([]byte, pick(rng, 0, 0, 0, 0, 0, 0, 0, maxCachedRange)), "%d", step))
				b.Delete(anyKey())
			})
		}
		o.Reverse = rng.IntN(4) == 0
		l, n := engine.SliceLimit{MaxRows: pick(rng, 1, 1, 3), KeysOnly: rng.IntN(4) == 0}, pick(rng, 1, 2, 10)
		if got, want := scan(t, r.reader(), *o, l, n), scan(t, r.Store, *o, l, n); !slices.Equal(got, want) {
			t.Fatalf("step %d, %+v: got %.40q, want %.40q", step, *o, got, want)
		}
		a, b := anyKey(), anyKey()
		if got, want := get(r.reader(), a, b), get(r.Store, a, b); !slices.Equal(got, want) {
			t.Fatalf("step %d, %q and %q: got %.40q, want %.40q", step, a, b, got, want)
		}
	}
	if n := replicas[0].iterators + replicas[1].iterators; n > steps*9/10 {
		t.Errorf("%d of %d ranges were read from the store; the cache was hardly tested", n, steps)
	}
}

func TestRangeStaysCachedUntilItsKeyChanges(t *testing.T) {
	r := newCachedReplica(newDesk(t, true))
	own, neighbor := keyPrefixes[2], keyPrefixes[3]
	put := func(key string) { r.commit(t, func(b *engine.BatchBuilder) { b.Put([]byte(key), 0, 0, nil) }) }
	for i, step := range []struct {
		change          func()
		rows, iterators int
	}{
		{func() { put(own + "f") }, 1, 1},
		{func() { put(neighbor + "f") }, 1, 1},
		{func() { put(own + "g") }, 2, 2},
		{func() { // as an ingestion does
			r.source.Allow(false, r)
			r.set(t, own+"h", "")
			r.source.Allow(true, r)
		}, 3, 3},
		{func() { r.source.Allow(false, r) }, 3, 4},
		{func() {}, 3, 5},
	} {
		step.change()
		rows := scan(t, r.reader(), engine.IterOptions{Lower: []byte(own), Upper: []byte(neighbor)}, engine.SliceLimit{MaxRows: 2}, 10)
		if len(rows) != step.rows || r.iterators != step.iterators {
			t.Fatalf("step %d: %d rows after %d iterators, want %d after %d", i, len(rows), r.iterators, step.rows, step.iterators)
		}
	}
}

func TestOnlyCertainAbsenceIsCached(t *testing.T) {
	r := newCachedReplica(newDesk(t, true))
	r.set(t, "cold", "value")
	r.cold["cold"] = true
	get(r.reader(), []byte("cold"), []byte("absent"))
	r.cold["cold"], r.asked = false, 0
	for _, key := range []string{"cold", "absent"} {
		r.loop.Add(&r.source, []byte(key), key)
	}
	r.loop.Run(1)
	if got := r.loop.answers; got["cold"] != "value" || got["absent"] != "-" || r.asked != 1 {
		t.Errorf("got %v after %d lookups in the store, want the value and a miss after 1", got, r.asked)
	}
}

func TestWriteUpdatesACachedRow(t *testing.T) {
	r, key := newCachedReplica(newDesk(t, true)), []byte("key")
	put := func(value string) {
		r.commit(t, func(b *engine.BatchBuilder) { b.Put(key, 0, 0, []byte(value)) })
	}
	for i, step := range []struct {
		change  func()
		lookups int // in the store, for the next read
	}{
		{func() { put("not cached yet") }, 1},
		{func() { put("the same size!") }, 0},
		{func() { put("a longer value for a row that was read") }, 0},
		{func() { put("shorter"); put("longer again, without a read between") }, 1},
		{func() { r.commit(t, func(b *engine.BatchBuilder) { b.Delete(key) }) }, 1},
		{func() { put("first"); put("second") }, 1},
		{func() {
			var b engine.BatchBuilder
			b.Put(key, 0, 0, []byte("failed"))
			r.source.Changed(r.loop.rows, [][]byte{b.Bytes()}, false)
		}, 1},
	} {
		step.change()
		want := get(r.Store, key)
		r.asked = 0
		if got := get(r.reader(), key); !slices.Equal(got, want) || r.asked != step.lookups {
			t.Errorf("step %d: got %q after %d lookups, want %q after %d", i, got, r.asked, want, step.lookups)
		}
	}
}
