package audit

import (
	"os"
	"strconv"
)

// file is the current log file and its rotated predecessors. Several servers of a machine may write
// to the same file, and logrotate may truncate or move it.
type file struct {
	path  string
	limit int64
	keep  int
	f     *os.File
	size  int64
	full  int64 // the size at which the file is rotated
}

func (f *file) open() error {
	o, err := os.OpenFile(f.path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	st, err := o.Stat()
	if err != nil {
		_ = o.Close() // the other error is more useful
		return err
	}
	f.f, f.size, f.full = o, st.Size(), f.limit
	return nil
}

// follow switches to the file that is now at the path, which another process may have created, and
// updates the size.
func (f *file) follow() error {
	own, err := f.f.Stat()
	if err != nil {
		return nil // the write will report it
	}
	f.size = own.Size()
	if there, err := os.Stat(f.path); err == nil && os.SameFile(there, own) {
		return nil
	}
	old := f.f
	if err := f.open(); err != nil {
		return err
	}
	return old.Close()
}

// write appends a line completely or not at all. moved is the error of a failed rotation; the line
// then goes to the current file.
func (f *file) write(b []byte) (moved, err error) {
	if moved = f.follow(); moved == nil && f.size > 0 && f.size+int64(len(b)) > f.full {
		if moved = f.rotate(); moved != nil {
			f.full = f.size + f.limit
		}
	}
	n, err := f.f.Write(b)
	if err != nil && n > 0 && f.f.Truncate(f.size) == nil {
		n = 0
	}
	f.size += int64(n)
	return moved, err
}

// rotate rotates the files and deletes the oldest.
func (f *file) rotate() error {
	name := func(i int) string { return f.path + "." + strconv.Itoa(i) }
	for i := f.keep - 1; i >= 1; i-- {
		if err := os.Rename(name(i), name(i+1)); err != nil && !os.IsNotExist(err) {
			return err
		}
	}
	if err := os.Rename(f.path, name(1)); err != nil && !os.IsNotExist(err) {
		return err
	}
	old := f.f
	if err := f.open(); err != nil {
		return err
	}
	return old.Close()
}

func (f *file) close() error { return f.f.Close() }
