package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	format "pegasus/engine/format/backup"
	"pegasus/engine/objstore"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// fetch downloads a partition of the backup into dir, which holds exactly its files afterwards.
// Intact files from an earlier attempt are kept.
func (r *restore) fetch(ctx context.Context, store objstore.Store, index int32, dir string) (*format.Partition, error) {
	p, err := format.Open(ctx, store, r.Source.Table, index)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	listed := make(map[string]bool, len(p.Files))
	for _, f := range p.Files {
		listed[f.Name] = true
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if !listed[e.Name()] {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	if err != nil {
		return nil, err
	}
	r.expect(p)
	return p, r.server.each(ctx, len(p.Files), func(ctx context.Context, i int) error {
		return r.fetchFile(ctx, store, p, p.Files[i], dir)
	})
}

// partialSuffix is the suffix of a partly downloaded file.
const partialSuffix = ".part"

func (r *restore) fetchFile(ctx context.Context, store objstore.Store, p *format.Partition, f format.File, dir string) error {
	fetch := func(to io.Writer) error { return p.Fetch(ctx, store, f, to) }
	err := Download(ctx, r.server.o.Dirs.Files(), filepath.Join(dir, f.Name), f, r.isSound(f.Name), fetch)
	if err == nil {
		r.arrived(f)
	}
	return err
}

// Download downloads a file to name, complete and synced. An existing file is kept if it matches;
// with sound set, a matching size is enough.
func Download(ctx context.Context, files disk.FS, name string, f format.File, sound bool, fetch func(to io.Writer) error) error {
	if old, err := openLocal(files, name); err == nil {
		same := old.Size() == f.Size
		if same && !sound {
			sum, err := sumOf(ctx, old)
			same = err == nil && sum == f.MD5
		}
		_ = old.Close() // it was only read
		if same {
			return nil
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.Remove(name + partialSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	to, err := files.Create(name + partialSuffix)
	if err != nil {
		return err
	}
	err = fetch(&syncingWriter{file: to})
	if err == nil {
		err = to.Sync()
	}
	if err = errors.Join(err, to.Close()); err != nil {
		return errors.Join(err, os.Remove(name+partialSuffix))
	}
	return os.Rename(name+partialSuffix, name)
}

// syncingWriter syncs a file as it is written. One large sync at the end would delay the log syncs
// on the same disk.
type syncingWriter struct {
	file       disk.File
	at, synced int64
}

const steadyBytes = 1 << 20

func (w *syncingWriter) Write(b []byte) (int, error) {
	n, err := w.file.WriteAt(b, w.at)
	if w.at += int64(n); err == nil && w.at-w.synced >= steadyBytes {
		w.synced, err = w.at, w.file.Datasync()
	}
	return n, err
}

// expect starts counting the bytes of a partition.
func (r *restore) expect(p *format.Partition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.index != p.Index {
		r.index, r.sound = p.Index, map[string]bool{}
	}
	r.have, r.want = 0, 0
	for _, f := range p.Files {
		r.want += f.Size
	}
}

// arrived records a complete, verified file. Table files stay valid; RocksDB changes the others
// when it opens the store.
func (r *restore) arrived(f format.File) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sound[f.Name] = filepath.Ext(f.Name) == ".sst"
	r.have += f.Size
}

func (r *restore) isSound(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.sound[name]
}

// progress returns the progress over all needed partitions of the backup, in thousandths. The last
// thousandth is for building the store.
func (r *restore) progress() int32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := 999 * int64(r.ready) / int64(r.sources)
	if r.want > 0 {
		all += 999 * r.have / r.want / int64(r.sources)
	}
	return int32(min(all, 999))
}

// damage names the partition of the backup whose data is missing or wrong.
type damage struct {
	table format.Table
	index int32
	err   error
}

func (d *damage) Error() string {
	return fmt.Sprintf("backup %s: partition %d of table %v is damaged: %v", d.table.Place.Dir(), d.index, d.table, d.err)
}

func (d *damage) Unwrap() error { return d.err }

// restoreErrCode returns the error code for a restore error.
func restoreErrCode(err error) proto.ErrCode {
	var d *damage
	if errors.As(err, &d) {
		if errors.Is(err, objstore.ErrNotFound) {
			return proto.ErrObjectNotFound
		}
		return proto.ErrCorruption
	}
	return CodeOf(err)
}
