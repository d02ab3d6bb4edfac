package keystore

import (
	"bytes"
	"sort"

	"pegasus/engine"
)

// rowsPerLookup is the number of members that a scan passes in the time of one lookup.
const rowsPerLookup = 8

// Match visits those of n ascending names that are members of a set or sorted set, with their
// stored values, which visit must not retain. It scans the key or looks the names up, whichever is
// less work.
func (k *Key) Match(n int, name func(i int) []byte, visit func(i int, value []byte)) {
	if k.kind == KindNone || n == 0 {
		return
	}
	if k.count > rowsPerLookup*int64(n) {
		for i := range n {
			if v, exist := k.Field(name(i)); exist {
				visit(i, v.User)
			}
		}
		return
	}
	i := 0
	k.walkElements(nil, part{recycled: true}, func(member []byte, v engine.Value) bool {
		if bytes.Compare(name(i), member) < 0 {
			i += sort.Search(n-i, func(j int) bool { return bytes.Compare(name(i+j), member) >= 0 })
		}
		if i < n && bytes.Equal(name(i), member) {
			visit(i, v.User)
			i++
		}
		return i < n
	})
}
