package transactions

import (
	"slices"

	"pegasus/consensus/txn"
	"pegasus/engine/redis/keystore"
	"pegasus/netcore/proto"
	"pegasus/netcore/txnwire"
	"pegasus/shard/internal/redis/crosstag"
)

// A BATCH_GET reads several hash keys from one state of the store. That state must not lack a
// decided transaction and yet have a later write of another key. So the read starts like a
// transaction within the partition, when none of its keys is locked for writing. If it has to wait
// for storage, it is repeated after an intent on one of them.

// BatchWatch notices the intents on the keys of a BATCH_GET.
type BatchWatch struct {
	locks    []txn.Lock
	deadline int64
	isStale  bool
}

// batchLocks returns the shared locks of a BATCH_GET, or none if it is invalid.
func batchLocks(args []byte) (locks []txn.Lock) {
	var m proto.BatchGetRequest
	if m.DecodeArgs(args) != nil {
		return nil
	}
	keys := m.Keys.Reader()
	for range m.Keys.N {
		key := keys.FullKey()
		if len(key.HashKey) == 0 {
			key.HashKey = key.SortKey
		}
		locks = append(locks, txn.Lock{Hash: proto.KeyHash(key.HashKey)})
	}
	return txn.Distinct(locks)
}

// WatchBatch starts to watch a read that goes on off the loop, up to a time. t may be nil.
func (t *Primary) WatchBatch(args []byte, until int64) *BatchWatch {
	if t == nil {
		return nil
	}
	w := &BatchWatch{locks: batchLocks(args), deadline: until}
	t.pruneBatchWatches()
	t.batchWatches = append(t.batchWatches, w)
	return w
}

// Spoils ends a watch, and reports whether its read must be repeated. Either may be nil.
func (t *Primary) Spoils(w *BatchWatch) bool {
	if t == nil || w == nil {
		return t != nil // it has had its first transaction meanwhile
	}
	spoiled := w.isStale || !slices.Contains(t.batchWatches, w)
	w.isStale = true
	return spoiled
}

func (t *Primary) pruneBatchWatches() {
	now := t.shard.Loop.Recent()
	t.batchWatches = slices.DeleteFunc(t.batchWatches, func(w *BatchWatch) bool { return w.isStale || now > w.deadline })
}

// invalidateBatchWatches is called before the writes of an intent are proposed.
func (t *Primary) invalidateBatchWatches(payload []byte) {
	t.pruneBatchWatches()
	if len(t.batchWatches) == 0 {
		return
	}
	if crosstag.Owns(payload) {
		keystore.EachEffectKey(crosstag.Effects(payload), t.invalidateBatchWatchesOf)
		return
	}
	for op, writes := (txnwire.Op{}), txnwire.Ops(payload); writes.Next(&op); {
		t.invalidateBatchWatchesOf(op.Key)
	}
}

func (t *Primary) invalidateBatchWatchesOf(key []byte) {
	lock := txn.Lock{Hash: proto.RawKeyHash(key)}
	for _, w := range t.batchWatches {
		_, found := slices.BinarySearchFunc(w.locks, lock, txn.ByHash)
		w.isStale = w.isStale || found
	}
}
