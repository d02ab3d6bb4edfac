package redisport

import (
	"bytes"
	"math"

	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/redis/tracking"
	"pegasus/shard/internal/request/writepath"
)

// Caches are the caches that clients keep of a partition, which its primary's mutations invalidate.
type Caches struct{ *tracking.Table }

// maxTrackedRecords is the number of records above which a mutation flushes all caches instead of
// being read on the loop.
const maxTrackedRecords = 100_000

// Committed invalidates the keys of a mutation, and records the reads of its commands. It must be
// called before they are answered.
func (c Caches) Committed(m *writepath.Mutation, nowMillis int64) {
	defer c.Deliver()
	batch := m.Builder.Bytes()
	if records := engine.ReadBatch(batch); engine.Ingestion(batch) != 0 || records.Count() > maxTrackedRecords {
		c.ChangedAll()
		for i := range m.Ops {
			if a := m.Ops[i].Access; a != nil {
				a.Awaited = true
			}
		}
		return
	}
	// A record that has expired during its replication still needs an invalidation for that. It gets
	// none while the partition's timestamps are in the future, because Earliest is then too late.
	begunMillis := min(nowMillis, m.Earliest/1e3)
	var from, to int32 // the records of the latest writes that tracking knows nothing else about
	for i := range m.Ops {
		op := &m.Ops[i]
		to = max(to, op.End)
		if op.Access == nil {
			continue
		}
		a := op.Access
		c.changed(proto.Tracker{}, batch, from, op.Off, begunMillis)
		c.read(a, true, c.Changes())
		a.Awaited = c.changed(a.By, batch, op.Off, op.End, begunMillis)
		c.read(a, false, c.Changes())
		from = to
	}
	c.changed(proto.Tracker{}, batch, from, to, begunMillis)
}

// changed invalidates the key of each run of records in a part of a batch. It reports whether the
// writer's subscription gets an invalidation.
func (c Caches) changed(by proto.Tracker, batch []byte, from, to int32, begunMillis int64) (own bool) {
	if to <= max(from, engine.BatchHeaderLen) {
		return false
	}
	var key []byte
	var deadline int64
	found := false
	for records := engine.ReadRecords(batch[:to], int(from), math.MaxUint32); records.Next(); {
		record := records.Record()
		hash, sort, valid := engine.SplitKey(record.Key)
		role, name, _ := keystore.RoleOf(hash, sort)
		if !valid || role == keystore.RoleDue || role == keystore.RoleScript || engine.IsTransactionHashKey(hash) {
			continue
		}
		if found && !bytes.Equal(name, key) {
			own, deadline = c.Changed(by, key, deadline) || own, 0
		}
		key, found = name, true
		if record.Delete || !c.Broadcasts() {
			continue
		}
		if v, err := engine.ParseValue(engine.DataV1, record.Value); err == nil {
			if at := keystore.ExpiryOfRecord(role, v); at > begunMillis && (deadline == 0 || at < deadline) {
				deadline = at
			}
		}
	}
	return found && c.Changed(by, key, deadline) || own
}

// Answered records the reads of a request that has written nothing. since is the result of Changes
// when it began.
func (c Caches) Answered(a *redis.Access, since uint64) {
	c.read(a, false, since)
	c.Deliver()
}

// read records those keys of a request that it has overwritten, or the others.
func (c Caches) read(a *redis.Access, overwritten bool, since uint64) {
	if a.TooMany && !overwritten {
		c.ReadTooMany(a.By)
		return
	}
	for i := range a.Reads {
		if r := &a.Reads[i]; r.Overwritten == overwritten {
			c.Read(a.By, r.Name, r.Deadline, since)
		}
	}
}

// Got records the expiry of a string that the plain GET of a Redis port has found.
func (c Caches) Got(raw []byte, v engine.Value) {
	if at := keystore.ExpiryOfRecord(keystore.RoleString, v); at != 0 {
		c.Read(proto.Tracker{}, keystore.KeyOf(raw), at, 0)
		c.Deliver()
	}
}
