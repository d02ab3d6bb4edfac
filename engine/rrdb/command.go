package rrdb

import (
	"pegasus/engine"
	"pegasus/netcore/proto"
)

// Package redis writes records and builds replies with these functions.

// Put appends a record with an expiry as it is to be stored; see Lasting.
func (env *Env) Put(b *engine.BatchBuilder, key, value []byte, expire uint32) {
	b.Put(key, expire, env.timetag(), value)
}

// Remove appends the deletion of a record.
func (env *Env) Remove(b *engine.BatchBuilder, key []byte) { env.remove(b, key) }

// Lasting returns the expiry of a record that is written without a TTL.
func (env *Env) Lasting() uint32 { return env.expiry(0) }

// TableOptions returns the options by which a pass treats the records of the partition.
func (env *Env) TableOptions() engine.TableOptions {
	return engine.TableOptions{
		DefaultTTL: env.DefaultTTL, Rules: env.Rules, PartitionVersion: env.PartitionVersion, PartitionIndex: env.GPID.Part,
	}
}

// Owns reports whether a record belongs to this partition, as far as that is known.
func (env *Env) Owns(key []byte) bool { return env.owns(key) }

// CommandReply wraps the bytes that the client of a REDIS_WRITE is sent.
func CommandReply(text []byte) Reply { return Reply{code: proto.CodeRedisWrite, check: text} }

// Prepare has a reply carry its encoded result, so that an event loop need not copy a large one.
func (r *Reply) Prepare(result []byte) { r.result = &result }

// Prepared returns the argument of Prepare, or nil.
func (r *Reply) Prepared() []byte {
	if r.result == nil {
		return nil
	}
	return *r.result
}

// AppendCommandReply appends the result of a REDIS_READ.
func AppendCommandReply(dst []byte, env *Env, text []byte, err error) []byte {
	reply := proto.ReadResponse{GPID: env.GPID, Server: env.Server, Value: text}
	if err != nil {
		reply.Error, reply.Value = storageStatus(err), nil
	}
	return reply.AppendResult(dst)
}
