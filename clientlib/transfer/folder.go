package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"sync"

	"pegasus/clientlib/tabular/files"
	"pegasus/netcore/disk/atomicfile"
)

var exportedName = regexp.MustCompile(`^part-[0-9]{5}\.(` + strings.Join(files.Formats, "|") + `)(\.gz|\.zst)?(` + regexp.QuoteMeta(files.Unfinished) + `)?$`)

// Exported reports whether an entry is a file that an export has written. Another export into the
// folder removes it.
func Exported(e files.Entry) bool {
	base := path.Base(e.Name)
	return !e.Folder && (base == files.UnfinishedFolder || exportedName.MatchString(base))
}

// claimFolder marks the folder as unfinished, so that a partial export is not imported as the whole
// table. Unless the export is resuming, it removes the files of an earlier export.
func (x *Export) claimFolder(ctx context.Context, goesOn bool) error {
	if _, disk := x.Place.(files.Disk); disk {
		if err := os.MkdirAll(x.Name, 0o755); err != nil {
			return err
		}
	}
	r, can := x.Place.(files.Remover)
	if !can {
		return nil
	}
	note := strings.NewReader("The export into this folder has not ended.\n")
	if err := x.Place.Write(ctx, path.Join(x.Name, files.UnfinishedFolder), note, note.Size()); err != nil || goesOn {
		return err
	}
	list, err := x.Place.List(ctx, x.Name)
	for _, e := range list {
		if err == nil && exportedName.MatchString(path.Base(e.Name)) {
			err = r.Remove(ctx, e.Name)
		}
	}
	return err
}

// folder writes a file for each part.
func (x *Export) folder(ctx context.Context) error {
	_, disk := x.Place.(files.Disk)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	work := make(chan *Part, len(x.Parts))
	for i := range x.Parts {
		work <- &x.Parts[i]
	}
	close(work)
	var wg sync.WaitGroup
	var mu sync.Mutex
	for range min(max(x.Parallel, 1), len(x.Parts)) {
		wg.Add(1)
		go func() {
			defer wg.Done()
			for p := range work {
				if ctx.Err() != nil {
					return
				}
				name := path.Join(x.Name, fmt.Sprintf("part-%05d%s", p.Index, x.Format.Ending()))
				rows, size, err := x.writePartFile(ctx, p, name, disk)
				if err != nil {
					cancel(err)
					return
				}
				mu.Lock()
				x.place.Rows += rows
				err = x.partWritten(size)
				mu.Unlock()
				if err != nil {
					cancel(err)
					return
				}
			}
		}()
	}
	wg.Wait()
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if r, can := x.Place.(files.Remover); can {
		return r.Remove(ctx, path.Join(x.Name, files.UnfinishedFolder))
	}
	return nil
}

// writePartFile writes the file of a part, unless an earlier run has done so.
func (x *Export) writePartFile(ctx context.Context, p *Part, name string, disk bool) (rows, size int64, err error) {
	if x.Resume != "" {
		if _, err := x.Place.Stat(ctx, name); err == nil {
			return 0, 0, nil
		} else if disk && !errors.Is(err, fs.ErrNotExist) {
			return 0, 0, err
		}
	}
	if !disk {
		f, err := files.Scratch("")
		if err != nil {
			return 0, 0, err
		}
		defer f.Close()
		if rows, err = x.read(ctx, p, f, &x.Format, true); err != nil {
			return rows, 0, err
		}
		return rows, 0, x.upload(ctx, f, name)
	}
	f, err := os.Create(name + files.Unfinished)
	if err != nil {
		return 0, 0, err
	}
	if rows, err = x.read(ctx, p, f, &x.Format, true); err == nil {
		size, err = f.Seek(0, io.SeekEnd)
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return rows, size, errors.Join(err, os.Remove(name+files.Unfinished))
	}
	return rows, size, atomicfile.Rename(name+files.Unfinished, name)
}
