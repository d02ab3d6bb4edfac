package fairshare

import (
	"maps"
	"weak"
)

// weakMap forgets the values that nothing else refers to. The zero value is empty.
type weakMap[K comparable, V any] struct {
	entries map[K]weak.Pointer[V]
	pruneAt int
}

// get returns the value of a key, or nil.
func (m *weakMap[K, V]) get(key K) *V { return m.entries[key].Value() }

func (m *weakMap[K, V]) put(key K, value *V) {
	if m.entries == nil {
		m.entries = map[K]weak.Pointer[V]{}
	}
	if len(m.entries) >= m.pruneAt {
		maps.DeleteFunc(m.entries, func(_ K, v weak.Pointer[V]) bool { return v.Value() == nil })
		m.pruneAt = 2 * len(m.entries)
	}
	m.entries[key] = weak.Make(value)
}
