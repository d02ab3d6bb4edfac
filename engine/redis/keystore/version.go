package keystore

import (
	"bytes"

	"pegasus/engine"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// RecordVersion returns the cluster version that is needed to interpret a record, given its raw key
// and user data. It is 0 for a record that no release misreads.
func RecordVersion(raw, value []byte) proto.ClusterVersion {
	_, sort, _ := engine.SplitKey(raw)
	if tagged, ok := bytes.CutPrefix(sort, []byte(markTagged)); ok {
		_, sort, _ = engine.SplitKey(tagged)
	}
	extendedHead := string(sort) == markHead && len(value) >= 2 && value[0] == extendedFormat
	_, isChunk := chunkOffset(withoutGeneration(sort))
	switch {
	case isChunk, extendedHead && Kind(value[1]) == KindString:
		return clusterversion.ChunkedStrings
	case extendedHead && parseHead(value).staged:
		return clusterversion.StagedKeys
	case extendedHead && parseHead(value).runs != nil:
		return clusterversion.ListGaps
	case extendedHead:
		return clusterversion.ExtendedRedisKeys
	}
	return 0
}

// ChangesCollection reports whether a record, which may be a tombstone, shows that a key of several
// records is changing. Other records of the key are then in the same mutation or those around it.
func ChangesCollection(raw []byte, v *engine.Value) bool {
	sort := raw[len(KeyPrefix(raw)):]
	switch {
	case string(sort) == markHead && engine.TimetagDeleted(v.Timetag), v.Weak():
		return true
	case bytes.HasPrefix(sort, []byte(markStream)): // deliveries leave the head alone
		return hasContentShape(sort, v.User)
	}
	return engine.AnchorsRedisKey(raw, v.User)
}
