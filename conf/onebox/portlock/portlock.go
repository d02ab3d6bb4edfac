// Package portlock reserves ports among the local clusters of one user, with a lock on a file for
// each port. A lock ends with its process.
package portlock

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// ErrLocked means that another cluster has the port.
var ErrLocked error = unix.EWOULDBLOCK

// Lock is the reservation of a port.
type Lock struct{ file *os.File }

// Try reserves a port, or returns ErrLocked.
func Try(port int) (Lock, error) { return lock(port, unix.LOCK_EX|unix.LOCK_NB) }

// Wait reserves a port when it becomes available. Callers take ports in ascending order, which
// prevents deadlocks.
func Wait(port int) (Lock, error) { return lock(port, unix.LOCK_EX) }

func lock(port, how int) (Lock, error) {
	dir := filepath.Join(os.TempDir(), fmt.Sprintf("pegasus-ports-%d", os.Getuid()))
	switch err := os.MkdirAll(dir, 0o700); {
	case errors.Is(err, unix.EROFS):
		return Lock{}, nil // a read-only container, in which no other cluster can lock a port either
	case err != nil:
		return Lock{}, err
	}
	file, err := os.OpenFile(filepath.Join(dir, strconv.Itoa(port)), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return Lock{}, err
	}
	if err := unix.Flock(int(file.Fd()), how); err != nil {
		file.Close()
		return Lock{}, err
	}
	return Lock{file}, nil
}

// Release ends the reservation.
func (l Lock) Release() {
	if l.file == nil {
		return
	}
	_ = unix.Flock(int(l.file.Fd()), unix.LOCK_UN) // Close keeps the lock while a forked child has the file
	l.file.Close()
}
