package rrdb

import (
	"encoding/binary"

	"pegasus/engine"
	"pegasus/netcore/proto"
)

// Fast path for range reads. Most want all live records unchanged, and most records reach no limit
// and fit into the results. A separate loop takes such records in half the time, and leaves every
// other case to take.

// plain reports whether the read wants all live records, whole and in order.
func (r *rangeRead) plain() bool {
	return r.env.DataVersion == engine.DataV1 && !r.opts.Reverse && !r.countOnly && !r.noValue && r.digests == nil && r.among == 0 &&
		len(r.hashFilter.pattern) == 0 && len(r.sortFilter.pattern) == 0 && (!r.validateHash || r.env.PartitionVersion < 0)
}

// takePlain takes the rows of the arena up to the first that needs the slow path, and reports
// whether it took all.
func (r *rangeRead) takePlain() (all bool) {
	rest, out := r.mem.rows.Arena()[r.past:], r.mem.kvs.Raw
	taken, most, size := 0, min(r.mem.rows.Len()-r.taken, r.maxCount-r.count, r.maxIter-r.iter), r.bytes
	for ; taken < most && (r.maxBytes == 0 || size < r.maxBytes); taken++ {
		keyEnd := rowHeader + int(binary.LittleEndian.Uint32(rest))
		end := keyEnd + int(binary.LittleEndian.Uint32(rest[4:]))
		key, value := rest[rowHeader:keyEnd], rest[keyEnd:end]
		_, sortKey, ok := engine.SplitKey(key)
		if !ok || len(value) < engine.ValueHeaderLen || r.far != nil && !precedes(key, r.far) {
			break
		}
		expire, user := binary.BigEndian.Uint32(value), value[engine.ValueHeaderLen:]
		if r.sortKeysOnly {
			key = sortKey
		}
		if engine.Expired(expire, r.env.NowEpoch) || len(out)+len(key)+len(user)+recordBytes > r.sure {
			break
		}
		r.lastSecond.add(expire)
		if r.withExpire {
			out = proto.KeyValue{Key: key, Value: user, HasExpire: true, Expire: int32(expire)}.Append(out)
		} else {
			out = proto.AppendKeyValue(out, key, user)
		}
		rest, size = rest[end:], size+len(key)+len(user)
	}
	r.mem.kvs.Raw, r.mem.kvs.N = out, r.mem.kvs.N+taken
	r.count, r.iter, r.bytes = r.count+taken, r.iter+taken, size
	r.taken, r.past = r.taken+taken, len(r.mem.rows.Arena())-len(rest)
	return r.taken == r.mem.rows.Len()
}

// precedes reports whether a non-empty key sorts before stop. In a full scan the first byte
// decides, which saves a call for each row.
func precedes(key, stop []byte) bool {
	return len(stop) > 0 && key[0] < stop[0] || string(key) < string(stop)
}
