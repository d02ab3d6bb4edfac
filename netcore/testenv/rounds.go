package testenv

import "testing"

// Rounds returns a quarter of n, rounded up, in a run with -short, and otherwise n. `make test` runs
// with -short, and `make test-system` repeats the callers of Rounds in full.
func Rounds[N ~int | ~int64 | ~uint64](n N) N {
	if testing.Short() {
		return (n + 3) / 4
	}
	return n
}
