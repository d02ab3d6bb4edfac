package recovery

import (
	"errors"
	"fmt"
	"os"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// Create makes a replica's directory, its record and an empty store. It first removes the leftovers
// of an earlier attempt, or a replica that no configuration has ever named, since none of that was
// acknowledged. gone reports that it ran out of space or file descriptors and has removed the
// directory, which needs no space.
func Create(g proto.GPID, dir datadir.Replica, record datadir.Record, options rocks.Options) (r *Replica, gone bool, err error) {
	r = &Replica{gpid: g, Dir: dir, Record: record, created: true}
	if r.Store, err = create(dir, record, options); datadir.Transient(err) {
		left := os.RemoveAll(dir.Path)
		gone, err = left == nil, errors.Join(err, left)
	}
	return r, gone, err
}

func create(dir datadir.Replica, record datadir.Record, options rocks.Options) (engine.Store, error) {
	if err := dir.RemoveUnregistered(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir.Path, 0o755); err != nil {
		return nil, err
	}
	store, err := rocks.OpenStore(dir.Store(), options)
	if err != nil {
		return nil, err
	}
	// The record comes last: a directory with a record has a store.
	if err := dir.WriteRecord(record); err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return store, nil
}

// CreateChild creates a child replica from its parent's store, at the decree that all members of
// the child start with. The two share their files until a compaction rewrites them.
func CreateChild(store engine.Store, dir datadir.Replica, record datadir.Record, at proto.Decree) error {
	if err := dir.RemoveUnregistered(); err != nil {
		return err
	}
	if err := os.MkdirAll(dir.Path, 0o755); err != nil {
		return err
	}
	switch decree, err := store.Checkpoint(dir.Store(), true); {
	case err != nil:
		return err
	case decree != at:
		return fmt.Errorf("the checkpoint of a parent is of decree %d, not %d", decree, at)
	}
	return dir.WriteRecord(record)
}

// Reopen opens a replica that Close has closed. If it is Salvaged, the uncommitted mutations in
// State come from the salvage file and are not in the log. After an error nothing is open.
func Reopen(g proto.GPID, dir datadir.Replica, options rocks.Options) (*Replica, error) {
	r, err := openAt(g, dir, options)
	if err != nil {
		return r, err
	}
	r.Flushed = r.Store.AppliedDecree()
	if r.Err = checkFlushed(dir, r.Flushed); r.Err == nil {
		r.Err = r.loadSalvage()
	}
	if r.Err == nil && r.Salvaged {
		r.Err = r.joinSalvage()
	}
	r.applyKnownCommitted()
	r.keepBallot()
	if r.Err == nil && r.Store.AppliedDecree() > r.Flushed {
		r.Flushed, r.Err = flushAndNote(r.Store, dir) // committed mutations then need no log
	}
	return r, r.closeFailed()
}

// ReopenWithLog opens a replica whose store could not be opened at server start, and replays its
// log records; tail is nil if there are none. After an error nothing is open. If the store is from
// a disk that was missing, the log may belong to a newer replica that is gone, and not match.
func ReopenWithLog(g proto.GPID, dir datadir.Replica, options rocks.Options, tail *mutlog.Reader) (*Replica, error) {
	r, err := openAt(g, dir, options)
	if err != nil {
		return r, err
	}
	r.Flushed = r.Store.FlushedDecree()
	for tail != nil && tail.Next() {
		if rec := tail.Record(); rec.Decree > r.Flushed {
			r.take(&rec)
		}
	}
	if tail != nil {
		r.Err = tail.Err()
	}
	if r.Err == nil {
		r.Err = r.lostLog()
	}
	if r.Err == nil {
		r.Err = r.joinSalvage()
	}
	r.applyKnownCommitted()
	r.keepBallot()
	return r, r.closeFailed()
}

func openAt(g proto.GPID, dir datadir.Replica, options rocks.Options) (r *Replica, err error) {
	r = &Replica{gpid: g, Dir: dir}
	if r.Record, err = dir.ReadRecord(); err != nil {
		return r, err
	}
	if err := checkSalvaged(dir); err != nil {
		return r, err
	}
	options.MustExist = true
	r.Store, err = rocks.OpenStore(dir.Store(), options)
	return r, err
}

// closeFailed returns the error of a replica that cannot serve, with its store closed.
func (r *Replica) closeFailed() error {
	if r.Err == nil {
		return nil
	}
	err := errors.Join(r.Err, r.Store.Close())
	r.Store = nil
	return err
}

// Save flushes a store that has applied everything up to decided, and saves the uncommitted
// mutations from tail, which may be nil, next to it. After an error the log must be replayed, or the
// call repeated. The caller closes tail, on the loop that owns the log.
func Save(store engine.Store, dir datadir.Replica, decided proto.Decree, tail *mutlog.Reader) error {
	decree, err := flushAndNote(store, dir)
	if err == nil && decree < decided {
		err = fmt.Errorf("%w: decrees %d to %d could not be applied", engine.ErrNoSpace, decree+1, decided)
	}
	if tail != nil && err == nil {
		err = saveAndNote(dir, tail, "")
	}
	return err
}
