package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// locks keep a second server out of the directories for as long as this one runs.
type locks struct {
	mu   sync.Mutex
	held []io.Closer
}

// take creates a directory, if need be, and locks it.
func (l *locks) take(path string) error {
	if err := os.MkdirAll(path, 0o755); err != nil {
		return err
	}
	lock, err := disk.OS().Lock(path)
	if err == nil {
		l.held = append(l.held, lock)
	}
	return err
}

// drop unlocks the directory that was locked last.
func (l *locks) drop() error {
	last := len(l.held) - 1
	lock := l.held[last]
	l.held = l.held[:last]
	return lock.Close()
}

// Unlock releases the locks of all directories.
func (s *Set) Unlock() error {
	s.locks.mu.Lock()
	defer s.locks.mu.Unlock()
	var errs []error
	for _, l := range s.locks.held {
		errs = append(errs, l.Close())
	}
	s.locks.held = nil
	return errors.Join(errs...)
}

// AddEmpty adds an empty directory while the server runs. It may replace a missing directory, which
// the operator thereby declares lost. It blocks. The error code and the text of the error are
// returned to the operator.
func (s *Set) AddEmpty(spec Spec, node proto.NodeID) (*Dir, proto.ErrCode, error) {
	s.locks.mu.Lock()
	defer s.locks.mu.Unlock()
	dirs := slices.Clone(s.All())
	replaced := slices.IndexFunc(dirs, func(d *Dir) bool { return d.Away() != "" && filepath.Clean(d.Path) == spec.Path })
	if slices.ContainsFunc(dirs, func(d *Dir) bool {
		return (d.Tag == spec.Tag || filepath.Clean(d.Path) == spec.Path) && (replaced < 0 || d != dirs[replaced])
	}) {
		return nil, proto.ErrNodeAlreadyExist, fmt.Errorf("data_dir(%s) tag(%s) already exist", spec.Path, spec.Tag)
	}
	if entries, err := os.ReadDir(spec.Path); err == nil && slices.ContainsFunc(entries, inUse) {
		return nil, proto.ErrDirNotEmpty, fmt.Errorf("Disk(%s) directory is not empty", spec.Path)
	}
	d := newDir(spec)
	d.files = s.secrets.files
	if err := s.claim(d, node); err != nil {
		return nil, proto.ErrFileOperationFailed, err
	}
	if replaced < 0 {
		dirs = append(dirs, d)
	} else {
		dirs[replaced] = d
	}
	s.mu.Lock()
	s.dirs = dirs
	s.mu.Unlock()
	return d, proto.ErrOK, nil
}

// inUse reports whether an entry makes a directory non-empty. A new file system contains
// lost+found.
func inUse(e fs.DirEntry) bool { return e.Name() != "lost+found" }

// claim creates and locks a directory, checks that it is writable, and registers it in the other
// directories.
func (s *Set) claim(d *Dir, node proto.NodeID) error {
	path := d.Path
	if err := os.MkdirAll(filepath.Join(path, ReplicasDir), 0o755); err != nil {
		return err
	}
	if err := s.locks.take(path); err != nil {
		return err
	}
	if err := s.secrets.keep(path); err != nil {
		return errors.Join(err, s.locks.drop())
	}
	s.homes.node = node
	s.homes.forget(path)
	p := place{path: path, dir: d, who: identity{Directory: newDirectoryID()}}
	s.homes.update(&p)
	s.homes.revision++
	if err := s.homes.writeTo(path, p.who.Directory, s.server); err != nil {
		s.homes.forget(path)
		return errors.Join(err, s.locks.drop())
	}
	return s.writeDirectoryList()
}

// writeDirectoryList writes the directory list to all directories in use. A directory that cannot
// be written keeps an old list, which the newer lists override.
func (s *Set) writeDirectoryList() error {
	var errs []error
	written := 0
	for _, k := range s.homes.known {
		if who, err := readIdentity(k.Path); err != nil || who.Directory != k.ID {
			continue
		}
		err := s.homes.writeTo(k.Path, k.ID, s.server)
		if err == nil {
			written++
		}
		errs = append(errs, err)
	}
	if written > 0 {
		return nil
	}
	return errors.Join(errs...)
}
