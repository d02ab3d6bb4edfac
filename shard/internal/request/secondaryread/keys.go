// Package secondaryread applies the rules of package localread to the batches and the store of a
// replica, and names the outcomes of reads at a secondary. It knows nothing of requests or loops.
package secondaryread

import (
	"bytes"
	"cmp"
	"iter"

	"pegasus/consensus"
	"pegasus/consensus/localread"
	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// maxIndexed is the number of records that one read indexes. Further mutations count as writing
// all keys.
const maxIndexed = 8 << 10

// index has the keys that a series of mutations writes. It is filled by reads, so writes pay
// nothing for it, and a mutation that is committed between two reads is never indexed.
type index struct {
	dirty localread.DirtyKeys
	last  proto.Decree
}

// add indexes the next mutation, and takes its records from a budget.
func (x *index) add(d proto.Decree, batch []byte, budget *int) {
	x.last = d
	*budget -= int(engine.BatchCount(batch))
	if *budget < 0 || engine.Ingestion(batch) != 0 {
		x.dirty.MarkAll(d)
		return
	}
	var previous []byte
	for r := engine.ReadBatch(batch); r.Next(); {
		record := r.Record()
		hashKey, _, _ := engine.SplitKey(record.Key)
		if engine.IsTransactionKey(record.Key) {
			x.addIntent(d, record.Value)
		} else if len(hashKey) == 0 || !bytes.Equal(hashKey, previous) {
			x.dirty.Mark(proto.RawKeyHash(record.Key), d)
			previous = hashKey
		}
	}
}

func (x *index) addIntent(d proto.Decree, stored []byte) {
	if plantedbug.Is(localread.IgnoreWindowIntents) {
		return
	}
	locks := locksOf(engine.TransactionContent(stored))
	if locks.All {
		x.dirty.MarkAll(d)
	}
	for _, hash := range locks.Hashes {
		x.dirty.Mark(hash, d)
	}
}

func locksOf(content []byte) localread.Locks {
	hashes, all := txn.BlockedReads(content)
	return localread.Locks{Hashes: hashes, All: all}
}

// Keys knows which hash keys are current on a secondary, for one ballot. The zero value is ready,
// and refuses all keys until Load.
type Keys struct {
	window  index
	intents localread.Intents
}

// Check returns Answered if the committed state of a hash key is current, given a read lease.
// Mutations beyond the verified ones do not count: the primary commits none of them.
func (k *Keys) Check(r *consensus.Replica, hash uint64) Outcome {
	if committed, verified := r.Committed(), r.Verified(); committed < verified {
		budget := maxIndexed
		for d := max(k.window.last, committed) + 1; d <= verified; d++ {
			k.window.add(d, r.Uncommitted(d), &budget)
		}
		if k.window.dirty.WrittenAfter(hash, committed) && !plantedbug.Is(localread.IgnoreWindow) {
			return Write
		}
	}
	switch {
	case !k.intents.Loaded():
		return NoLease
	case k.intents.Block(hash):
		return Transaction
	}
	return Answered
}

// Commit follows the mutations that the replica commits.
func (k *Keys) Commit(list []consensus.Mutation) {
	for i := range list {
		if !engine.MayHaveTransactionKey(list[i].Batch) {
			continue
		}
		for r := engine.ReadBatch(list[i].Batch); r.Next(); {
			record := r.Record()
			if engine.IsTransactionKey(record.Key) {
				k.setSlot(engine.TransactionSlot(record.Key), record.Value)
			}
		}
	}
}

func (k *Keys) setSlot(slot uint32, stored []byte) {
	if slot != txn.Directory(0).Slot {
		k.intents.Set(slot, locksOf(engine.TransactionContent(stored)))
	}
}

// Load takes the result of ReadIntents.
func (k *Keys) Load(stored map[uint32]localread.Locks) { k.intents.Load(stored) }

// ReadIntents reads the intents of a store, which must have the mutations that Keys.Commit has not
// seen. It may block.
func ReadIntents(store engine.Reader) (map[uint32]localread.Locks, error) {
	var get engine.GetBatch
	var failed error
	records, err := txn.ReadRecords(func(slot uint32) []byte {
		get.Reset()
		get.Add(engine.TransactionKey(slot))
		store.MultiGet(&get, engine.TierAll)
		if get.Outcome(0) == engine.Failed {
			failed = cmp.Or(failed, get.Err(0))
		}
		return bytes.Clone(engine.TransactionContent(get.Value(0)))
	})
	stored := map[uint32]localread.Locks{}
	for _, r := range records[min(1, len(records)):] {
		stored[r.Slot] = locksOf(r.Content)
	}
	return stored, cmp.Or(failed, err)
}

// Backlog knows the keys of the committed mutations that a primary's store lacks. The zero value is
// ready.
type Backlog struct{ index index }

// Writes reports whether a mutation after the applied ones may write a hash key. queued yields the
// batches after a decree.
func (b *Backlog) Writes(hash uint64, applied proto.Decree, queued func(after proto.Decree) iter.Seq2[proto.Decree, []byte]) bool {
	budget := maxIndexed
	for d, batch := range queued(b.index.last) {
		b.index.add(d, batch, &budget)
	}
	return b.index.dirty.WrittenAfter(hash, applied)
}
