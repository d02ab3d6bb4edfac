package redischeck

import (
	"cmp"
	"fmt"
	"math/bits"

	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
)

// Sizes estimates the bytes that the records of the keys would have in a table.
type Sizes struct {
	// classes groups the keys by the bit length of their size.
	classes     [64]struct{ keys, bytes int64 }
	largest     int64
	largestName string
}

// recordOverhead is the size of a record without its element: the key's name and hash tag, a score
// or position, and the 32 bytes that the limits add.
func recordOverhead(name []byte) int64 { return int64(len(name) + len(keystore.HashKey(name)) + 48) }

// add counts a key whose elements have a total size.
func (s *Sizes) add(k *key, size int64) {
	size += recordOverhead(k.name)
	if k.kind != keystore.KindString {
		size += k.length * recordOverhead(k.name)
	}
	if k.kind == keystore.KindSorted { // a member has two records
		size *= 2
	}
	class := &s.classes[bits.Len64(uint64(size))]
	class.keys, class.bytes = class.keys+1, class.bytes+size
	if size > s.largest {
		s.largest, s.largestName = size, string(k.name)
	}
}

// ofLargest returns an upper bound for the total size of any n keys.
func (s *Sizes) ofLargest(n int64) (bytes int64) {
	for i := len(s.classes) - 1; i >= 0; i-- {
		taken := min(n, s.classes[i].keys)
		bytes, n = bytes+min(s.classes[i].bytes, taken<<i), n-taken
	}
	return bytes
}

// sizeDoubt returns why a call of a command may exceed the limits of the spread layout, or "". The
// sample supplies only the number of keys and the size of arguments: a rare call may use any keys.
// Half of each limit is left for errors of the estimate, such as a destination with a longer name.
func (f *Facts) sizeDoubt(c *redis.Command) string {
	joins, _ := joinsKeys(c)
	if !joins && !c.Has(redis.HiddenKeys) && (c.Route != redis.ToKeys || c.Split == redis.Whole) {
		return ""
	}
	sample := cmp.Or(f.Sample, &Sample{})
	call, monitored := sample.Largest[c.Name]
	hint := ""
	switch scripts := max(f.Scripts, 1); {
	case runsScript(c) && !monitored:
		return "its keys are unknown until --monitor shows a call"
	case runsScript(c) && int64(len(sample.Scripts)) < scripts:
		return fmt.Sprintf("MONITOR has shown the commands of only %d of %d scripts", len(sample.Scripts), scripts)
	case call.Truncated:
		return "MONITOR has left out arguments"
	case c.Has(redis.HiddenKeys) || !c.MovableKeys() && c.Keys.Last > 0:
		call.Keys = 2
	case call.Keys == 1 && c.Split != redis.Whole: // such as DEL with one key
		return ""
	case !monitored:
		call.Keys, hint = f.Scanned, "until --monitor shows a call, "
	case call.Keys >= anyKeys:
		call.Keys = f.Scanned
	}
	bytes := call.Bytes + f.Sizes.ofLargest(call.Keys)
	if call.Keys <= redis.MaxCrossTagTags/2 && bytes <= redis.MaxCrossTagWriteBytes/2 {
		return ""
	}
	return fmt.Sprintf("%sit may use %d keys with %d MiB, such as %.100q", hint, call.Keys, bytes>>20, f.Sizes.largestName)
}
