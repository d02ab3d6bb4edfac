package disk

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Scratch creates a temporary directory below parent ("" for the system's default), and returns a
// function that removes it. It first removes directories with the same prefix whose process was
// killed: they are large, and occupy space that this attempt needs.
func Scratch(parent, prefix string) (dir string, remove func() error, err error) {
	parent = cmp.Or(parent, os.TempDir())
	entries, _ := os.ReadDir(parent) // creating the directory reports any error
	for _, e := range entries {
		old := filepath.Join(parent, e.Name())
		if e.IsDir() && strings.HasPrefix(e.Name(), prefix) {
			removeAbandoned(old)
		}
	}
	if dir, err = os.MkdirTemp(parent, prefix); err != nil {
		return "", nil, err
	}
	// The lock file is renamed only once it is locked, so it never looks abandoned while this
	// process lives.
	held, err := os.CreateTemp(dir, scratchLock)
	if err != nil {
		return "", nil, errors.Join(err, os.RemoveAll(dir))
	}
	remove = func() error { return errors.Join(held.Close(), os.RemoveAll(dir)) }
	if unix.Flock(int(held.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil { // some shares have no locks
		if err := os.Rename(held.Name(), filepath.Join(dir, scratchLock)); err != nil {
			return "", nil, errors.Join(err, remove())
		}
	}
	return dir, remove, nil
}

const scratchLock = ".in-use"

// removeAbandoned removes a directory whose lock is free. A directory without a lock file was not
// created by Scratch and is kept.
func removeAbandoned(dir string) {
	f, err := os.OpenFile(filepath.Join(dir, scratchLock), os.O_RDWR|unix.O_NOFOLLOW, 0)
	if err != nil {
		return
	}
	defer f.Close()
	if unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil {
		_ = os.RemoveAll(dir) // the next call tries again
	}
}
