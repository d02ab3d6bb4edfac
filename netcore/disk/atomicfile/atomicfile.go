// Package atomicfile replaces local files so that a power loss leaves either the old or the new
// content, and the new content once the call has returned.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// fsync is replaced by tests.
var fsync = (*os.File).Sync

// WriteFile replaces a file with one that only its owner can read.
func WriteFile(name string, data []byte) error {
	// The name is fixed, so that leftovers of killed processes do not accumulate.
	dir, base := filepath.Split(name)
	next := dir + "." + base + ".next"
	_ = os.Remove(next) // if this fails, so does the exclusive create
	f, err := os.OpenFile(next, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, fsync(f), f.Close()); err == nil {
		err = Rename(next, name)
	}
	if err != nil {
		_ = os.Remove(next) // already gone if only the directory's sync failed
	}
	return err
}

// Rename renames a file within its directory. The caller must have synced the file.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	dir, _ := filepath.Split(to)
	return syncDir(dir + ".")
}

// syncDir syncs a directory where that is possible. It is not on Windows, on some network file
// systems, and in a directory that the user may write but not read.
func syncDir(name string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(name)
	if errors.Is(err, fs.ErrPermission) {
		return nil
	} else if err != nil {
		return err
	}
	if err = fsync(dir); errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) {
		err = nil
	}
	return errors.Join(err, dir.Close())
}
