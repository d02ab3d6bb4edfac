package redis

import (
	"slices"
	"testing"
)

// Every name is tried with every byte in each position, and before and behind it.
func TestFindMatchesTheTable(t *testing.T) {
	check := func(name []byte) {
		lower := slices.Clone(name)
		for i, c := range lower {
			if c >= 'A' && c <= 'Z' {
				lower[i] += 'a' - 'A'
			}
		}
		if got, want := Find(name), commands[string(lower)]; got != want {
			t.Fatalf("Find(%q) = %v, want %v", name, got, want)
		}
	}
	check(nil)
	for name := range commands {
		for b := range 256 {
			check(append([]byte{byte(b)}, name...))
			check(append([]byte(name), byte(b)))
			for i := range name {
				changed := []byte(name)
				changed[i] = byte(b)
				check(changed)
			}
		}
	}
	for _, name := range []string{"GET", "set", "HGetAll", "zrevrange"} {
		if findShortName([]byte(name)) == nil {
			t.Errorf("%s needs the map", name)
		}
	}
}
