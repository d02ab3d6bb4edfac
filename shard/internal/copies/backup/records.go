package backup

import (
	"context"
	"errors"
	"maps"

	"pegasus/engine"
	"pegasus/engine/format/archive"
	"pegasus/engine/objstore"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
)

const (
	// readFiles bounds the open files of a downloaded store.
	readFiles = 16
	// copyBytes is the size of one read and write.
	copyBytes = 1 << 20
	// writeBuffer is the memtable size of the store being built. It is reopened with its normal
	// options before it serves.
	writeBuffer = 4 << 20
)

// openStore opens or creates the store being built.
func (r *restore) openStore() (*rocks.Store, error) {
	o := r.Store
	o.MustExist, o.WriteBufferBytes, o.WriteBuffers = false, writeBuffer, 2
	return rocks.Open(r.made.Store(), o)
}

// copyRecords copies the records of backup partition q that belong to the new replica, converting
// them to the current value layout. Records that q retained for its other half after a split are
// skipped. It may be retried.
func (r *restore) copyRecords(ctx context.Context, from *rocks.ReadOnly, q int32) error {
	to, err := r.openStore()
	if err != nil {
		return err
	}
	defer to.Close() // it was flushed, or is of no use
	it, err := from.NewIterator(engine.IterOptions{Tier: engine.TierAll, NoFillCache: true})
	if err != nil {
		return err
	}
	defer it.Close()
	var rows engine.Rows
	var b engine.BatchBuilder
	for more := true; more; {
		if err := ctx.Err(); err != nil {
			return err
		}
		if more, _, err = it.Next(&rows, engine.SliceLimit{MaxBytes: copyBytes}); err != nil {
			return err
		}
		b.Reset()
		rows.Each(func(key, value []byte) bool {
			if !r.wants(key, q, r.Source.had(r.Partitions)) {
				return true
			}
			var v engine.Value
			if v, err = engine.ParseValue(from.DataVersion(), value); err == nil {
				b.Put(key, v.Expire, v.Timetag, v.User)
			}
			return err == nil
		})
		if err == nil {
			err = apply(to, to.AppliedDecree()+1, b.Bytes())
		}
		if err != nil {
			return err
		}
	}
	// The new store's decree must not be lower than the backup's, since replay continues from
	// there.
	if d := max(from.Decree(), proto.Decree(1)); d > to.AppliedDecree() {
		if err := to.Apply(d); err != nil {
			return err
		}
	}
	_, err = to.Flush()
	return err
}

// same reports whether the backup has the same partition count. Each partition then has one source,
// and keeps its decrees.
func (r *restore) same() bool { return r.Source.had(r.Partitions) == r.Partitions }

// wants reports whether a record of source partition q of count belongs to the replica. Slots
// are left to share.
func (r *restore) wants(key []byte, q, count int32) bool {
	hash, ok := engine.KeyHash(key)
	return ok && r.wantsHash(hash, q, count) && !engine.IsTransactionKey(key)
}

func (r *restore) wantsHash(hash uint64, q, count int32) bool {
	return hash%uint64(count) == uint64(q) && hash%uint64(r.Partitions) == uint64(r.GPID.Part)
}

// apply writes to a store, waiting out write stalls.
func apply(to *rocks.Store, d proto.Decree, batches ...[]byte) error {
	for {
		err := to.Apply(d, batches...)
		if !errors.Is(err, engine.ErrStalled) {
			return err
		}
		if err := to.AwaitWrites(); err != nil {
			return err
		}
	}
}

// archived returns the archive of a source partition.
func (r *restore) archived(ctx context.Context, store objstore.Store, q int32) (p archive.Partition, err error) {
	if c := r.Source.Copy; c.ID != 0 {
		p.GPID = proto.GPID{App: c.ID, Part: q}
		p.Root, err = c.Root(ctx, store, r.Source.Table.Root)
	} else {
		p.GPID = proto.GPID{App: r.Source.Table.ID, Part: q}
		p.Root, err = archive.RootAfter(ctx, store, r.Source.Table)
	}
	return p, err
}

// replay applies the archived mutations of a partition and of its children, from its backup to the
// requested time. It may be retried.
func (r *restore) replay(ctx context.Context, store objstore.Store, q int32) error {
	at, err := r.archived(ctx, store, q)
	if err != nil {
		return err
	}
	branches, err := archive.Branches(ctx, store, archive.Branch{Partition: at, From: *r.base, Partitions: r.Source.had(r.Partitions)}, r.Source.Until)
	if err != nil {
		return err
	}
	to, err := r.openStore()
	if err != nil {
		return err
	}
	defer to.Close() // it was flushed, or is opened again
	unchanged := r.same() && len(branches) == 1
	if r.same() && !unchanged { // the store is the checkpoint itself
		if err := apply(to, to.AppliedDecree()+1, r.baseSlots.deletions()); err != nil {
			return err
		}
	}
	var b engine.BatchBuilder
	var shares [][]byte
	inherited := map[int32]slotTable{q: r.baseSlots}
	for _, branch := range branches {
		part := branch.GPID.Part
		if !overlap(part, branch.Partitions, r.GPID.Part, r.Partitions) {
			continue
		}
		slots := slotTable{}
		maps.Copy(slots, inherited[part])
		err := archive.Replay(ctx, store, branch.Partition, branch.From, r.Source.Until, func(m *archive.Mutation) error {
			slots.follow(&branch, m, inherited)
			if unchanged {
				if m.Decree <= to.AppliedDecree() {
					return nil // by an earlier attempt
				}
				return apply(to, m.Decree, m.Batch)
			}
			b.Reset()
			count := branch.PartitionsAt(m.Decree)
			if err := b.Copy(m.Batch, func(key []byte) bool { return r.wants(key, part, count) }); err != nil {
				return err
			}
			return apply(to, to.AppliedDecree()+1, b.Bytes())
		})
		if err != nil {
			return err
		}
		share, err := r.share(slots, part, branch.Partitions<<len(branch.Splits))
		if err != nil {
			return err
		}
		shares = append(shares, share...)
	}
	if _, err = to.Flush(); err == nil && !unchanged {
		r.shares = append(r.shares, shares...)
	}
	return err
}
