package keystore

import (
	"bytes"

	"pegasus/engine"
)

// Supersedes reports whether a record makes an earlier one of the same raw key and mutation
// needless. That is so for the records that only sum up the elements of a key, and that most
// commands rewrite: the head and the counts of the rank index. Readers of the log, such as the
// change feed and other clusters, still see every element, deletion, expiry and change of type.
func Supersedes(later, earlier *engine.Record) bool {
	const header = engine.ValueHeaderLen // the expiry and the timetag, which also marks tombstones
	if len(later.Value) <= header || len(earlier.Value) <= header || !bytes.Equal(later.Value[:header], earlier.Value[:header]) {
		return false
	}
	prefix := KeyPrefix(later.Key)
	if prefix == nil {
		return false
	}
	local := later.Key[len(prefix):]
	if string(local) == markHead {
		const formatAndKind = 2 // plain heads differ in their first two letters
		return len(later.Value) >= header+formatAndKind && bytes.HasPrefix(earlier.Value, later.Value[:header+formatAndKind])
	}
	if InGeneration(local) {
		local = local[len(markGeneration)+8:]
	}
	return bytes.HasPrefix(local, []byte(markRankCounts))
}
