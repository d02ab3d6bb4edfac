package keystore

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestKeyIndexMatchesASortedList(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var index KeyIndex
	var model []string
	at := func(i int) string {
		if i < 0 || i >= len(model) {
			return ""
		}
		return model[i]
	}
	for step := range 40_000 {
		key := fmt.Sprint(r.IntN(2000))
		i, found := slices.BinarySearch(model, key)
		next := i
		if found {
			next++
		}
		got := [...]string{string(index.Below([]byte(key))), string(index.Above([]byte(key), true)), string(index.Above([]byte(key), false))}
		if want := [...]string{at(i - 1), at(i), at(next)}; got != want {
			t.Fatalf("step %d: around %s are %q, want %q", step, key, got, want)
		}
		if growing := step < 10_000; growing && r.IntN(5) > 0 {
			index.Add([]byte(key))
			model = slices.Replace(model, i, next, key)
		} else {
			index.Remove([]byte(key))
			model = slices.Delete(model, i, next)
		}
	}
}
