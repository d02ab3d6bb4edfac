package transfer

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"pegasus/clientlib/tabular"
	"pegasus/clientlib/tabular/files"
	"pegasus/netcore/disk/atomicfile"
)

// Part is a unit of an export, such as a partition.
type Part struct {
	Index int
	// Read passes a consistent snapshot of the part's records to take. After a
	// clientlib.ErrRetriable it is called again.
	Read func(ctx context.Context, take func(*tabular.Record) error) error
}

// Export writes records into a file, or into a folder with a file for each part.
type Export struct {
	Parts  []Part
	Format files.Output
	// The destination is the stream To, or else Name in Place.
	To     io.Writer
	Place  files.Place
	Name   string
	Folder bool
	// Resume names a checkpoint file that records the progress. If the file exists, the export
	// resumes from it, provided that Settings is the same.
	Resume, Settings string
	Parallel         int
	Rate             int // records per second; 0 for no limit
	Progress         *Progress

	limit *rate.Limiter
	place exportCheckpoint
	saved time.Time
	sync  func() error // of the file, nil for none
}

// exportCheckpoint is the content of the Resume file.
type exportCheckpoint struct {
	Version  int    `json:"version"`
	Settings string `json:"settings"`
	Done     int    `json:"done"` // number of parts written
	Size     int64  `json:"size"` // of the output file at that point
	Rows     int64  `json:"rows"`
}

// Run exports and returns the number of records.
func (x *Export) Run(ctx context.Context) (rows int64, err error) {
	if x.Progress == nil {
		x.Progress = &Progress{}
	}
	if x.Rate > 0 {
		x.limit = rate.NewLimiter(rate.Limit(x.Rate), max(x.Rate/20, 1))
	}
	x.place = exportCheckpoint{Version: checkpointVersion, Settings: x.Settings}
	goesOn, err := x.resume()
	if err == nil && x.Folder {
		err = x.claimFolder(ctx, goesOn)
	}
	if err == nil && !goesOn { // from now on, existing files belong to this export
		err = saveCheckpoint(x.Resume, &x.place)
	}
	if err != nil {
		return 0, err
	}
	switch {
	case x.Folder:
		err = x.folder(ctx)
	case x.To != nil:
		err = x.file(ctx, x.To)
	default:
		err = x.writeSingleFile(ctx)
	}
	if err == nil {
		err = removeCheckpoint(x.Resume)
	}
	return x.Progress.Rows.Load(), err
}

// resume loads the checkpoint of an interrupted export, if there is one.
func (x *Export) resume() (goesOn bool, err error) {
	if x.Resume == "" {
		return false, nil
	}
	if _, disk := x.Place.(files.Disk); !x.Folder && (!disk || !x.Format.Pieces() || x.isPipeOrDevice()) {
		return false, tabular.Formf("--resume: an export to this file cannot be resumed; export into a folder (%s/)", strings.TrimSuffix(x.Name, "/"))
	}
	var p exportCheckpoint
	if found, err := loadCheckpoint(x.Resume, &p); !found {
		return false, err
	}
	if p.Version != checkpointVersion || p.Settings != x.Settings {
		return false, errOtherTransfer(x.Resume, "of other records, or with other options")
	}
	x.place = p
	x.Progress.Rows.Store(p.Rows)
	return true, nil
}

// writeSingleFile writes a single file, which gets its final name only when it is complete.
func (x *Export) writeSingleFile(ctx context.Context) (err error) {
	if _, disk := x.Place.(files.Disk); !disk {
		f, err := files.Scratch("")
		if err != nil {
			return err
		}
		defer f.Close()
		if err := x.file(ctx, f); err != nil {
			return err
		}
		return x.upload(ctx, f, x.Name)
	}
	if x.isPipeOrDevice() {
		return x.writeToDevice(ctx)
	}
	name := x.Name + files.Unfinished
	flags := os.O_RDWR | os.O_CREATE
	f, err := os.OpenFile(name, flags, 0o644)
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, f.Close()); err == nil {
			err = atomicfile.Rename(name, x.Name)
		} else if x.Resume == "" {
			err = errors.Join(err, os.Remove(name))
		}
	}()
	if info, err := f.Stat(); err != nil {
		return err
	} else if info.Size() < x.place.Size {
		return errOtherTransfer(x.Resume, name+" is shorter than it was")
	}
	if err := f.Truncate(x.place.Size); err != nil {
		return err
	}
	if _, err := f.Seek(x.place.Size, io.SeekStart); err != nil {
		return err
	}
	x.sync = f.Sync
	if err := errors.Join(x.file(ctx, f), f.Sync()); err != nil {
		return err
	}
	return removeCheckpoint(x.Resume) // before the rename: a checkpoint without its file would block the next export
}

// isPipeOrDevice reports whether the name is a pipe or a device, which must not be replaced by a
// file.
func (x *Export) isPipeOrDevice() bool {
	info, err := os.Stat(x.Name)
	return err == nil && !info.Mode().IsRegular()
}

// writeToDevice writes to a pipe or a device.
func (x *Export) writeToDevice(ctx context.Context) error {
	f, err := os.OpenFile(x.Name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	x.To = f
	return errors.Join(x.file(ctx, f), f.Close())
}

// upload uploads a file to the Place.
func (x *Export) upload(ctx context.Context, f *os.File, name string) error {
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return x.Place.Write(ctx, name, f, size)
}

// file writes all parts to one stream, in order. Parts are read concurrently into temporary files,
// so that data that may have to be read again never reaches the stream.
func (x *Export) file(ctx context.Context, to io.Writer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	parts := x.Parts[min(x.place.Done, len(x.Parts)):]
	fresh := x.place.Done == 0 // read here: partWritten advances Done while parts are being read
	ready := make([]chan *piece, len(parts))
	for i := range ready {
		ready[i] = make(chan *piece, 1)
	}
	slots := make(chan struct{}, max(x.Parallel, 1))
	var wg sync.WaitGroup
	defer func() {
		cancel(nil)
		wg.Wait()
		for _, c := range ready { // pieces that were not consumed
			select {
			case p := <-c:
				p.file.Close()
			default:
			}
		}
	}()
	wg.Add(1)
	go func() {
		defer wg.Done()
		for i := range parts {
			select {
			case slots <- struct{}{}:
			case <-ctx.Done():
				return
			}
			wg.Add(1)
			go func() {
				defer wg.Done()
				p, err := x.piece(ctx, &parts[i], fresh && i == 0)
				if err != nil {
					cancel(err)
					return
				}
				ready[i] <- p
			}()
		}
	}()
	out, err := x.begin(to)
	if err != nil {
		return err
	}
	for i := range parts {
		select {
		case p := <-ready[i]:
			n, err := out.add(p)
			<-slots
			if err = errors.Join(err, p.file.Close()); err != nil {
				return err
			}
			x.place.Rows += p.rows
			if err := x.partWritten(n); err != nil {
				return err
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return out.end()
}

// partWritten records that another part of n bytes has been written.
func (x *Export) partWritten(n int64) error {
	x.place.Done++
	x.place.Size += n
	x.Progress.Bytes.Add(n)
	// In a folder, a resumed export skips existing files, so their rows must be saved at once.
	if x.Resume == "" || !x.Folder && time.Since(x.saved) < windowTime && x.place.Done < len(x.Parts) {
		return nil
	}
	x.saved = time.Now()
	if x.sync != nil { // the checkpointed data must survive a power loss
		if err := x.sync(); err != nil {
			return err
		}
	}
	return saveCheckpoint(x.Resume, &x.place)
}
