package keystore

import "testing"

func TestRawKeysAllocateNothing(t *testing.T) {
	const place = markScore + "\xbf\xf0\x00\x00\x00\x00\x00\x00member"
	for generation, want := range []string{
		"\x00\x01k" + place,
		"\x00\x01k" + markGeneration + "\x00\x00\x00\x00\x00\x00\x00\x01" + place,
	} {
		var w Tx
		var got []byte
		hash := []byte("k")
		k := Key{w: &w, hash: hash}
		k.generation = uint64(generation)
		allocations := testing.AllocsPerRun(100, func() {
			w.Begin(hash)
			got = k.Sorted().place(1, []byte("member"))
		})
		if allocations != 0 || string(got) != want || cap(got) != len(got) {
			t.Errorf("generation %d: %q with capacity %d and %v allocations, want %q", generation, got, cap(got), allocations, want)
		}
	}
}

func TestMemberBufferKeepsRangesApart(t *testing.T) {
	var b memberBuffer
	for range 2 { // the second round reuses the memory
		var ranges [bufferedMembers][]Scored
		for i := range ranges {
			ranges[i] = append(b.take(2), Scored{Score: float64(i)}, Scored{})
		}
		for i := range ranges {
			if grown := append(ranges[i], Scored{Score: -1}); grown[0].Score != float64(i) {
				t.Fatalf("range %d begins with %v", i, grown[0])
			}
		}
		b.reset()
	}
	var room []Scored
	if n := testing.AllocsPerRun(10, func() { b.reset(); room = b.take(10) }); n != 0 || cap(room) != 10 {
		t.Errorf("room for %d members after %v allocations", cap(room), n)
	}
}
