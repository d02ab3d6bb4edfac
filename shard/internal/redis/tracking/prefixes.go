package tracking

import (
	"slices"
	"strings"
)

// prefixes is a sorted set of strings of which none begins with another.
type prefixes []string

// newPrefixes returns the smallest set that matches the same keys as a list, which it reorders.
func newPrefixes(list []string) (set prefixes) {
	slices.Sort(list)
	for _, prefix := range list {
		if len(set) == 0 || !strings.HasPrefix(prefix, set[len(set)-1]) {
			set = append(set, prefix)
		}
	}
	return set
}

// matches reports whether a key begins with one of the prefixes.
func matches[K string | []byte](set prefixes, key K) bool {
	low, high := 0, len(set) // of the first prefix that is greater than the key
	for low < high {
		if middle := (low + high) / 2; set[middle] <= string(key) {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low > 0 && len(key) >= len(set[low-1]) && string(key[:len(set[low-1])]) == set[low-1]
}
