package perf

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// EachFile calls f for every file below a directory whose name matches a pattern of filepath.Match.
// Files may be deleted meanwhile.
func EachFile(dir, pattern string, f func(path string, info fs.FileInfo) error) error {
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if matches, _ := filepath.Match(pattern, filepath.Base(path)); err == nil && matches && !e.IsDir() {
			var info fs.FileInfo
			if info, err = e.Info(); err == nil {
				err = f(path, info)
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// TableFiles calls f for every table file of the stores below a directory.
func TableFiles(dir string, f func(path string, size int64) error) error {
	return EachFile(dir, "*.sst", func(path string, info fs.FileInfo) error { return f(path, info.Size()) })
}

// DropCached evicts the table files below a directory from the page cache, so that the next reads
// go to storage.
func DropCached(dir string) error {
	return TableFiles(dir, func(path string, _ int64) error {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer file.Close()
		return unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED)
	})
}

// HoldCached loads the table files below a directory into the page cache and locks them there until
// release is called. Some systems evict rarely read files by themselves, in the middle of a
// measurement. It needs the permission to lock that much memory.
func HoldCached(dir string) (release func(), err error) {
	var held [][]byte
	release = func() {
		for _, m := range held {
			_ = unix.Munmap(m) // which unlocks it
		}
		held = nil
	}
	err = TableFiles(dir, func(path string, size int64) error {
		if size == 0 {
			return nil
		}
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer file.Close()
		m, err := unix.Mmap(int(file.Fd()), 0, int(size), unix.PROT_READ, unix.MAP_SHARED)
		if err != nil {
			return err
		}
		held = append(held, m)
		return unix.Mlock(m)
	})
	if err != nil {
		release()
		return func() {}, err
	}
	return release, nil
}
