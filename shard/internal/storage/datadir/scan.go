package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"pegasus/netcore/proto"
)

// Scan finds the replicas in all readable directories; an unreadable directory is marked failed.
// Other entries are ignored. If a replica exists twice, one copy was left in a directory that was
// out of service for a while: the copy with the higher ballot wins, and the other is set aside.
func (s *Set) Scan() (map[proto.GPID]Replica, error) {
	found := map[proto.GPID]Replica{}
	s.traces = newTraces()
	usable := 0
	var errs []error
	for _, d := range s.All() {
		if d.failed.Load() {
			continue
		}
		err := s.scan(d, found)
		if errors.Is(err, errDuplicateReplica) {
			return nil, err
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("data directory %s: %w", d.Path, err))
			d.giveUp(err.Error())
			continue
		}
		usable++
	}
	if usable == 0 {
		return nil, errors.Join(append(errs, errors.New("no data directory can be used"))...)
	}
	s.noteTables(found)
	return found, nil
}

// scan adds the replicas in a directory to those found.
func (s *Set) scan(d *Dir, found map[proto.GPID]Replica) error {
	here, err := d.list(&s.traces)
	if err != nil {
		return err
	}
	for g, at := range here {
		if other, twice := found[g]; twice {
			if at, err = chooseDuplicate(g, other, at); err != nil {
				return err
			}
		}
		found[g] = at
		s.Moved(g, at.Tag)
	}
	return nil
}

// list finds the replicas in a directory, and notes what else there is.
func (d *Dir) list(others *traces) (map[proto.GPID]Replica, error) {
	dir := filepath.Join(d.Path, ReplicasDir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	here := map[proto.GPID]Replica{}
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), suffixMoving); ok { // a crash has ended the move
			if _, ok := ParseName(name); ok {
				if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
					return nil, err
				}
			}
			continue
		}
		if g, ok := ParseName(e.Name()); ok && e.IsDir() {
			here[g] = Replica{Path: filepath.Join(dir, e.Name()), Tag: d.Tag, files: d.files}
		} else {
			others.note(d, dir, e.Name())
		}
	}
	return here, nil
}

var errDuplicateReplica = errors.New("cannot determine which is newer: move one away")

// chooseDuplicate decides between two directories of one replica and sets the other one aside.
func chooseDuplicate(g proto.GPID, one, two Replica) (Replica, error) {
	a, errA := one.ReadRecord()
	b, errB := two.ReadRecord()
	switch {
	case errA == nil && (errB != nil || a.newer(&b)):
	case errB == nil && (errA != nil || b.newer(&a)):
		one, two = two, one
	default:
		return Replica{}, fmt.Errorf("replica %v exists in %s and in %s: %w", g, one.Path, two.Path, errDuplicateReplica)
	}
	return one, two.SetAside(AsFailed, "a newer replica is in "+one.Path)
}
