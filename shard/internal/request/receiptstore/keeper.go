// Package receiptstore carries the receipt table of a replica (see package receipt) across the
// events that end its life in memory: a copy to another server, a split, a close and a restart. It
// knows neither the meaning of receipts nor when those events happen.
//
// A snapshot of the table is a file in the directory of the store or checkpoint, so it is copied,
// replaced and deleted with that. RocksDB leaves it out of its own checkpoints, and so out of
// backups. The file counts only if it reaches the store's decree on the same history. Otherwise the
// table has only the receipts in the replayed log, and a horizon that covers all earlier writes.
package receiptstore

import (
	"errors"
	"io/fs"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/engine/encryption"
	"pegasus/engine/receipt"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// Sources holds the input for rebuilding a table. The zero value describes an empty store.
type Sources struct {
	Stored   Position  // of the store, before any replay
	Snapshot *Snapshot // may be nil
	// Unreadable is why a snapshot file was discarded.
	Unreadable error
	// Log has the mutations after Stored, of which the first Applied are known to be committed.
	Log     []consensus.Mutation
	Applied int

	// The progress of Keeper.Load.
	loader         *receipt.Loader
	loaded, usable bool
}

// Gather returns the sources of a store that has just been opened in dir, without the log. It
// blocks. A usable snapshot stays on the disk for the case of a crash, until the caller removes it.
func Gather(files disk.FS, dir string, g proto.GPID, store engine.Upkeep) Sources {
	s := Sources{Stored: Position{store.AppliedDecree(), store.AppliedChecksum()}}
	if s.Snapshot, s.Unreadable = read(files, dir, g); errors.Is(s.Unreadable, fs.ErrNotExist) {
		s.Unreadable = nil
	} else if !s.Snapshot.reaches(s.Stored) || predatesEncryption(files, dir) {
		Remove(files, dir)
	}
	return s
}

// predatesEncryption reports whether the file is plain on a server that has a key.
func predatesEncryption(files disk.FS, dir string) bool {
	if !disk.Seals(files) {
		return false
	}
	plain, err := encryption.IsPlain(disk.OS(), fileIn(dir))
	return plain || err != nil
}

// Keeper fills a table, and raises its horizon wherever receipts may be missing. It belongs to the
// goroutine of the table.
type Keeper struct {
	Table *receipt.Table
	// seen is the last mutation whose receipts the table has. After Open it may be ahead of the
	// replica, because a snapshot is taken after its checkpoint.
	seen Position
	// undated is set while the horizon lacks the time at which the store was opened.
	undated bool
}

// Load does a short step of the work of Open in advance, and reports whether it was the last. The
// table must not be used from then until Open.
func (k *Keeper) Load(s *Sources) (done bool) {
	if s.loader == nil && !s.loaded {
		if !k.Table.Discard() {
			return false
		}
		k.Table.Reset()
		if s.loaded = !s.Snapshot.reaches(s.Stored); !s.loaded {
			s.loader = k.Table.Load(s.Snapshot.encoded)
		}
	}
	if !s.loaded {
		var err error
		s.loaded, err = s.loader.Step()
		s.usable = err == nil
	}
	return s.loaded
}

// Open rebuilds the table. Date must follow before Lead or Snapshot.
func (k *Keeper) Open(s *Sources) {
	for !k.Load(s) {
	}
	k.seen, k.undated = s.Stored, false
	switch {
	case s.usable:
		k.seen = s.Snapshot.Position
	case s.Stored.Decree == 0:
	case len(s.Log) > 0:
		k.forget(s.Log[0].Timestamp)
	default:
		k.undated = true
	}
	k.Commit(s.Log[:s.Applied])
}

// Undated reports whether the horizon depends on a call of Date.
func (k *Keeper) Undated() bool { return k.undated }

// Date gives the cluster time of Open, in microseconds. It comes later, because a server opens its
// stores before it has learned that time, and its own clock may be wrong.
func (k *Keeper) Date(opened int64) {
	if k.undated {
		k.undated = false
		k.forget(opened)
	}
}

// reaches reports whether the snapshot has seen the mutation at p. If it is further, its history is
// checked when the replica gets there. s may be nil.
func (s *Snapshot) reaches(p Position) bool {
	return s != nil && (s.Position == p || s.Decree > p.Decree)
}

// forget raises the horizon over the writes in all mutations up to a timestamp.
func (k *Keeper) forget(timestamp int64) { k.Table.Forget(timestamp + receipt.MaxLead.Microseconds()) }

// Commit passes committed mutations to the table.
func (k *Keeper) Commit(list []consensus.Mutation) {
	for i := range list {
		m := &list[i]
		at := Position{m.Decree, m.Checksum}
		switch {
		case at.Decree < k.seen.Decree, at == k.seen:
			continue
		case at.Decree == k.seen.Decree: // the partition has lost the history of the snapshot
			k.Table.Reset()
			k.forget(m.Timestamp)
		case at.Decree > k.seen.Decree+1:
			k.forget(m.Timestamp)
		}
		k.Table.Commit(m.Decree, m.Batch)
		k.seen = at
	}
}

// Lead is Table.Lead. It discards a table that is still ahead of the replica, since the mutations
// in between may be lost. now is a cluster time after all committed mutations.
func (k *Keeper) Lead(committed, prepared proto.Decree, now int64) {
	if k.seen.Decree > committed {
		k.Table.Reset()
		k.forget(now)
		k.seen = Position{Decree: committed}
	}
	k.Table.Lead(committed, prepared)
}

// Snapshot copies the table as of now, and passes the result to then, or nil if the table was reset
// meanwhile. Each step after the first is passed to later, which runs it on the table's goroutine.
func (k *Keeper) Snapshot(later func(step func()), then func(*Snapshot)) {
	s := &Snapshot{Position: k.seen, copied: k.Table.Copy(k.seen.Decree)}
	var step func()
	step = func() {
		switch {
		case !s.copied.Step():
			later(step)
		case s.copied.Complete():
			then(s)
		default:
			then(nil)
		}
	}
	step()
}
