package recovery

import (
	"errors"
	"io/fs"

	"pegasus/consensus/driver"
	"pegasus/consensus/mutlog"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// A replica that no longer flushes keeps log segments from being freed, until the other replicas of
// the shard cannot write. So its log records are moved to a file next to its store, and the log
// forgets it. This applies to a failed replica once the log is half full, and to a replica that is
// closed at run time, whose uncommitted mutations may have been acknowledged. The file is read when
// the replica is reopened.

// Salvage writes the file from a log reader, unless it exists. An existing file is complete,
// because it is removed before the replica serves again; an unreadable one is renamed and kept.
// damage is why the log has lost records of the replica, if it has.
func Salvage(dir datadir.Replica, g proto.GPID, tail *mutlog.Reader, damage string) error {
	name := dir.Salvage()
	switch _, err := mutlog.Load(dir.Files(), name, g, func(mutlog.Record) error { return nil }); {
	case err == nil:
		return nil
	case !errors.Is(err, fs.ErrNotExist):
		if err := dir.Files().Rename(name, name+".damaged"); err != nil {
			return err
		}
	}
	return saveAndNote(dir, tail, damage)
}

// RemoveSalvage removes the file, if there is one, durably.
func RemoveSalvage(dir datadir.Replica) error {
	if err := dir.Files().Remove(dir.Salvage()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return dir.Files().SyncDir(dir.Path)
}

// loadSalvage reads the salvage file.
func (r *Replica) loadSalvage() error {
	damage, err := mutlog.Load(r.Dir.Files(), r.Dir.Salvage(), r.gpid, func(rec mutlog.Record) error {
		if rec.Decree > r.Flushed {
			r.saved = append(r.saved, mutation(&rec))
		}
		return nil
	})
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, mutlog.ErrDamaged):
		return damagedLog{err}
	case err != nil:
		return err
	case damage != "":
		r.marked = true
		return damagedLog{errors.New(damage)}
	}
	r.Salvaged = true
	return nil
}

// joinSalvage merges the salvaged records with those that the logs still hold.
func (r *Replica) joinSalvage() (err error) {
	for i := range r.saved {
		m := &r.saved[i]
		r.newest, r.ballot = max(r.newest, m.Timestamp), max(r.ballot, m.Ballot)
	}
	r.tail, r.logged, err = driver.Join(r.Flushed, r.saved, r.tail)
	r.saved = nil
	if err != nil {
		return damagedLog{err}
	}
	return nil
}
