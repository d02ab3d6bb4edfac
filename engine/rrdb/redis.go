package rrdb

import (
	"pegasus/engine"
	"pegasus/netcore/proto"
)

// NoteRedisHead sets RedisHeads for good, for a head that the store may not have yet.
func (env *Env) NoteRedisHead() { env.RedisHeads, env.redisWritten = true, true }

// UpdateRedisHeads sets RedisHeads, given the result of engine.Store.HasRedisKeys.
func (env *Env) UpdateRedisHeads(stored bool) {
	env.RedisHeads = stored || env.redisWritten || env.RedisSlots || env.RedisSingle || env.RedisSpread
}

// noteRedis sets RedisHeads for a head that arrives, so that the elements before it in the same
// request are treated like those after it.
func (env *Env) noteRedis(rec *Incoming) {
	if engine.AnchorsRedisKey(rec.Key, rec.Value) {
		env.NoteRedisHead()
	}
}

// copiedExpiry returns the expiry to store for a record of another cluster or of a bulk load. The
// default TTL would tear a Redis collection. Its elements cannot be distinguished from native
// records without a read, so those get the default TTL from a compaction or a pass instead.
func (env *Env) copiedExpiry(rec *Incoming) uint32 {
	if env.DefaultTTL != 0 && (env.RedisHeads && !engine.IsRedisString(rec.Key) || engine.IsRedisUpkeep(rec.Key)) {
		return uint32(rec.Expire)
	}
	return env.expiry(rec.Expire)
}

// Refusal returns the reply to a native write that conflicts with a Redis collection.
func (r Reply) Refusal() Reply {
	return Reply{code: r.code, silent: r.silent, status: proto.StorageNotSupported}
}
