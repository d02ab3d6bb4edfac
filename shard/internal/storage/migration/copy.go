package migration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/recovery"
)

// diskCopy is a replica's store in its new directory. Its methods, except Applied, block, and must
// not run concurrently.
type diskCopy struct {
	gpid    proto.GPID
	to      datadir.Replica // the final location
	tmp     datadir.Replica // the location while it is being built
	store   engine.Store    // nil until it is open
	options rocks.Options
}

// newDiskCopy returns a copy that has not started.
func newDiskCopy(g proto.GPID, to *datadir.Dir, o rocks.Options) *diskCopy {
	o.MustExist = true
	return &diskCopy{gpid: g, to: to.Replica(g), tmp: to.Replica(g).Copy(), options: o}
}

// Begin copies a checkpoint of the store.
func (c *diskCopy) Begin(store engine.Store) error {
	if err := os.RemoveAll(c.tmp.Path); err != nil {
		return err
	}
	if err := os.MkdirAll(c.tmp.Path, 0o755); err != nil {
		return err
	}
	_, err := store.Checkpoint(c.tmp.Store(), true)
	if err == nil {
		c.store, err = rocks.OpenStore(c.tmp.Store(), c.options)
	}
	return err
}

// Applied is the decree up to which the copy has everything.
func (c *diskCopy) Applied() proto.Decree { return c.store.AppliedDecree() }

// CatchUp applies a range of the log.
func (c *diskCopy) CatchUp(r *mutlog.Reader) error {
	var chunk []consensus.Mutation
	for r.Next() {
		rec := r.Record()
		if want := c.store.AppliedDecree() + proto.Decree(len(chunk)) + 1; rec.Decree != want {
			return fmt.Errorf("log has decree %d where %d is wanted", rec.Decree, want)
		}
		chunk = append(chunk, consensus.Mutation{Decree: rec.Decree, Checksum: rec.Checksum, Batch: append([]byte(nil), rec.Payload...)})
		if len(chunk) == recovery.ApplyChunk {
			if err := recovery.Apply(c.store, c.gpid, chunk); err != nil {
				return err
			}
			chunk = chunk[:0]
		}
	}
	if err := r.Err(); err != nil || len(chunk) == 0 {
		return err
	}
	return recovery.Apply(c.store, c.gpid, chunk)
}

// Place renames the complete copy to its final location and opens it. On failure the copy is
// removed.
func (c *diskCopy) Place(record datadir.Record) (dir datadir.Replica, store engine.Store, err error) {
	if _, err = c.store.Flush(); err == nil {
		err = c.tmp.WriteRecord(record)
	}
	// Close before renaming, or RocksDB would keep creating files under the old path.
	err = errors.Join(err, c.Close())
	if err != nil {
		return dir, nil, errors.Join(err, c.Remove())
	}
	if err = os.Rename(c.tmp.Path, c.to.Path); err != nil { // fails when something else is there
		return dir, nil, errors.Join(err, c.Remove())
	}
	if err = disk.OS().SyncDir(filepath.Dir(c.to.Path)); err == nil {
		store, err = rocks.OpenStore(c.to.Store(), c.options)
	}
	if err != nil {
		return dir, nil, errors.Join(err, os.RemoveAll(c.to.Path))
	}
	return c.to, store, nil
}

// Close closes the copy, if it is open.
func (c *diskCopy) Close() error {
	store := c.store
	c.store = nil
	if store == nil {
		return nil
	}
	return store.Close()
}

// Remove closes the copy and deletes its files.
func (c *diskCopy) Remove() error { return errors.Join(c.Close(), os.RemoveAll(c.tmp.Path)) }
