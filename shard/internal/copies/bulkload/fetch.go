package bulkload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"

	format "pegasus/engine/format/backup"
	tree "pegasus/engine/format/bulkload"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/backup"
	"pegasus/shard/internal/storage/datadir"
)

// listFile is a local copy of the provider's file list, written once all files have arrived. From
// then on the provider is not needed.
const listFile = "files.json"

var (
	errNoReplica = errors.New("this server has no replica of the partition yet")
	errReplaced  = errors.New("the files were replaced after the load began; start it again to load the new ones")
)

// fetch downloads and validates the files.
func (m *member) fetch(ctx context.Context) error {
	leave, err := backup.Acquire(ctx, m.server.fetching)
	if err != nil {
		return err
	}
	defer leave()
	m.done.Store(0)
	m.setStep(proto.LoadFetching, nil)
	at, ok := m.server.o.Dirs.Find(m.order.GPID)
	if !ok {
		return errNoReplica
	}
	dir, err := m.staging(at)
	if err != nil {
		return err
	}
	if kept, err := readList(m.server.o.Dirs.Files(), dir); err == nil {
		if m.found, err = m.validate(ctx, dir, kept); err == nil || ctx.Err() != nil {
			return err
		}
		// The files are partly removed, or this disk has corrupted them. Only a new download shows
		// whether the load is bad.
		if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755)); err != nil {
			return err
		}
	}
	files, err := m.download(ctx, at, dir)
	if err != nil {
		return err
	}
	m.found, err = m.validate(ctx, dir, files)
	return err
}

// staging creates the directory for the files, and removes those of other loads.
func (m *member) staging(at datadir.Replica) (string, error) {
	parent, own := stagingDir(m.server.o.Dirs.ByTag(at.Tag), m.order.GPID), strconv.FormatInt(m.order.Load, 10)
	if err := os.MkdirAll(filepath.Join(parent, own), 0o755); err != nil {
		return "", err
	}
	entries, err := os.ReadDir(parent)
	for _, e := range entries {
		if e.Name() != own {
			err = errors.Join(err, os.RemoveAll(filepath.Join(parent, e.Name())))
		}
	}
	return filepath.Join(parent, own), err
}

// download downloads all files into dir, and returns their list.
func (m *member) download(ctx context.Context, at datadir.Replica, dir string) ([]format.File, error) {
	s, files := m.server, m.server.o.Dirs.Files()
	store, err := s.o.Provider(m.order.Provider)
	if err != nil {
		return nil, errors.Join(errProvider, err)
	}
	p, err := tree.ReadPartition(ctx, store, m.order.Folder, m.order.GPID.Part)
	if err != nil {
		return nil, backup.OrUnmounted(ctx, store, m.order.Provider, m.order.Folder, err)
	}
	if m.order.Digest != 0 && m.order.Digest != tree.Digest(p.Files) {
		return nil, errReplaced
	}
	if err := s.room.claim(m.order.GPID, at.Tag, spaceFactor*p.Total-bytesIn(dir)); err != nil {
		s.makeRoom(m.order.Load) // for the next try
		return nil, err
	}
	s.mu.Lock()
	m.state.Total = p.Total
	s.mu.Unlock()
	err = backup.Each(ctx, s.files(), s.o.FilesAtATime, len(p.Files), func(ctx context.Context, i int) error {
		f := p.Files[i]
		fetch := func(to io.Writer) error { return p.Fetch(ctx, store, f, to) }
		err := backup.Download(ctx, files, filepath.Join(dir, f.Name), f, f.MD5 == "", fetch)
		m.done.Add(f.Size)
		return err
	})
	if err == nil {
		err = disk.OS().SyncDir(dir)
	}
	if err != nil {
		return nil, err
	}
	s.room.took(m.order.GPID, (spaceFactor-1)*p.Total)
	return p.Files, writeList(files, dir, p.Files)
}

// bytesIn estimates the bytes that earlier attempts have downloaded.
func bytesIn(dir string) (sum int64) {
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			sum += info.Size()
		}
	}
	return sum
}

func readList(files disk.FS, dir string) (list []format.File, err error) {
	text, err := disk.ReadFile(files, filepath.Join(dir, listFile))
	if err == nil {
		err = json.Unmarshal(text, &list)
	}
	return list, err
}

// writeList marks the download as complete.
func writeList(files disk.FS, dir string, list []format.File) error {
	text, err := json.Marshal(list)
	if err != nil {
		return err
	}
	return disk.WriteFile(files, filepath.Join(dir, listFile), text)
}

// remove deletes the files for a replica, on whatever disk they are.
func (s *Server) remove(g proto.GPID) error {
	s.room.giveUp(g)
	var errs []error
	for _, d := range s.o.Dirs.All() {
		errs = append(errs, os.RemoveAll(stagingDir(d, g)))
	}
	return errors.Join(errs...)
}

// spaceReservations tracks the disk space that is reserved for this server's loads.
type spaceReservations struct {
	dirs    *datadir.Set
	reserve int64

	mu    sync.Mutex
	taken map[proto.GPID]claim
}

type claim struct {
	tag   string
	bytes int64
}

// A load needs space for its files, for its records in the store, and temporarily for compaction
// output.
const spaceFactor = 3

// claim reserves need bytes on a disk, or fails with ENOSPC.
func (r *spaceReservations) claim(g proto.GPID, tag string, need int64) error {
	d := r.dirs.ByTag(tag)
	if d == nil {
		return fmt.Errorf("%w: no data directory %q", fs.ErrNotExist, tag)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	free := d.Available() - min(r.reserve, d.Capacity()/10)
	for other, c := range r.taken {
		if other != g && c.tag == tag {
			free -= c.bytes
		}
	}
	if free < need {
		return fmt.Errorf("%w: disk %s has %d MiB for the bulk load, which needs %d", syscall.ENOSPC, d.Name(), max(free, 0)>>20, (need+1<<20-1)>>20)
	}
	r.taken[g] = claim{tag, need}
	return nil
}

// took reduces a reservation to left, since the disk's own usage now includes the rest.
func (r *spaceReservations) took(g proto.GPID, left int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c, ok := r.taken[g]; ok {
		r.taken[g] = claim{c.tag, left}
	}
}

func (r *spaceReservations) giveUp(g proto.GPID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.taken, g)
}
