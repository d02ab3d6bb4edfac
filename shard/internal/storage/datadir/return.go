package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/proto"
)

// Return puts a directory that was missing at the start back into use, if it is present now, and
// returns its replicas. They enter the set only through Moved: they must not be opened before their
// shard has joined them with their log records. It blocks. If back is false without an error, the
// directory is still missing.
func (s *Set) Return(d *Dir) (found map[proto.GPID]Replica, back bool, err error) {
	s.locks.mu.Lock()
	defer s.locks.mu.Unlock()
	p := place{path: filepath.Clean(d.Path), dir: d}
	p.look()
	if errors.Is(p.err, fs.ErrNotExist) {
		return nil, false, nil
	}
	if p.err != nil {
		return nil, false, p.err
	}
	if p.who.node != s.homes.node || p.who.Cluster.Conflicts(s.homes.cluster) {
		return nil, false, fmt.Errorf("%w: %s is of %s", ErrForeignDirectory, p.path, p.who.owner())
	}
	if err := s.secrets.checkAndStore(p.path); err != nil {
		return nil, false, err
	}
	if slices.ContainsFunc(s.homes.known, func(k knownDirectory) bool { return k.ID == p.who.Directory && k.Path != p.path && s.uses(k.Path) }) {
		return nil, false, fmt.Errorf("%s is a copy of another directory in use", p.path)
	}
	if err := s.locks.take(p.path); err != nil {
		return nil, false, err
	}
	if found, err = s.returned(d); err != nil {
		return nil, false, errors.Join(err, s.locks.drop())
	}
	if p.who.Directory == "" { // last written by a release without directory IDs
		p.who.Directory = newDirectoryID()
		if i := s.homes.at(p.path, nil); i >= 0 {
			p.who.Directory = s.homes.known[i].ID
		}
	}
	if s.homes.update(&p) {
		s.homes.revision++
	}
	d.away.Store(nil)
	d.failed.Store(false)
	return found, true, s.writeDirectoryList()
}

// returned finds the replicas in a directory that has returned. A replica that has a newer copy by
// now is set aside. If the order is unknown the copy in use continues, and the next start asks the
// operator to choose.
func (s *Set) returned(d *Dir) (map[proto.GPID]Replica, error) {
	others := newTraces()
	here, err := d.list(&others)
	if err != nil {
		return nil, err
	}
	for g, at := range here {
		other, twice := s.Find(g)
		if !twice {
			continue
		}
		delete(here, g)
		inUse, errInUse := other.ReadRecord()
		old, errOld := at.ReadRecord()
		if errInUse == nil && (errOld != nil || inUse.newer(&old)) {
			if err := at.SetAside(AsFailed, "a newer replica is in "+other.Path); err != nil {
				return nil, err
			}
		}
	}
	s.noteTables(here)
	return here, nil
}

// uses reports whether a data directory at a path is in use.
func (s *Set) uses(path string) bool {
	return slices.ContainsFunc(s.All(), func(d *Dir) bool { return filepath.Clean(d.Path) == path && !d.failed.Load() })
}

// lookForDisks is how often a server checks whether a missing disk has been mounted.
const lookForDisks = time.Second

// AwaitReturn repeats Return until the directory is back, another one has taken its place, or stop
// is closed.
func (h *Health) AwaitReturn(d *Dir, stop <-chan struct{}) (found map[proto.GPID]Replica, back bool) {
	t := time.NewTicker(lookForDisks)
	defer t.Stop()
	for said := ""; !back; {
		select {
		case <-t.C:
		case <-stop:
			return nil, false
		}
		if h.set.ByTag(d.Tag) != d {
			return nil, false
		}
		var err error
		if found, back, err = h.set.Return(d); err != nil && err.Error() != said {
			said = err.Error()
			h.logger.Error("cannot use a data directory that is back", zap.String("tag", d.Tag), zap.String("dir", d.Path), zap.Error(err))
		}
	}
	h.logger.Info("a missing data directory is back", zap.String("tag", d.Tag), zap.String("dir", d.Path), zap.Int("replicas", len(found)))
	h.Look(d)
	return found, true
}
