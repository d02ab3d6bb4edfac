package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"pegasus/engine/objstore"
)

// Whole is the partition of a Problem that concerns a whole table or backup.
const Whole int32 = -1

// Problem is one thing that is wrong with a backup.
type Problem struct {
	Table     Table // zero when it concerns the whole backup
	Partition int32 // or Whole
	File      string
	Err       error // wraps objstore.ErrNotFound or ErrDamaged
}

func (p Problem) String() string {
	switch {
	case p.Table.ID == 0:
		return p.Err.Error()
	case p.Partition == Whole:
		return fmt.Sprintf("table %v: %v", p.Table, p.Err)
	default:
		return fmt.Sprintf("table %v, partition %d: %v", p.Table, p.Partition, p.Err)
	}
}

// verifyReaders is the number of files that Verify reads concurrently.
const verifyReaders = 4

// Verify reads a whole backup and returns all its problems. An error means that reading failed for
// a reason unrelated to the backup's content. progress, which may be nil, is called periodically
// with the bytes read and the total, by several goroutines but one at a time.
func Verify(ctx context.Context, s objstore.Store, at Place, progress func(done, total int64)) ([]Problem, error) {
	return VerifyContent(ctx, s, at, progress, func(_ File, fetch func(io.Writer) error) error { return fetch(io.Discard) })
}

// Inspector examines the content of a file, which it gets by calling fetch once. It returns the
// error of fetch, or one that wraps objstore.ErrCorrupt for bad content. Several run at a time.
type Inspector func(f File, fetch func(to io.Writer) error) error

// VerifyContent is Verify that also has each file inspected. The MD5 of a file does not show damage
// from before the backup.
func VerifyContent(ctx context.Context, s objstore.Store, at Place, progress func(done, total int64), inspect Inspector) ([]Problem, error) {
	b, err := Find(ctx, s, at)
	if err != nil {
		return nil, err
	}
	v := &verifier{store: s, progress: progress, inspect: inspect}
	if b.Info == nil {
		_, err := ReadInfo(ctx, s, at)
		v.found(Problem{Partition: Whole, File: infoFile, Err: fmt.Errorf("the backup is not complete: %w", err)})
	} else {
		for id, name := range b.Info.Apps {
			if !b.has(id) {
				v.found(Problem{Table: Table{at, name, id}, Partition: Whole, Err: fmt.Errorf("the table: %w", objstore.ErrNotFound)})
			}
		}
	}
	var all []*Partition
	for _, t := range b.Tables {
		all = append(all, v.open(ctx, t)...)
	}
	for _, p := range all {
		for _, f := range p.Files {
			v.total += f.Size
		}
	}
	v.readAll(ctx, all)
	slices.SortFunc(v.problems, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.Table.ID, b.Table.ID), cmp.Compare(a.Partition, b.Partition), strings.Compare(a.File, b.File))
	})
	return v.problems, v.err
}

func (b *Backup) has(id int32) bool {
	return slices.ContainsFunc(b.Tables, func(t Table) bool { return t.ID == id })
}

type verifier struct {
	store    objstore.Store
	progress func(done, total int64)
	inspect  Inspector

	mu          sync.Mutex
	problems    []Problem
	err         error // the error that aborted the verification
	done, total int64
}

// found records a problem, or an error that prevents reading the backup.
func (v *verifier) found(p Problem) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if errors.Is(p.Err, objstore.ErrNotFound) || errors.Is(p.Err, objstore.ErrCorrupt) {
		v.problems = append(v.problems, p)
	} else if v.err == nil {
		v.err = p.Err
	}
}

func (v *verifier) failed() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.err != nil
}

// open reads the file lists of a table's partitions.
func (v *verifier) open(ctx context.Context, t Table) (all []*Partition) {
	app, err := ReadTable(ctx, v.store, t)
	if err != nil {
		v.found(Problem{Table: t, Partition: Whole, File: tableFile, Err: err})
		return nil
	}
	for i := int32(0); i < app.PartitionCount && !v.failed(); i++ {
		if p, err := Open(ctx, v.store, t, i); err != nil {
			v.found(Problem{Table: t, Partition: i, Err: err})
		} else {
			all = append(all, p)
		}
	}
	if err := CheckCut(all); err != nil {
		v.found(Problem{Table: t, Partition: Whole, Err: err})
	}
	return all
}

func (v *verifier) readAll(ctx context.Context, all []*Partition) {
	var readers sync.WaitGroup
	slots := make(chan struct{}, verifyReaders)
	for _, p := range all {
		for _, f := range p.Files {
			slots <- struct{}{}
			if v.failed() {
				readers.Wait()
				return
			}
			readers.Go(func() {
				fetch := func(to io.Writer) error { return p.Fetch(ctx, v.store, f, io.MultiWriter(to, progressWriter{v})) }
				if err := v.inspect(f, fetch); err != nil {
					v.found(Problem{Table: p.Table, Partition: p.Index, File: f.Name, Err: err})
				}
				<-slots
			})
		}
	}
	readers.Wait()
}

// progressWriter counts the bytes read.
type progressWriter struct{ v *verifier }

func (w progressWriter) Write(b []byte) (int, error) {
	w.v.mu.Lock()
	defer w.v.mu.Unlock()
	w.v.done += int64(len(b))
	if w.v.progress != nil {
		w.v.progress(w.v.done, w.v.total)
	}
	return len(b), nil
}
