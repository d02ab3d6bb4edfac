package crosstag

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/redis/keystore"
)

// flight is writes that a store lacks; nil is a deletion.
type flight struct {
	values map[string][]byte
	index  keystore.KeyIndex
}

func (f *flight) Keys() *keystore.KeyIndex { return &f.index }

func (f *flight) Look(key []byte) (engine.Outcome, []byte, bool) {
	value, ok := f.values[string(key)]
	if value == nil {
		return engine.NotFound, nil, ok
	}
	return engine.Found, value, ok
}

func rawKey(n int) []byte { return engine.AppendKey(nil, []byte("k"), fmt.Appendf(nil, "%03d", n)) }

// randomSource returns a source with stored records and writes in flight, and their sum.
func randomSource(t *testing.T, random *rand.Rand) (*recordSource, map[string][]byte) {
	store, f, sum := mem.New(mem.Options{}), &flight{values: map[string][]byte{}}, map[string][]byte{}
	var b engine.BatchBuilder
	stored := func(text string) []byte { return append(engine.AppendValueHeader(nil, 0, 2), text...) }
	for n := range 100 {
		key := rawKey(n)
		if random.IntN(2) == 0 {
			b.Put(key, 0, 2, []byte("stored"))
			sum[string(key)] = stored("stored")
		}
		switch random.IntN(8) {
		case 0:
			f.values[string(key)], sum[string(key)] = stored("new"), stored("new")
			f.index.Add(key)
		case 1:
			f.values[string(key)] = nil
			delete(sum, string(key))
			f.index.Add(key)
		}
	}
	if err := store.Apply(1, b.Bytes()); err != nil {
		t.Fatal(err)
	}
	s := &recordSource{store: store, flight: f, tier: engine.TierAll}
	s.cache.fetch = s.fetchForRehearsal
	return s, sum
}

func TestRecordsEqualTheStoreWithItsWritesInFlight(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		s, sum := randomSource(t, random)
		for range 30 {
			var gets engine.GetBatch
			key := rawKey(random.IntN(100))
			gets.Add(key)
			s.cache.MultiGet(&gets, engine.TierAll)
			if !bytes.Equal(gets.Value(0), sum[string(key)]) {
				t.Fatalf("seed %d: %q is %q, want %q", seed, key, gets.Value(0), sum[string(key)])
			}
			from := random.IntN(100)
			q := query{lower: rawKey(from), upper: rawKey(from + random.IntN(40)), reverse: random.IntN(2) == 0, keysOnly: random.IntN(2) == 0}
			var want []string
			for _, key := range slices.Sorted(maps.Keys(sum)) {
				if key >= string(q.lower) && key < string(q.upper) {
					want = append(want, key+string(q.valueOf(sum[key])))
				}
			}
			if q.reverse {
				slices.Reverse(want)
			}
			if got, complete := readSome(t, &s.cache, q, random); !slices.Equal(got, want[:min(len(got), len(want))]) || complete && len(got) != len(want) {
				t.Fatalf("seed %d: %+v has %q, want %q", seed, q, got, want)
			}
		}
	}
}

// readSome reads a range in small slices, and may stop early.
func readSome(t *testing.T, r *recordCache, q query, random *rand.Rand) (got []string, complete bool) {
	it, _ := r.NewIterator(engine.IterOptions{Lower: q.lower, Upper: q.upper, Reverse: q.reverse})
	defer it.Close()
	for random.IntN(6) > 0 {
		var rows engine.Rows
		limit := engine.SliceLimit{MaxRows: 1 + random.IntN(5), KeysOnly: q.keysOnly}
		more, outcome, err := it.Next(&rows, limit)
		if outcome != engine.Found || rows.Len() > limit.MaxRows || more && rows.Len() == 0 {
			t.Fatalf("outcome %v, %v, with %d rows", outcome, err, rows.Len())
		}
		for c := rows.Cursor(); c.Next(); {
			got = append(got, string(c.Key)+string(c.Value))
		}
		if !more {
			return got, true
		}
	}
	return got, false
}

func TestOverlappingSpansAreMergedInAnyOrder(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		key := func(hash byte, n int) []byte { return engine.AppendKey(nil, []byte{hash}, []byte{byte(n)}) }
		var lists map[string][]*span
		covered := map[string]bool{}
		for range 4 {
			spans := make([]span, random.IntN(8))
			for i := range spans {
				hash, from, length := "ab"[random.IntN(2)], random.IntN(40), 1+random.IntN(9)
				spans[i] = span{lower: key(hash, from), upper: key(hash, from+length)}
				for n := from; n < from+length; n++ {
					spans[i].rows, covered[string(key(hash, n))] = append(spans[i].rows, row{key: key(hash, n)}), true
				}
			}
			loadSpans(&lists, spans)
		}
		var got []string
		for _, hash := range []string{"a", "b"} {
			for _, s := range lists[hash] {
				for _, r := range s.rows {
					if spanAt(lists[hash], &query{lower: r.key}) == s {
						got = append(got, string(r.key))
					}
				}
			}
		}
		if want := slices.Sorted(maps.Keys(covered)); !slices.Equal(got, want) {
			t.Fatalf("seed %d: the spans have %q, want %q", seed, got, want)
		}
	}
}

func TestTimeLimitDuringAFetchIsNotTakenForAMalformedAnswer(t *testing.T) {
	r := recordCache{overdue: new(atomic.Bool)}
	r.fetch = func(query) (engine.Outcome, error) {
		r.overdue.Store(true)
		return engine.Found, nil
	}
	var gets engine.GetBatch
	gets.Add(rawKey(1))
	r.MultiGet(&gets, engine.TierAll)
	r.overdue.Store(false)
	it, _ := r.NewIterator(engine.IterOptions{Lower: rawKey(1), Upper: rawKey(2)})
	_, _, err := it.Next(new(engine.Rows), engine.SliceLimit{})
	if !errors.Is(gets.Err(0), errTooSlow) || !errors.Is(err, errTooSlow) {
		t.Errorf("got %v for a record and %v for a range", gets.Err(0), err)
	}
}
