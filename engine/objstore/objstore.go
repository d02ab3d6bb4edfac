// Package objstore stores whole files in places that outlive the cluster: a mounted directory, S3
// or HDFS. They hold backups, archived logs and the files of bulk loads. A Store is safe for
// concurrent use, and any of its methods may block for long.
package objstore

import (
	"context"
	"errors"
	"io"
)

// Info describes a file or a folder.
type Info struct {
	Name   string // the last element of its path
	Size   int64
	MD5    string // 32 lower-case hex digits, or "" where the provider does not know it before reading
	Folder bool
}

// Store is one configured provider. Names are paths with slashes, relative to its root.
type Store interface {
	// Write atomically creates or replaces a file of exactly size bytes. from may be read again
	// from its start after a connection failure.
	Write(ctx context.Context, name string, from io.ReadSeeker, size int64) (Info, error)
	// Read opens a file. The returned Info has the size that the content must have.
	Read(ctx context.Context, name string) (io.ReadCloser, Info, error)
	// Stat describes a file.
	Stat(ctx context.Context, name string) (Info, error)
	// List returns the direct entries of a folder, sorted by name. An empty folder may be reported
	// as not found.
	List(ctx context.Context, folder string) ([]Info, error)
	// Remove deletes a file, or a folder with all its contents. A missing one is not an error.
	Remove(ctx context.Context, name string) error
}

// The errors that callers distinguish; a Store wraps them where they apply. Any other error may be
// transient, and is worth a later retry unless IsRefusal reports it.
var (
	ErrNotFound = errors.New("not found")
	ErrDenied   = errors.New("access denied")
	ErrFull     = errors.New("no space left at the provider")
	ErrCorrupt  = errors.New("damaged")
)
