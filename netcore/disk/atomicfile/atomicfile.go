// Package atomicfile replaces files so that a power loss leaves either the old or the new content,
// and the new content once the call has returned. It works on every operating system of the client,
// and on the simulated and encrypted file systems of the servers, which it does not import.
package atomicfile

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// File is a temporary file that is being written.
type File interface {
	Sync() error
	Close() error
}

// FS is the part of a file system that Replace needs. Local and disk.FS implement it.
type FS[F File] interface {
	// Create fails if the name exists.
	Create(name string) (F, error)
	Remove(name string) error
	Rename(from, to string) error
	SyncDir(dir string) error
}

// Replace replaces the file name with the content that write puts into the file tmp, which is in
// the same directory. It removes tmp after a failure, and a leftover tmp before it begins, so only
// one writer at a time may use that name.
func Replace[F File](fsys FS[F], name, tmp string, write func(F) error) error {
	_ = fsys.Remove(tmp) // if this fails, so does Create
	f, err := fsys.Create(tmp)
	if err != nil {
		return err
	}
	if err = write(f); err == nil {
		err = f.Sync()
	}
	closeErr := f.Close()
	if err == nil {
		err = closeErr
	}
	if err == nil {
		err = fsys.Rename(tmp, name)
	}
	if err != nil {
		_ = fsys.Remove(tmp) // err has the cause
		return err
	}
	return fsys.SyncDir(parent(name))
}

// WriteFile replaces a local file with one of the given permissions. The temporary file is hidden
// and has a fixed name, so that leftovers of killed processes do not accumulate.
func WriteFile(name string, data []byte, perm fs.FileMode) error {
	dir, base := filepath.Split(name)
	return Replace(Local{Perm: perm}, name, dir+"."+base+".next", func(f *os.File) error {
		_, err := f.Write(data)
		return err
	})
}

// Rename renames a local file within its directory, durably. The caller must have synced the file.
func Rename(from, to string) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return Local{}.SyncDir(parent(to))
}

// parent is filepath.Dir without the cleaning, which is wrong for ".." after a symbolic link.
func parent(name string) string {
	dir, _ := filepath.Split(name)
	if len(dir) > 1 {
		return dir[:len(dir)-1]
	}
	return cmp.Or(dir, ".")
}

// Local is the file system of the operating system.
type Local struct {
	Perm fs.FileMode // of new files, before the umask
}

// Create implements FS.
func (l Local) Create(name string) (*os.File, error) {
	return os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, l.Perm)
}

// Remove implements FS.
func (Local) Remove(name string) error { return os.Remove(name) }

// Rename implements FS.
func (Local) Rename(from, to string) error { return os.Rename(from, to) }

// fsync is replaced by tests.
var fsync = (*os.File).Sync

// SyncDir syncs a directory where that is possible. It is not on Windows, on some network file
// systems, and in a directory that the user may write but not read.
func (Local) SyncDir(name string) error {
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
