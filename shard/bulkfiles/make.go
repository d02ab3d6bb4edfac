// Package bulkfiles builds the files of a bulk load (see engine/format/bulkload) from records in
// any order. It needs no cluster and stays within the given memory and parallelism: records are
// sorted in runs on disk, and the partitions are then merged and written in parallel.
//
// A folder is complete once it has the file that names its table, which is written last.
package bulkfiles

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"pegasus/engine"
	"pegasus/engine/extsort"
	"pegasus/engine/format/backup"
	"pegasus/engine/format/bulkload"
	"pegasus/engine/format/recordpipe"
	"pegasus/engine/objstore"
	"pegasus/engine/rocks"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
)

// Options describe the load and the resources for building it.
type Options struct {
	Store  objstore.Store
	Folder string // see bulkload.Folder
	Table  bulkload.Info
	// Overwrite replaces an existing bulk load.
	Overwrite bool
	// Temp is where records are sorted, "" for the folder of temporary files.
	Temp string
	// Memory is for records, in bytes. Parallel is how many partitions are written at a time.
	Memory, Parallel int
	// FileBytes bounds the records of a file, unless a single record is larger.
	FileBytes int
	// Done is called for each finished partition, from several goroutines.
	Done func(p Partition) error
}

// Partition holds the statistics of one partition.
type Partition struct {
	Index    int   `json:"partition"`
	Files    int   `json:"files"`
	Bytes    int64 `json:"bytes"`
	Records  int64 `json:"records"`
	Replaced int64 `json:"replaced"` // by a later record with the same key
	// Expired counts the keys whose last record expires in the first second of the epoch, which is
	// how a key is deleted. They are in the files, but not counted in Records.
	Expired int64 `json:"expired"`
}

// ErrExists is wrapped if the folder already has a bulk load.
var ErrExists = errors.New("there are files of a bulk load already")

// ErrNoRecords means that there are no records. Servers refuse an empty load.
var ErrNoRecords = errors.New("there are no records")

const valueHeader = 12

// Make reads all records and builds the files. An existing bulk load is left intact until all input
// is read.
func Make(ctx context.Context, o Options, from *recordpipe.Reader) (err error) {
	switch _, err := bulkload.ReadInfo(ctx, o.Store, o.Folder); {
	case errors.Is(err, objstore.ErrNotFound):
	case err != nil && !errors.Is(err, objstore.ErrCorrupt):
		return err
	case !o.Overwrite:
		return fmt.Errorf("%s: %w", o.Folder, ErrExists)
	}
	dir, remove, err := disk.Scratch(o.Temp, "pegasus-bulk-files-")
	if err != nil {
		return fmt.Errorf("the folder for temporary files: %w", err)
	}
	defer func() { err = errors.Join(err, remove()) }()
	count := int(o.Table.PartitionCount)
	s := extsort.New(extsort.Options{Dir: o.Temp, Memory: o.Memory, Parallel: o.Parallel, Partitions: count, StrictMemory: true})
	defer func() { err = errors.Join(err, s.Close()) }()
	concurrency, err := sortRecords(ctx, s, count, from)
	if errors.Is(err, extsort.ErrMemory) {
		return fmt.Errorf("these are too many records to sort with %d MiB of memory: say --memory %dMiB", o.Memory>>20, o.Memory>>20*4)
	} else if err != nil {
		return err
	}
	debug.FreeOSMemory() // release the sort buffers before merging
	if err := bulkload.RemoveInfo(ctx, o.Store, o.Folder); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(concurrency)
	for i := range count {
		g.Go(func() error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			w := &writer{o: &o, ctx: ctx, path: filepath.Join(dir, strconv.Itoa(i)), p: Partition{Index: i}}
			if err := w.partition(s, concurrency); err != nil {
				return fmt.Errorf("partition %d: %w", i, err)
			}
			return o.Done(w.p)
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return bulkload.WriteInfo(context.WithoutCancel(ctx), o.Store, o.Folder, o.Table)
}

// sortRecords adds all records to the sorter, with values in the stored layout, and finishes it.
func sortRecords(ctx context.Context, s *extsort.Sorter, partitions int, from *recordpipe.Reader) (concurrency int, err error) {
	tag, header := engine.Timetag(time.Now().UnixMicro(), 0, false), make([]byte, 0, valueHeader)
	for n := 0; ; n++ {
		if n%1024 == 0 && ctx.Err() != nil {
			return 0, ctx.Err()
		}
		r, err := from.Next()
		switch {
		case errors.Is(err, io.EOF) && n == 0:
			return 0, ErrNoRecords
		case errors.Is(err, io.EOF):
			return s.Finish()
		case err != nil:
			return 0, err
		}
		hash, ok := engine.KeyHash(r.Key)
		if !ok {
			return 0, fmt.Errorf("%.64q is not a valid record key", r.Key)
		}
		if hashKey, _, _ := engine.SplitKey(r.Key); engine.IsTransactionHashKey(hashKey) {
			return 0, fmt.Errorf("the hash key %q is reserved for transactions", hashKey)
		}
		var expire uint32
		if r.Expires != 0 {
			expire = uint32(r.Expires - engine.EpochOffset)
		}
		header = engine.AppendValueHeader(header[:0], expire, tag)
		if err := s.Add(r.Source, uint32(hash%uint64(partitions)), r.Key, header, r.Value); err != nil {
			return 0, err
		}
	}
}

// writer makes the files of one partition. They do not overlap.
type writer struct {
	o     *Options
	ctx   context.Context
	path  string // of the file that is being written
	sst   *rocks.SSTWriter
	size  int // of its records
	files []backup.File
	p     Partition
}

func (w *writer) partition(s *extsort.Sorter, concurrency int) (err error) {
	m, err := s.Merge(w.p.Index, concurrency)
	if err != nil {
		return err
	}
	defer func() {
		if w.sst != nil { // after an error
			_ = w.sst.Close()
		}
	}()
	for {
		more, err := m.Next()
		if err != nil {
			return err
		}
		if !more {
			break
		}
		if v, err := engine.ParseValue(engine.DataV1, m.Value); err == nil && v.Expire == 1 {
			w.p.Expired++
		} else {
			w.p.Records++
		}
		if err := w.put(m.Key, m.Value); err != nil {
			return err
		}
	}
	w.p.Replaced = m.Replaced
	if w.p.Records+w.p.Expired == 0 {
		if err := w.put(filler(w.p.Index, int(w.o.Table.PartitionCount))); err != nil {
			return err
		}
	}
	if err := w.finish(); err != nil {
		return err
	}
	w.p.Files = len(w.files)
	index := int32(w.p.Index)
	if err := w.clean(index); err != nil {
		return err
	}
	return bulkload.WritePartition(w.ctx, w.o.Store, w.o.Folder, index, w.files)
}

func (w *writer) put(key, value []byte) (err error) {
	if w.sst != nil && w.size+len(key)+len(value) > w.o.FileBytes {
		if err := w.finish(); err != nil {
			return err
		}
	}
	if w.sst == nil {
		if err := w.ctx.Err(); err != nil {
			return err
		}
		if w.sst, err = rocks.NewSSTWriter(w.path); err != nil {
			return err
		}
	}
	w.size += len(key) + len(value)
	return w.sst.Put(key, value)
}

// finish closes the current file and uploads it.
func (w *writer) finish() error {
	err := w.sst.Close()
	w.sst, w.size = nil, 0
	if err != nil {
		return err
	}
	f, err := os.Open(w.path)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	name := strconv.Itoa(len(w.files)+1) + ".sst"
	info, err := w.o.Store.Write(w.ctx, bulkload.FileName(w.o.Folder, int32(w.p.Index), name), f, size)
	if err != nil {
		return err
	}
	w.files = append(w.files, backup.File{Name: name, Size: info.Size, MD5: info.MD5})
	w.p.Bytes += info.Size
	return os.Remove(w.path)
}

var numbered = regexp.MustCompile(`^([1-9][0-9]{0,8})\.sst$`)

// clean removes the extra files that a larger, earlier load has left in the folder.
func (w *writer) clean(index int32) error {
	list, err := w.o.Store.List(w.ctx, bulkload.FileName(w.o.Folder, index, ""))
	if err != nil {
		return err
	}
	for _, f := range list {
		m := numbered.FindStringSubmatch(f.Name)
		if m == nil {
			continue
		}
		if n, err := strconv.Atoi(m[1]); err != nil || n <= len(w.files) {
			continue
		}
		if err := w.o.Store.Remove(w.ctx, bulkload.FileName(w.o.Folder, index, f.Name)); err != nil {
			return err
		}
	}
	return nil
}

// filler returns a record for an empty partition, which servers would otherwise treat as lost. It
// has expired, so it is invisible, and its key is not otherwise used.
func filler(part, partitions int) (key, value []byte) {
	for i := uint64(0); ; i++ {
		key = engine.AppendKey(key[:0], strconv.AppendUint([]byte("pegasus_bulk_files_filler_"), i, 10), nil)
		if proto.RawKeyHash(key)%uint64(partitions) == uint64(part) {
			return key, engine.AppendValueHeader(nil, 1, engine.Timetag(time.Now().UnixMicro(), 0, false))
		}
	}
}
