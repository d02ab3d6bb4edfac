package rrdb

import (
	"errors"
	"time"

	"pegasus/engine"
	"pegasus/engine/keycache"
	"pegasus/engine/watch"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
)

// Env is what an operation must know of its partition and of the moment. Reads that outlive the call copy it.
type Env struct {
	GPID        proto.GPID
	Server      []byte // host:port as it stands in replies; never changed once set
	NowEpoch    uint32 // seconds since engine.EpochOffset
	NowMillis   uint16 // since that second began
	Unconfirmed bool   // that time is provisional
	// Lag is how many milliseconds the present is after that time, which on a secondary judges only
	// expiry. Durations in replies count from the present.
	Lag         int64
	TimestampUS int64  // of the mutation that a write goes into, microseconds since 1970
	ClusterID   uint8  // own id for timetags, 0..127
	Tombstones  bool   // other clusters have the table too: a deletion leaves a trace
	Sends       bool   // this cluster duplicates the table to another
	DefaultTTL  uint32 // seconds, for writes without an expiry; 0 = none
	// PartitionVersion is partition_count-1 when the split check is on: scans then leave out what belongs to another
	// partition. -1 when it is off.
	PartitionVersion int32
	DataVersion      engine.DataVersion // of the store, for reading; writes are always layout v1
	Limits           Limits
	// AtomicIdempotent is the table's mode in which an atomic operation that fails is answered with decree -1.
	AtomicIdempotent bool
	RedisSlots       bool   // the keys of Redis lie by slot
	RedisSingle      bool   // all keys of Redis share one hash key
	RedisSpread      bool   // a Redis command may use any hash keys
	RedisEvents      uint16 // the keyspace notifications that are switched on; see redis.EventClasses
	// TracksExpiry says that clients track prefixes, and so need the expiry of every key that is read.
	TracksExpiry bool
	// RedisChunkAbove is the length above which a string that is changed in place is stored in
	// chunks; 0: keystore.ChunkAbove.
	RedisChunkAbove int
	// RedisHeads is false if the partition has no known Redis keys other than strings of one record.
	RedisHeads   bool
	redisWritten bool // see NoteRedisHead
	// RawCopy says that a table is being copied into this one record by record. Native writes are
	// then not checked against Redis collections.
	RawCopy bool
	// CopiedUntilUS is the timestamp at which a copy of another table into this one was complete.
	CopiedUntilUS int64
	// FilteredUntilUS is the timestamp at which this replica last replaced settings with a default
	// TTL or compaction rules; 0: not since it was opened.
	FilteredUntilUS int64
	Version         proto.ClusterVersion
	// MaxWrite is limits.max_write in bytes; 0: no limit.
	MaxWrite int
	// NewClaim reserves the memory of scripts and large write commands; nil: no limit.
	NewClaim func() Claim
	// CountOversized, unless nil, gets the description of each Redis request in the single layout
	// that the spread layout would refuse for its size. Any goroutine may call it.
	CountOversized func(example string)
	// MaxMemory is limits.max_memory in bytes; 0: no limit.
	MaxMemory int
	// ScriptTime is timelimit.Limits.Script; 0: its default.
	ScriptTime time.Duration
	// DuplicateVerdict is the encoded proto.DuplicateVerdict for a DUPLICATE that was applied.
	DuplicateVerdict []byte
	// Watches holds the watched Redis keys; nil unless this replica is the primary.
	Watches *watch.Set
	// KeyCache is empty unless this replica is the primary.
	KeyCache keycache.Cache
	// Rules are the table's compaction rules; nil: none.
	Rules *engine.Rules

	state        *engine.StateTime // see Follow
	followedFrom int64
}

// HasFilter reports whether the table has a default TTL or compaction rules.
func (env *Env) HasFilter() bool { return env.DefaultTTL != 0 || env.Rules != nil }

// PrimaryFilters reports whether only the primary applies them; see engine.PassStepKey.
func (env *Env) PrimaryFilters() bool {
	return env.HasFilter() && env.Version >= clusterversion.FilterPasses
}

// discards reports whether an arriving record has expired, and need not be stored. A provisional
// time must not decide that.
func (env *Env) discards(expire uint32) bool {
	return !env.Unconfirmed && engine.Expired(expire, env.NowEpoch)
}

// ConfirmedNow returns NowEpoch, or 0 while that time is provisional.
func (env *Env) ConfirmedNow() uint32 {
	if env.Unconfirmed {
		return 0
	}
	return env.NowEpoch
}

// Limits bound one call of a range read. What lies behind a limit is fetched by the client's next call.
type Limits struct {
	MultiGetMaxIterCount int // records looked at, and returned, by one multi_get; > 0
	MultiGetMaxIterBytes int // bytes of sort keys and values returned by one multi_get; 0 = no limit
	ScanMaxIter          int // records looked at, and returned, by one call of a scan; > 0
	// MaxReplyBytes bounds the records of one reply, as they are encoded. It is never passed but by a
	// single record: a read that has more says Incomplete, a scan goes on with the next call. A larger
	// MultiGetMaxIterBytes bounds multi_gets of a range instead. 0 = no limit.
	MaxReplyBytes int
	// ScanMaxBytes is MaxReplyBytes for scans, where that is more. 0 = no limit of its own.
	ScanMaxBytes int
	// IterationTime is how long a range read may take before the caller ends it with TimeUp; 0 = no limit.
	IterationTime time.Duration
}

// scanBytes bounds one reply of a scan; 0 = no limit.
func (l *Limits) scanBytes() int {
	if l.ScanMaxBytes == 0 || l.MaxReplyBytes == 0 {
		return max(l.ScanMaxBytes, l.MaxReplyBytes)
	}
	return min(l.ScanMaxBytes, l.MaxReplyBytes)
}

// rangeBytes bounds one reply of a multi_get over a range; 0 = no limit.
func (l *Limits) rangeBytes() int {
	if l.MaxReplyBytes == 0 {
		return 0
	}
	return max(l.MaxReplyBytes, l.MultiGetMaxIterBytes)
}

// DefaultLimits are those of Apache Pegasus.
var DefaultLimits = Limits{
	MultiGetMaxIterCount: 3000,
	MultiGetMaxIterBytes: 30 << 20,
	ScanMaxIter:          1000,
	MaxReplyBytes:        60 << 20,
	ScanMaxBytes:         4 << 20,
	IterationTime:        30 * time.Second,
}

// ValidKey tells whether raw is a raw key that requests may name: at least two bytes, a hash key of at most
// engine.MaxHashKeyLen bytes, and a length prefix that does not exceed the key.
func ValidKey(raw []byte) bool {
	hash, _, ok := engine.SplitKey(raw)
	return ok && validHashKey(hash)
}

func validHashKey(hash []byte) bool {
	return len(hash) <= engine.MaxHashKeyLen && !engine.IsTransactionHashKey(hash)
}

// Live parses a stored value. exist is false when the record is absent or expired.
func (env *Env) Live(outcome engine.Outcome, raw []byte) (v engine.Value, exist bool, err error) {
	if outcome != engine.Found {
		return engine.Value{}, false, nil
	}
	if !v.ParseV1(env.DataVersion, raw) {
		v, err = engine.ParseValue(env.DataVersion, raw)
	}
	return v, err == nil && !engine.Expired(v.Expire, env.NowEpoch), err
}

// ErrTooLong fails the lookup of a Redis string that is too long for one reply. The store is sound.
var ErrTooLong = errors.New("rrdb: the value is too long to be read whole")

// storageStatus is what a client is told of an error of the store.
func storageStatus(err error) proto.StorageStatus {
	if errors.Is(err, engine.ErrCorruption) {
		return proto.StorageCorruption
	}
	if errors.Is(err, ErrTooLong) {
		return proto.StorageNotSupported
	}
	return proto.StorageIOError
}
