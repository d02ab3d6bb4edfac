package engine

import (
	"encoding/binary"
	"math"
)

// FilterVerdict is what a compaction does with a record.
type FilterVerdict uint8

const (
	Keep       FilterVerdict = iota
	Drop                     // expired, left behind by a split, or deleted by a rule
	SetExpires               // keep, with the expiry that comes with the verdict
)

// NoTime is the time of a Filter that has no confirmed cluster time.
const NoTime uint32 = 0

// EpochSeconds converts Unix microseconds to seconds since EpochOffset. It saturates, because a
// time before 2016 would otherwise wrap to one at which all records have expired.
func EpochSeconds(micros int64) uint32 {
	return uint32(min(max(micros/1e6-EpochOffset, tombstoneExpire), math.MaxUint32))
}

// FilterTime returns the time by which records may be deleted, in seconds since EpochOffset. It is
// NoTime if the time is not confirmed or outside the range of expiries.
func FilterTime(micros int64, confirmed bool) uint32 {
	if seconds := micros/1e6 - EpochOffset; confirmed && seconds > 0 && seconds < math.MaxUint32 {
		return uint32(seconds)
	}
	return NoTime
}

// Filter is the rule by which a compaction treats one record of a store, at now seconds since EpochOffset. It is the
// reference: a store that applies the rule in another language is tested against it. Records that are no records of ours
// (key without length prefix, value shorter than its header) are kept, since a compaction is no place to lose data.
//
// At NoTime only the leftovers of a split are dropped. No operation of the rules runs, since each
// may depend on an expiry that the default TTL or an earlier operation would have set.
func Filter(o TableOptions, v DataVersion, now uint32, key, value []byte) (verdict FilterVerdict, expire uint32) {
	if len(key) < keyPrefixLen || len(value) < v.HeaderLen() {
		return Keep, 0
	}
	at := 0
	if v == DataV2 {
		at = 1
	}
	expire = binary.BigEndian.Uint32(value[at:])
	if now == NoTime || liveTombstone(v, value, expire, now) {
		if o.stale(key) {
			return Drop, 0
		}
		return Keep, expire
	}
	verdict = Keep
	if expire == 0 && o.DefaultTTL != 0 {
		verdict, expire = SetExpires, now+o.DefaultTTL
	}
	if o.Rules != nil {
		left, changed, drop := o.Rules.apply(now, expire, key)
		if drop {
			return Drop, 0
		}
		if expire = left; changed {
			verdict = SetExpires
		}
	}
	if Expired(expire, now) || o.stale(key) {
		return Drop, 0
	}
	return verdict, expire
}

// stale tells whether a split gave the key to another partition.
func (o TableOptions) stale(key []byte) bool {
	if o.PartitionVersion < 0 || o.PartitionIndex > o.PartitionVersion {
		return false
	}
	hash, ok := KeyHash(key)
	return ok && hash&uint64(o.PartitionVersion) != uint64(o.PartitionIndex) && !IsTransactionKey(key)
}

// SetExpire replaces the expiry in a stored value of at least the header's length.
func SetExpire(v DataVersion, value []byte, expire uint32) {
	if v == DataV2 {
		value = value[1:]
	}
	binary.BigEndian.PutUint32(value, expire)
}
