package bulkload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"pegasus/engine"
	format "pegasus/engine/format/backup"
	tree "pegasus/engine/format/bulkload"
	"pegasus/engine/rocks"
	"pegasus/engine/rrdb"
	"pegasus/shard/internal/copies/backup"
)

// validatedFiles describes the validated files of a partition.
type validatedFiles struct {
	sources      []source // in the order in which they are listed
	bytes        int64
	records, own int64 // all, and those that belong into the partition
	ingests      bool  // a store can ingest them unchanged
	content      int64 // digest of their bytes
}

// source is a validated file.
type source struct {
	path        string
	first, last []byte // keys; nil: it has none
	newest      int64  // timestamp of its records
	heads       bool   // it has the head of a Redis key
}

// readBytes is how much of a file is read at a time.
const readBytes = 128 << 10

// validate validates all files to their end. Any failure returns nil, because the result is what
// gets written.
func (m *member) validate(ctx context.Context, dir string, files []format.File) (*validatedFiles, error) {
	f := &validatedFiles{sources: make([]source, len(files))}
	for i := range files {
		f.bytes += files[i].Size
	}
	var records, own atomic.Int64
	s, summed := m.server, slices.Clone(files)
	err := backup.Each(ctx, s.files(), s.o.FilesAtATime, len(files), func(ctx context.Context, i int) error {
		l := validator{order: uint64(m.order.Partitions), index: uint64(m.order.GPID.Part), most: s.o.MaxRecord}
		var err error
		if f.sources[i], err = l.validateFile(ctx, filepath.Join(dir, files[i].Name), s.o.Shared); err != nil {
			return fmt.Errorf("partition %d: %w", m.order.GPID.Part, err)
		}
		records.Add(l.records)
		own.Add(l.own)
		if files[i].MD5 == "" {
			summed[i].MD5, err = backup.Checksum(ctx, s.o.Dirs.Files(), f.sources[i].path)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	f.records, f.own, f.content = records.Load(), own.Load(), tree.Digest(summed)
	f.ingests = m.ingestible(f)
	return f, nil
}

// validator validates the records of a file.
type validator struct {
	order, index uint64 // the partition count and index
	most         int    // maximum bytes of a record; 0: no limit

	last         []byte
	records, own int64
	newest       int64
	heads        bool
}

func (l *validator) validateFile(ctx context.Context, path string, shared *rocks.Shared) (s source, err error) {
	s.path = path
	bad := func(err error) error {
		if errors.Is(err, engine.ErrIO) || errors.Is(err, engine.ErrKey) || ctx.Err() != nil {
			return err // a fault of this server, not of the file
		}
		return &damage{filepath.Base(path), err}
	}
	f, err := rocks.OpenSSTFile(path, shared)
	if err != nil {
		return s, bad(err)
	}
	defer f.Close()
	others, err := f.Others()
	if err != nil {
		return s, bad(err)
	}
	if others > 0 {
		return s, bad(fmt.Errorf("it has %d deletions; a bulk load can only add records", others))
	}
	if err := f.Seek(nil); err != nil {
		return s, bad(err)
	}
	var rows engine.Rows
	for more := true; more; {
		if more, err = f.Read(&rows, readBytes); err != nil {
			return s, bad(err)
		}
		if err := ctx.Err(); err != nil {
			return s, err
		}
		for c := rows.Cursor(); c.Next(); {
			if s.first == nil {
				s.first = bytes.Clone(c.Key)
			}
			if err := l.validateRecord(c.Key, c.Value); err != nil {
				return s, bad(fmt.Errorf("record %d, key %q: %w", l.records+1, short(c.Key), err))
			}
		}
	}
	s.last, s.newest, s.heads = l.last, l.newest, l.heads
	return s, nil
}

// short truncates a key for a message.
func short(key []byte) []byte { return key[:min(len(key), 64)] }

// latest is the latest plausible write timestamp.
var latest = time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro()

func (l *validator) validateRecord(key, value []byte) error {
	hash, ok := engine.KeyHash(key)
	switch {
	case !ok:
		return errors.New("invalid record key: the hash key length is missing or exceeds the key")
	case rrdb.IsReservedKey(key):
		return errors.New("its hash key is reserved for transactions")
	case l.records > 0 && bytes.Compare(key, l.last) <= 0:
		return errors.New("it is not greater than the one before it")
	case l.most > 0 && len(key)+len(value) > l.most:
		return fmt.Errorf("%d bytes; a record can have %d", len(key)+len(value), l.most)
	}
	v, err := engine.ParseValue(engine.DataV1, value)
	if err != nil || engine.TimetagTimestamp(v.Timetag) > latest {
		return errors.New("its value does not have the layout of data version 1: the file was made for tables of before Apache Pegasus 2.0")
	}
	l.heads = l.heads || isHead(key, v.User)
	l.last = append(l.last[:0], key...)
	l.newest = max(l.newest, engine.TimetagTimestamp(v.Timetag))
	l.records++
	if hash%l.order == l.index {
		l.own++
	}
	return nil
}
