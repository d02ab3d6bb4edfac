package backupio

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"sync"
	"time"

	"pegasus/engine/format/archive"
	"pegasus/engine/format/backup"
	"pegasus/engine/objstore"
)

// This file locates a table to restore. Missing and truncated files are detected here, without
// reading the data, so that an impossible restore fails early.

const openers = 16 // partitions opened concurrently

// explainArchiveEnd adds to the error for an archive that ends too early whether waiting helps.
// dropped is when the table was dropped, in Unix seconds, or 0. own says that this cluster wrote
// the archive.
func explainArchiveEnd(err error, dropped int64, own bool) error {
	switch {
	case !errors.Is(err, archive.ErrNotYet):
		return err
	case !own:
		return fmt.Errorf("%w; another cluster wrote it, and if that cluster is lost this is the last moment", err)
	case dropped > 0:
		return fmt.Errorf("%w; the table was dropped at %s, so this is the last moment", err, time.Unix(dropped, 0).UTC().Format(time.RFC3339))
	}
	return fmt.Errorf("%w; while the table is in service it is continued, so try again in a minute", err)
}

// openAll opens every partition of a table. Partitions that cannot be opened are nil, and the first
// such error is returned. Partitions of different cuts are an error too.
func openAll(ctx context.Context, store objstore.Store, t backup.Table, count int32) ([]*backup.Partition, error) {
	parts, errs := make([]*backup.Partition, count), make([]error, count)
	each(int(count), func(i int) {
		p, err := backup.Open(ctx, store, t, int32(i))
		if err != nil {
			errs[i] = fmt.Errorf("partition %d of %v: %w", i, t, err)
			return
		}
		parts[i] = p
	})
	return parts, cmp.Or(first(errs), backup.CheckCut(parts))
}

// checkFiles checks that every file of the partitions exists and has the expected size.
func checkFiles(ctx context.Context, store objstore.Store, parts []*backup.Partition) error {
	errs := make([]error, len(parts))
	each(len(parts), func(i int) {
		folders := map[string]map[string]int64{}
		for _, f := range parts[i].Files {
			folder, name := path.Split(parts[i].Path(f))
			if folders[folder] == nil {
				list, err := store.List(ctx, folder)
				if err != nil {
					errs[i] = err
					return
				}
				folders[folder] = map[string]int64{}
				for _, l := range list {
					folders[folder][l.Name] = l.Size
				}
			}
			switch size, there := folders[folder][name]; {
			case !there:
				errs[i] = fmt.Errorf("partition %d: %s: %w", i, folder+name, objstore.ErrNotFound)
				return
			case !backup.HasSize(name, size, f.Size):
				errs[i] = fmt.Errorf("partition %d: %s: %w: it has %d bytes of %d", i, folder+name, objstore.ErrCorrupt, size, f.Size)
				return
			}
		}
	})
	return first(errs)
}

// each calls f for 0 to n-1, with bounded concurrency.
func each(n int, f func(i int)) {
	var all sync.WaitGroup
	slots := make(chan struct{}, openers)
	for i := range n {
		slots <- struct{}{}
		all.Go(func() {
			f(i)
			<-slots
		})
	}
	all.Wait()
}

func first(errs []error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

func writeWhole(ctx context.Context, store objstore.Store, name string, b []byte) error {
	_, err := store.Write(ctx, name, bytes.NewReader(b), int64(len(b)))
	return err
}
