package backup

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"

	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/engine/format/archive"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rocks"
	"pegasus/netcore/clusterversion"
)

// Each source partition has its own slots for the intents and decisions of transactions, and their
// numbers collide. Unless a source's store and log are used unchanged, its slots are followed in
// memory, and stored under new numbers after the last source.

// errUnfinalized means that the cluster version is too low for the restored records.
var errUnfinalized = errors.New("the table cannot be restored")

// slotTable has the contents of a partition's slots, by number.
type slotTable map[uint32][]byte

// hadTransactions reports whether a store has the directory of the slots, which is never deleted.
func hadTransactions(store engine.Store) (bool, error) {
	var get engine.GetBatch
	get.Add(engine.TransactionKey(txn.Directory(0).Slot))
	store.MultiGet(&get, engine.TierAll)
	if get.Outcome(0) == engine.Failed {
		return false, get.Err(0)
	}
	return get.Outcome(0) == engine.Found, nil
}

// readSlots returns the slots of a store.
func readSlots(from *rocks.ReadOnly) (slotTable, error) {
	slots := slotTable{}
	var failed error
	_, err := txn.ReadRecords(func(slot uint32) []byte {
		stored, _, err := from.Get(engine.TransactionKey(slot))
		failed = cmp.Or(failed, err)
		slots.set(slot, stored)
		return slots[slot]
	})
	return slots, cmp.Or(failed, malformed(err))
}

// malformed marks an error of package txn as damage, which no retry cures.
func malformed(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: record of a transaction: %w", engine.ErrCorruption, err)
}

// set takes the stored value of a slot, which is nil or a tombstone after a deletion.
func (t slotTable) set(slot uint32, stored []byte) {
	if content := engine.TransactionContent(stored); content != nil {
		t[slot] = bytes.Clone(content)
	} else {
		delete(t, slot)
	}
}

// follow takes a mutation of a branch. At a split it gives the child a copy of the slots.
func (t slotTable) follow(b *archive.Branch, m *archive.Mutation, children map[int32]slotTable) {
	for r := engine.ReadBatch(m.Batch); r.Next(); { // a malformed batch fails when it is applied
		if record := r.Record(); engine.IsTransactionKey(record.Key) {
			t.set(engine.TransactionSlot(record.Key), record.Value)
		}
	}
	for i, at := range b.Splits {
		if at == m.Decree {
			children[b.GPID.Part+b.Partitions<<i] = maps.Clone(t)
		}
	}
}

// deletions returns a batch that empties the slots.
func (t slotTable) deletions() []byte {
	var b engine.BatchBuilder
	for slot := range t {
		b.Delete(engine.TransactionKey(slot))
	}
	return b.Bytes()
}

// share returns the replica's share of the intents and decisions of source partition q of count.
func (r *restore) share(slots slotTable, q, count int32) (contents [][]byte, err error) {
	if len(slots) == 0 || !overlap(q, count, r.GPID.Part, r.Partitions) {
		return nil, nil
	}
	if err := clusterversion.Require(r.Version(), clusterversion.Transactions, "a table that has had transactions"); err != nil {
		return nil, fmt.Errorf("%w: %w", errUnfinalized, err)
	}
	records, err := txn.ReadRecords(func(slot uint32) []byte { return slots[slot] })
	if len(records) == 0 {
		return nil, malformed(err)
	}
	keep := func(hash uint64) bool { return r.wantsHash(hash, q, count) }
	filter := func(effects []byte) []byte {
		return keystore.FilterEffects(effects, func(key []byte) bool { return r.wants(key, q, count) })
	}
	for _, record := range records[1:] {
		content, err := txn.Narrow(record.Content, keep, filter)
		if err != nil {
			return nil, malformed(err)
		}
		contents = append(contents, content)
	}
	return contents, nil
}

// writeSlots stores the shares of all sources. It may be retried.
func (r *restore) writeSlots() error {
	if len(r.shares) == 0 {
		return nil
	}
	to, err := r.openStore()
	if err != nil {
		return err
	}
	defer to.Close() // it was flushed, or is opened again
	records := []txn.Record{txn.Directory(uint32(len(r.shares)))}
	for i, content := range r.shares {
		records = append(records, txn.Record{Slot: uint32(i + 1), Content: content})
	}
	var b engine.BatchBuilder
	for _, record := range records {
		b.Reset()
		b.PutTransaction(record.Slot, record.Content, nil)
		if err := apply(to, to.AppliedDecree()+1, b.Bytes()); err != nil {
			return err
		}
	}
	_, err = to.Flush()
	return err
}
