package writepath

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"pegasus/engine"
)

// The overlay against a list of what is in flight, searched from the newest.
func TestOverlayMatchesAListOfRecordsInFlight(t *testing.T) {
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var o overlay
		var inFlight []*Mutation
		keys := make([][]byte, 6+seed%2*20) // more keys share chains
		for i := range keys {
			keys[i] = engine.AppendKey(nil, []byte("h"), []byte(strconv.Itoa(i)))
		}
		write := func(m *Mutation) {
			for range rng.IntN(4) {
				k := keys[rng.IntN(len(keys))]
				if rng.IntN(3) == 0 {
					m.Builder.Delete(k)
				} else {
					m.Builder.Put(k, 0, 0, strconv.AppendInt(nil, rng.Int64N(1000), 10))
				}
			}
		}
		want := func(key []byte) (rec engine.Record, ok bool) {
			for _, m := range inFlight {
				r := engine.ReadBatch(m.Builder.Bytes())
				for r.Next() {
					if string(r.Record().Key) == string(key) {
						rec, ok = r.Record(), true
					}
				}
			}
			return rec, ok
		}
		for range 400 {
			n := len(inFlight)
			switch rng.IntN(6) {
			case 0:
				if n > 0 {
					o.drop(inFlight[0])
					inFlight = inFlight[1:]
				}
			case 1:
				if n > 0 {
					o.forget(inFlight[n-1], n == 1)
					inFlight = inFlight[:n-1]
				}
			case 2: // the newest grows
				if n > 0 {
					write(inFlight[n-1])
					o.add(inFlight[n-1])
				}
			default:
				m := &Mutation{}
				write(m)
				o.add(m)
				inFlight = append(inFlight, m)
			}
			for _, key := range keys {
				outcome, value, ok := o.get(key)
				rec, exist := want(key)
				if ok != exist || ok && (outcome == engine.NotFound) != rec.Delete || string(value) != string(rec.Value) {
					t.Fatalf("seed %d: %q is %v %q %v, want %+v %v", seed, key, outcome, value, ok, rec, exist)
				}
				if rng.IntN(1+10*int(seed)) == 0 && (string(o.keys().Above(key, true)) == string(key)) != exist {
					t.Fatalf("seed %d: %q is in flight: %v, but the ordered keys disagree", seed, key, exist)
				}
			}
		}
		for _, m := range inFlight {
			o.drop(m)
		}
		if len(o.entries) != o.gone || longestChain(&o) != 0 {
			t.Fatalf("seed %d: %d entries and a chain of %d left", seed, len(o.entries)-o.gone, longestChain(&o))
		}
		o.deactivate()
	}
}

func longestChain(o *overlay) (longest int) {
	for _, first := range o.buckets {
		n := 0
		for e := o.entry(first); e != nil; e = o.entry(e.older) {
			n++
		}
		longest = max(longest, n)
	}
	return longest
}

// BenchmarkOverlay has a window of mutations of 16 records in flight; each operation adds one,
// looks 16 keys up and lets the oldest go.
func BenchmarkOverlay(b *testing.B) {
	for _, window := range []int{16, 256, 4096} {
		b.Run("window="+strconv.Itoa(window), func(b *testing.B) {
			const records = 16
			var o overlay
			ring := make([]*Mutation, window)
			keys := make([][]byte, 1024)
			for i := range keys {
				keys[i] = engine.AppendKey(nil, []byte("hash"+strconv.Itoa(i)), []byte("sort"))
			}
			next := 0
			fill := func(m *Mutation) {
				m.Builder.Reset()
				for range records {
					m.Builder.Put(keys[next%len(keys)], 0, 0, keys[0])
					next++
				}
				o.add(m)
			}
			for i := range ring {
				ring[i] = &Mutation{}
				fill(ring[i])
			}
			b.ReportAllocs()
			b.ResetTimer()
			for n := range b.N {
				m := ring[n%window]
				o.drop(m)
				fill(m)
				for i := range records {
					if _, _, ok := o.get(keys[(next-1-i)%len(keys)]); !ok {
						b.Fatal("record in flight not found")
					}
				}
			}
		})
	}
}

// Removing a mutation from the middle of a window leaves the other mutations' records intact.
func TestRefusalInTheMiddleKeepsTheOtherRecords(t *testing.T) {
	var w Window
	var pool Pool
	key := func(i int) []byte { return engine.AppendKey(nil, []byte("h"), strconv.AppendInt(nil, int64(i), 10)) }
	for i := range 4 {
		w.Current = pool.Get()
		w.Current.Tokens[0] = pool.Token()
		w.Current.Ops = append(w.Current.Ops, Op{})
		w.Current.Builder.Put(key(i), 0, 0, []byte("v"))
		w.indexNewRecords()
		if m, ok := w.Launch(); !ok || m.Tokens[0] != uint64(i+1) {
			t.Fatalf("mutation %d: %v, token %d", i, ok, m.Tokens[0])
		}
		w.Track()
	}
	for _, token := range []uint64{2, 4, 1} {
		if m := w.Refuse(token); m.Tokens[0] != token {
			t.Errorf("refused %d, %d left", token, m.Tokens[0])
		}
		if _, _, found := w.Look(key(int(token) - 1)); found {
			t.Errorf("what was refused as %d is found", token)
		}
	}
	if _, _, found := w.Look(key(2)); !found || w.Len() != 1 {
		t.Errorf("of the one that stays nothing is found; %d are in flight", w.Len())
	}
	if _, ok := w.Land(1); ok {
		t.Error("landed, though it was refused")
	}
	if _, ok := w.Land(3); !ok || w.Leftover() != "" {
		t.Errorf("landed: %v; left: %q", ok, w.Leftover())
	}
	w.Untrack()
}
