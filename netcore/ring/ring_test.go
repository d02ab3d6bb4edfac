package ring

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestQueueBehavesLikeASlice(t *testing.T) {
	var q Queue[int]
	var want []int
	rng := rand.New(rand.NewPCG(1, 2))
	for step := 1; step <= 40_000; step++ {
		switch growing := step/8000%2 == 0; {
		case step%1000 == 0:
			q.DeleteFunc(func(n *int) bool { return *n%7 == 0 })
			want = slices.DeleteFunc(want, func(n int) bool { return n%7 == 0 })
		case len(want) == 0 || (rng.IntN(3) > 0) == growing:
			slot := q.Push()
			if *slot != 0 {
				t.Fatalf("step %d: a free slot still holds %d", step, *slot)
			}
			*slot, want = step, append(want, step)
		default:
			if got := q.Pop(); got != want[0] {
				t.Fatalf("step %d: popped %d, want %d", step, got, want[0])
			}
			want = want[1:]
			q.Trim()
		}
		if q.Len() != len(want) {
			t.Fatalf("step %d: %d elements, want %d", step, q.Len(), len(want))
		}
		if i := len(want) / 2; len(want) > 0 && *q.At(i) != want[i] {
			t.Fatalf("step %d: element %d is %d, want %d", step, i, *q.At(i), want[i])
		}
	}
}

func TestAdvanceKeepsTheSlotUntilALongQueueIsTrimmed(t *testing.T) {
	for length, want := range map[int]int{keptSlots: 1, keptSlots + 1: 0} {
		var q Queue[int]
		for range length {
			*q.Push() = 1
		}
		for range length {
			q.Advance()
			q.Trim()
		}
		if got := *q.Push(); got != want {
			t.Errorf("after %d elements a new slot holds %d, want %d", length, got, want)
		}
	}
}
