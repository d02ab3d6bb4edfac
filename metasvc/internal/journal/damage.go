package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"pegasus/netcore/clusterversion"
)

// A member that has lost a part of its files would vote as if it had never stored those entries,
// and could elect a leader that lacks them. So it does not start. With an empty directory it can
// join safely, see arrival.go; emptying it is left to the operator, since it may be the last copy.

const storeFile = "raft.db"

var (
	// keyTerm is Raft's. It is stored before any entry or snapshot.
	keyTerm = []byte("CurrentTerm")
	// keySnapshot stores the index of the newest snapshot, from cluster version 7 on.
	keySnapshot = []byte("SnapshotIndex")
)

// errDamaged means that the directory lacks state that the member once had.
var errDamaged = errors.New("journal: the data directory is damaged")

const damageHelp = "Move the data directory away and start this server with an empty one: it copies the state from the other members. " +
	"If there are none, see docs/operate/meta-servers.md"

func damaged(format string, args ...any) error {
	return fmt.Errorf("%w: %s. %s", errDamaged, fmt.Sprintf(format, args...), damageHelp)
}

// checkLength refuses a store that is shorter than its pages. Bolt would map the missing ones, and
// the process would die at some later access.
func checkLength(path string) error {
	info, err := os.Stat(path)
	if err != nil || info.Size() == 0 {
		return nil // opening it reports the error, or creates the store
	}
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if errors.Is(err, bolterrors.ErrTimeout) || errors.As(err, new(*fs.PathError)) {
		return fmt.Errorf("journal: open %s (is another process using it?): %w", path, err)
	} else if err != nil {
		return damaged("%s: %v", path, err)
	}
	return errors.Join(db.View(func(tx *bbolt.Tx) error {
		if tx.Size() > info.Size() {
			return damaged("%s has %d of its %d bytes", path, info.Size(), tx.Size())
		}
		return nil
	}), db.Close())
}

// checkComplete checks the store and the snapshots against each other. alone says that this member
// would begin a new group without asking others.
func (j *Journal) checkComplete(alone bool) error {
	term, err := storedNumber(j.store, keyTerm)
	if err != nil {
		return err
	}
	list, err := j.snapshots.List()
	if err != nil {
		return fmt.Errorf("journal: %w", err)
	}
	_, noVersion := os.Stat(filepath.Join(j.dir, versionFile))
	if term == 0 && len(list) > 0 || alone && noVersion == nil {
		return damaged("%s was missing or empty, but the directory has other state", filepath.Join(j.dir, storeFile))
	}
	noted, err := storedNumber(j.store, keySnapshot)
	if err != nil {
		return err
	}
	last, err := j.store.LastIndex()
	if err != nil || noted <= last { // removeGap checks the beginning of the log
		return err
	}
	newest, err := newestSnapshot(j.snapshots)
	if err == nil && newest.Index < noted {
		return damaged("the snapshot up to entry %d in %s is missing or unreadable", noted, j.dir)
	}
	return err
}

// storedNumber returns 0 for a missing key.
func storedNumber(s raft.StableStore, key []byte) (uint64, error) {
	n, err := s.GetUint64(key)
	if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return 0, fmt.Errorf("journal: %w", err)
	}
	return n, nil
}

// newestSnapshot returns the snapshot that Raft would start from: the newest that passes its
// checksum. It is zero if there is none.
func newestSnapshot(snapshots raft.SnapshotStore) (raft.SnapshotMeta, error) {
	list, err := snapshots.List()
	for _, meta := range list {
		if _, r, err := snapshots.Open(meta.ID); err == nil {
			return *meta, r.Close()
		}
	}
	return raft.SnapshotMeta{}, err
}

// noteSnapshot stores keySnapshot, if the cluster version allows that.
func (j *Journal) noteSnapshot() error {
	if j.version.Load() < int32(clusterversion.SnapshotNotes) {
		return nil
	}
	newest, err := newestSnapshot(j.snapshots)
	if err != nil || newest.Index == 0 {
		return err
	}
	return j.store.SetUint64(keySnapshot, newest.Index)
}

// notedSnapshots calls note after each snapshot, before Raft deletes the entries that it replaces.
type notedSnapshots struct {
	raft.SnapshotStore
	note func() error
}

// Create implements raft.SnapshotStore.
func (s notedSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, at, t)
	if err != nil {
		return nil, err
	}
	return notedSink{sink, s.note}, nil
}

type notedSink struct {
	raft.SnapshotSink
	note func() error
}

// Close implements raft.SnapshotSink.
func (s notedSink) Close() error {
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	return s.note()
}
