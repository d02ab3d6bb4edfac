package proto

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// The short list must find the same forks as the list of everything that was added.
func TestResumptionsKeepEveryFork(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var all, kept Resumptions
		for range rng.IntN(MaxResumptions) {
			r := Resumption{Ballot: Ballot(1 + rng.IntN(12)), Decree: Decree(rng.IntN(12))}
			all, kept = append(all, r), kept.With(r)
		}
		if got := ParseResumptions(kept.Encode()); !slices.Equal(got, kept) {
			t.Fatalf("%v is parsed as %v", kept, got)
		}
		for followed := range Ballot(14) {
			for committed := range Decree(14) {
				_, want := all.Fork(followed, committed)
				if _, got := kept.Fork(followed, committed); got != want {
					t.Fatalf("ballot %d, decree %d: fork %v in %v, %v in %v", followed, committed, got, kept, want, all)
				}
			}
		}
	}
}

func TestResumptionsAreBounded(t *testing.T) {
	var rs Resumptions
	for i := range 3 * MaxResumptions {
		rs = rs.With(Resumption{Ballot: Ballot(i), Decree: Decree(i)})
	}
	if len(rs) != MaxResumptions || rs[0].Ballot != 2*MaxResumptions {
		t.Errorf("kept %v, want the newest %d", rs, MaxResumptions)
	}
	if got := ParseResumptions(rs.Encode()[1:]); got != nil {
		t.Errorf("a truncated list is parsed as %v", got)
	}
}
