package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"

	"pegasus/engine/objstore"
	"pegasus/netcore/proto"
)

// File is a file of a checkpoint.
type File struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	MD5  string `json:"md5"` // 32 lower-case hex digits
}

// Checkpoint is the content of backup_metadata, which describes a RocksDB directory.
type Checkpoint struct {
	Decree proto.Decree `json:"checkpoint_decree"`
	Time   int64        `json:"checkpoint_timestamp"` // unix milliseconds
	Files  []File       `json:"files"`
	Total  int64        `json:"checkpoint_total_size"`
	// Pool is set in incremental backups: the SST files are in the pool.
	Pool Flag `json:"pool,omitempty"`
	// Cut is the same in all partitions of a table that were saved at one moment, and otherwise 0.
	Cut int64 `json:"cut,omitempty"`
}

// Partition is a partition in a backup. The folder is that of the primary that uploaded it.
type Partition struct {
	Table
	Index  int32
	Folder string // chkpt_<host>_<port>, with a suffix if the provider refused an upload to that one
	Checkpoint
}

// dir returns the folder of the files that are not in the pool.
func (p *Partition) dir() string { return path.Join(p.partitionDir(p.Index), p.Folder) }

// Pooled reports whether a file is stored in the pool, under a name derived from its checksum.
func (p *Partition) Pooled(f File) bool { return bool(p.Pool) && path.Ext(f.Name) == ".sst" }

// Path returns the path of a file of the partition.
func (p *Partition) Path(f File) string {
	if p.Pooled(f) {
		return path.Join(poolDir(p.Root, p.Table.ID, p.Index), poolName(f))
	}
	return path.Join(p.dir(), f.Name)
}

func poolName(f File) string { return f.MD5 + "-" + strconv.FormatInt(f.Size, 10) + ".sst" }

// Open finds the current checkpoint of a partition, whichever primary uploaded it. It returns
// ErrNotFound if there is no complete one.
func Open(ctx context.Context, s objstore.Store, t Table, index int32) (*Partition, error) {
	name := path.Join(t.partitionDir(index), currentFile)
	current, err := readFile(ctx, s, name)
	if err != nil {
		return nil, err
	}
	p := &Partition{Table: t, Index: index, Folder: strings.TrimRight(string(current), "\x00\r\n")}
	if !Plain(p.Folder) {
		return nil, fmt.Errorf("%s: %w: it names no folder", name, objstore.ErrCorrupt)
	}
	return p, p.load(ctx, s)
}

// lookBack is how many older backups Older examines.
const lookBack = 3

// Older finds the partition in the newest earlier backup that completed it and uses the pool, or
// returns nil if the last few have none. All files that it refers to were verified after their
// upload.
func Older(ctx context.Context, s objstore.Store, t Table, index int32) (*Partition, error) {
	entries, err := listFolder(ctx, s, t.Root)
	if err != nil {
		return nil, err
	}
	var ids []int64
	for _, e := range entries {
		if id, err := strconv.ParseInt(e.Name, 10, 64); err == nil && e.Folder && id < t.Place.ID {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	for _, id := range slices.Backward(ids[max(0, len(ids)-lookBack):]) {
		older := t
		older.Place.ID = id
		p, err := Open(ctx, s, older, index)
		if err == nil && p.Pool {
			return p, nil
		}
		if err != nil && !errors.Is(err, objstore.ErrNotFound) && !errors.Is(err, objstore.ErrCorrupt) {
			return nil, err
		}
	}
	return nil, nil
}

func (p *Partition) load(ctx context.Context, s objstore.Store) error {
	name := path.Join(p.dir(), checkpointFile)
	if err := ReadJSON(ctx, s, name, &p.Checkpoint); err != nil {
		return err
	}
	for _, f := range p.Files {
		if sum, err := hex.DecodeString(f.MD5); !Plain(f.Name) || f.Size < 0 || err != nil || len(sum) != md5.Size {
			return fmt.Errorf("%s: %w: entry of file %q", name, objstore.ErrCorrupt, f.Name)
		}
	}
	if len(p.Files) == 0 {
		return fmt.Errorf("%s: %w: it lists no files", name, objstore.ErrCorrupt)
	}
	return nil
}

// Plain reports whether name is a single path element that cannot escape its folder.
func Plain(name string) bool {
	return name != "" && name != "." && name != ".." && !strings.ContainsAny(name, "/\\\x00")
}

// Begin precedes the upload of a partition's files. It removes those that an earlier upload has
// left in the folder and that this one does not overwrite, first of all their list.
func (p *Partition) Begin(ctx context.Context, s objstore.Store) error {
	left, err := listFolder(ctx, s, p.dir())
	if err != nil || len(left) == 0 {
		return err
	}
	if err := s.Remove(ctx, path.Join(p.dir(), checkpointFile)); err != nil {
		return err
	}
	needed := map[string]bool{checkpointFile: true}
	for _, f := range p.Files {
		needed[f.Name] = true
	}
	for _, f := range left {
		if !needed[f.Name] {
			if err := s.Remove(ctx, path.Join(p.dir(), f.Name)); err != nil {
				return err
			}
		}
	}
	return nil
}

// Describe writes the list of a partition's files, which must all be uploaded.
func (p *Partition) Describe(ctx context.Context, s objstore.Store) error {
	return WriteJSON(ctx, s, path.Join(p.dir(), checkpointFile), &p.Checkpoint)
}

// Finish is Describe, and marks the partition as backed up.
func (p *Partition) Finish(ctx context.Context, s objstore.Store) error {
	if err := p.Describe(ctx, s); err != nil {
		return err
	}
	return p.makeCurrent(ctx, s)
}

func (p *Partition) makeCurrent(ctx context.Context, s objstore.Store) error {
	return writeFile(ctx, s, path.Join(p.partitionDir(p.Index), currentFile), []byte(p.Folder))
}

// Publish marks a partition as backed up, if a server has described a cut of it in folder.
func Publish(ctx context.Context, s objstore.Store, t Table, index int32, folder string, cut int64) error {
	p := &Partition{Table: t, Index: index, Folder: folder}
	if !Plain(folder) {
		return fmt.Errorf("%w: partition %d: %q is no folder", objstore.ErrCorrupt, index, folder)
	}
	if err := p.load(ctx, s); err != nil {
		return err
	}
	if p.Cut != cut {
		return fmt.Errorf("%s: %w: it has cut %d instead of %d", p.dir(), objstore.ErrCorrupt, p.Cut, cut)
	}
	return p.makeCurrent(ctx, s)
}

// CheckCut returns an error unless the partitions of a table have the same cut, or all have none.
// Nil entries are ignored.
func CheckCut(parts []*Partition) error {
	var first *Partition
	for _, p := range parts {
		if first = cmp.Or(first, p); p != nil && p.Cut != first.Cut {
			return fmt.Errorf("%v: %w: partitions %d and %d were saved at different moments", p.Table, objstore.ErrCorrupt, first.Index, p.Index)
		}
	}
	return nil
}

// Fetch copies a whole file of the partition to the writer. The output is valid only if Fetch
// returns nil. ErrDamaged or ErrNotFound means that the backup lacks an intact copy; any other
// error may be transient.
func (p *Partition) Fetch(ctx context.Context, s objstore.Store, f File, to io.Writer) error {
	return f.Fetch(ctx, s, p.Path(f), to)
}

// Fetch is Partition.Fetch for the file at a given path. An empty MD5 matches any content.
func (f File) Fetch(ctx context.Context, s objstore.Store, name string, to io.Writer) error {
	sum := md5.New()
	err := f.read(ctx, s, name, io.MultiWriter(sum, to))
	if err == nil && f.MD5 != "" && hex.EncodeToString(sum.Sum(nil)) != f.MD5 {
		return fmt.Errorf("%s: %w: its checksum is wrong", name, objstore.ErrCorrupt)
	}
	return err
}

// Compare reads a whole file of the partition and compares it with its source, which takes a
// fraction of the processor time of a checksum. It fails as Fetch does.
func (p *Partition) Compare(ctx context.Context, s objstore.Store, f File, with io.Reader) error {
	return f.read(ctx, s, p.Path(f), &comparison{with: with, size: f.Size})
}

func (f File) read(ctx context.Context, s objstore.Store, name string, to io.Writer) error {
	from, _, err := s.Read(ctx, name)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	n, err := io.CopyBuffer(to, io.LimitReader(from, f.Size+1), make([]byte, 256<<10))
	err = errors.Join(err, from.Close())
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", name, err)
	case n < f.Size:
		return fmt.Errorf("%s: %w: it has %d bytes of %d", name, objstore.ErrCorrupt, n, f.Size)
	case n > f.Size:
		return fmt.Errorf("%s: %w: it has more than its %d bytes", name, objstore.ErrCorrupt, f.Size)
	}
	return nil
}

// comparison is a writer that accepts only the bytes of with.
type comparison struct {
	with io.Reader
	size int64 // bytes left to compare; the caller checks for excess
	buf  []byte
}

func (c *comparison) Write(b []byte) (int, error) {
	n := min(int64(len(b)), c.size)
	if int64(cap(c.buf)) < n {
		c.buf = make([]byte, n)
	}
	own := c.buf[:n]
	if _, err := io.ReadFull(c.with, own); err != nil {
		return 0, fmt.Errorf("reading the source file: %w", err)
	}
	if !bytes.Equal(own, b[:n]) {
		return 0, fmt.Errorf("%w: it differs from the source file", objstore.ErrCorrupt)
	}
	c.size -= n
	return len(b), nil
}
