package redisport

import (
	"pegasus/engine"
	"pegasus/engine/redis/keystore"
	"pegasus/shard/internal/redis/blocking"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/writepath"
)

// Waits are the blocked commands of a partition, which its primary's mutations wake.
type Waits struct {
	Queues blocking.Queues[session.Call]
}

// Proposed ends the turns of the commands that a mutation serves, and wakes the consumers of the
// keys that it changes. It is called just before the mutation is proposed.
func (w *Waits) Proposed(m *writepath.Mutation, now int64) {
	for i := range m.Ops {
		if op := &m.Ops[i]; op.Waiter != 0 && op.End > op.Off {
			records := engine.ReadRecords(m.Builder.Bytes()[:op.End], int(op.Off), maxInspected)
			eachRedisKey(records, func(key []byte) { w.Queues.Served(key, op.Waiter, now) })
		}
	}
	w.wake(m, now, w.Queues.Proposed)
}

// Committed wakes the readers of the keys that a mutation has changed.
func (w *Waits) Committed(m *writepath.Mutation, now int64) { w.wake(m, now, w.Queues.Committed) }

// maxInspected is the number of records above which a mutation wakes all queues instead of being
// read on the loop.
const maxInspected = 20_000

// wake calls changed for the Redis keys of a mutation. Its records reveal every kind of write, also
// those of scripts and of other clusters.
func (w *Waits) wake(m *writepath.Mutation, now int64, changed func(key []byte, now int64)) {
	batch := m.Builder.Bytes()
	if records := engine.ReadBatch(batch); engine.Ingestion(batch) != 0 || records.Count() > maxInspected {
		w.Queues.WakeAll(now)
	} else {
		eachRedisKey(records, func(key []byte) { changed(key, now) })
	}
}

// eachRedisKey visits the Redis key of each run of records.
func eachRedisKey(records engine.BatchReader, visit func(key []byte)) {
	var last []byte
	for records.Next() {
		if key := keystore.KeyOf(records.Record().Key); len(key) > 0 && string(key) != string(last) {
			visit(key)
			last = key
		}
	}
}
