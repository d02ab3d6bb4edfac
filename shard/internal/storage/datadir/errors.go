package datadir

import (
	"errors"
	"strings"
	"syscall"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
)

// NoSpace reports whether err means a full disk, from whichever layer it comes.
func NoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, engine.ErrNoSpace) ||
		errors.Is(err, mutlog.ErrNoSpace)
}

// NoFiles reports whether err means that the process or the machine is out of file descriptors.
// RocksDB errors are matched by their text.
func NoFiles(err error) bool {
	return err != nil && (errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) ||
		strings.Contains(err.Error(), syscall.EMFILE.Error()) || strings.Contains(err.Error(), syscall.ENFILE.Error()) ||
		strings.Contains(err.Error(), "Too many open files"))
}

// Transient reports whether err is a temporary shortage: nothing is corrupt, and the operation
// should be retried.
func Transient(err error) bool { return NoSpace(err) || NoFiles(err) }
