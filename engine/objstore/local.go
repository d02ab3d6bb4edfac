package objstore

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"pegasus/netcore/disk/atomicfile"
)

// local is a directory that all servers mount at the same path, in the layout of Apache Pegasus's
// local_service: each file F has a sidecar .F.meta with its size and checksum. A file without a
// sidecar is ignored.
//
// A replacement takes two renames, first of the file and then of its sidecar. .F.meta.tmp exists
// from before the first until the second; a reader that finds it compares the content with both
// sidecars.
type local struct {
	root    string
	traffic *traffic
}

// sidecar has its fields in the order in which Apache Pegasus writes them.
type sidecar struct {
	MD5  string `json:"md5"`
	Size int64  `json:"size"`
}

const (
	sidecarEnd = ".meta"
	pendingEnd = ".meta.tmp"
	partEnd    = ".part"
	// abandoned is the age after which an unmodified partial file is removed.
	abandoned = 24 * time.Hour
)

func beside(path, end string) string {
	return filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+end)
}

func openLocal(s Settings, t *traffic) (Store, error) {
	if !filepath.IsAbs(s.Root) {
		return nil, fmt.Errorf("root %q: want the full path of a folder", s.Root)
	}
	return &local{root: filepath.Clean(s.Root), traffic: t}, nil
}

func (l *local) path(name string) string { return filepath.Join(l.root, filepath.FromSlash(name)) }

// mounted returns an error unless the root exists. The root is never created: below an empty mount
// point it would fill this server's disk, and no other server would see it.
func (l *local) mounted() error {
	info, err := os.Stat(l.root)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("folder %s does not exist: mount it, or create it", l.root)
	case err == nil && !info.IsDir():
		return fmt.Errorf("%s is not a folder", l.root)
	}
	return err
}

// makeDirectory is os.MkdirAll, except that it cannot create a root that disappears meanwhile.
func (l *local) makeDirectory(dir string) error {
	if len(dir) <= len(l.root) {
		return l.mounted()
	}
	if err := l.makeDirectory(filepath.Dir(dir)); err != nil {
		return err
	}
	err := os.Mkdir(dir, 0o755)
	if info, statErr := os.Stat(dir); statErr != nil {
		return cmp.Or(err, statErr)
	} else if !info.IsDir() {
		return &fs.PathError{Op: "mkdir", Path: dir, Err: syscall.ENOTDIR}
	}
	return nil
}

// fault maps a file system error to this package's errors.
func (l *local) fault(err error) error {
	if err == nil {
		return nil
	}
	var kind error
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		if lost := l.mounted(); lost != nil {
			return lost
		}
		return ErrNotFound
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		kind = ErrDenied
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT), errors.Is(err, syscall.EFBIG):
		kind = ErrFull
	default:
		return err
	}
	return fmt.Errorf("%w: %w", kind, err)
}

func (l *local) Write(ctx context.Context, name string, from io.ReadSeeker, size int64) (Info, error) {
	path := l.path(name)
	if err := l.makeDirectory(filepath.Dir(path)); errors.Is(err, syscall.ENOTDIR) {
		return Info{}, err // a file has the directory's name, which must not become ErrNotFound
	} else if err != nil {
		return Info{}, l.fault(err)
	}
	side, err := l.replace(ctx, path, from, size)
	if err != nil {
		return Info{}, l.fault(err)
	}
	if size >= 1<<20 { // smaller files do not justify listing the directory
		sweep(path)
	}
	return Info{Name: filepath.Base(path), Size: side.Size, MD5: side.MD5}, nil
}

func (l *local) replace(ctx context.Context, path string, from io.ReadSeeker, size int64) (sidecar, error) {
	if _, err := from.Seek(0, io.SeekStart); err != nil {
		return sidecar{}, err
	}
	part, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*"+partEnd)
	if err != nil {
		return sidecar{}, err
	}
	defer os.Remove(part.Name()) // fails after a successful rename
	defer part.Close()
	sum := md5.New()
	n, err := io.CopyBuffer(io.MultiWriter(&writebackWriter{file: part}, sum), l.traffic.sending(ctx, io.LimitReader(from, size+1)), make([]byte, 256<<10))
	if err == nil && n != size {
		err = errSourceSize(size)
	}
	if err := errors.Join(err, part.Chmod(0o644)); err != nil {
		return sidecar{}, err
	}
	if err := errors.Join(part.Sync(), part.Close()); err != nil {
		return sidecar{}, err
	}
	side := sidecar{MD5: hex.EncodeToString(sum.Sum(nil)), Size: size}
	text, err := json.Marshal(side)
	if err != nil {
		return sidecar{}, err
	}
	pending := beside(path, pendingEnd)
	if err := writeSynced(pending, text); err != nil {
		return sidecar{}, err
	}
	if err := os.Rename(part.Name(), path); err != nil {
		return sidecar{}, errors.Join(err, os.Remove(pending))
	}
	return side, atomicfile.Rename(pending, beside(path, sidecarEnd))
}

// writebackWriter starts the writeback of a file while it grows. Otherwise gigabytes of dirty pages would
// accumulate, and the sync of any small file, such as a log, would wait for them.
type writebackWriter struct {
	file   *os.File
	at     int64 // bytes written
	asked  int64 // writeback was started up to here
	waited int64 // and has completed up to here
}

const writebackStep = 512 << 10

func (s *writebackWriter) Write(b []byte) (int, error) {
	n, err := s.file.Write(b)
	s.at += int64(n)
	if err != nil || s.at-s.asked < writebackStep {
		return n, err
	}
	s.writeBack()
	s.waited, s.asked = s.asked, s.at
	return n, nil
}

func writeSynced(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Sync(), f.Close())
}

// sweep removes the partial files that crashed servers left beside a file that was just written.
// That file's modification time stands for the present, because the file system has its own clock.
func sweep(written string) {
	fresh, err := os.Stat(written)
	if err != nil {
		return
	}
	folder := filepath.Dir(written)
	entries, err := os.ReadDir(folder)
	if err != nil {
		return
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") && strings.HasSuffix(e.Name(), partEnd) {
			if info, err := e.Info(); err == nil && fresh.ModTime().Sub(info.ModTime()) > abandoned {
				_ = os.Remove(filepath.Join(folder, e.Name()))
			}
		}
	}
}

func (l *local) Read(ctx context.Context, name string) (io.ReadCloser, Info, error) {
	f, info, err := l.open(l.path(name))
	if err != nil {
		return nil, Info{}, l.fault(err)
	}
	if have, err := f.Stat(); err != nil || have.Size() != info.Size {
		f.Close()
		if err != nil {
			return nil, Info{}, l.fault(err)
		}
		return nil, Info{}, fmt.Errorf("%w: the file has %d bytes, its sidecar says %d", ErrCorrupt, have.Size(), info.Size)
	}
	return l.traffic.receiving(ctx, f, info.Size), info, nil
}

// open returns a file with the sidecar that belongs to its content, even while it is being
// replaced.
func (l *local) open(path string) (*os.File, Info, error) {
	for {
		f, err := os.Open(path)
		if err != nil {
			return nil, Info{}, err
		}
		info, err := describe(f, path)
		if err != nil {
			f.Close()
			return nil, Info{}, err
		}
		// If the file was replaced meanwhile, the sidecar may belong to its replacement.
		mine, err := f.Stat()
		if current, err2 := os.Stat(path); err == nil && err2 == nil && os.SameFile(mine, current) {
			return f, info, nil
		}
		f.Close()
		if err != nil {
			return nil, Info{}, err
		}
	}
}

// describe finds the sidecar of an open file. It reads the pending sidecar first: if that is gone,
// it has been renamed to the final one.
func describe(f *os.File, path string) (Info, error) {
	if info, err := f.Stat(); err != nil {
		return Info{}, err
	} else if info.IsDir() {
		return Info{}, errIsFolder
	}
	next, pending := readSidecar(beside(path, pendingEnd))
	side, err := readSidecar(beside(path, sidecarEnd))
	if err != nil {
		return Info{}, err
	}
	if pending == nil && next != side {
		sum := md5.New()
		n, err := io.Copy(sum, f)
		if err != nil {
			return Info{}, err
		}
		if _, err := f.Seek(0, io.SeekStart); err != nil {
			return Info{}, err
		}
		if next == (sidecar{MD5: hex.EncodeToString(sum.Sum(nil)), Size: n}) {
			side = next
		}
	}
	return Info{Name: filepath.Base(path), Size: side.Size, MD5: side.MD5}, nil
}

var errIsFolder = errors.New("this is a folder")

func readSidecar(path string) (sidecar, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return sidecar{}, err
	}
	var s struct {
		MD5  *string `json:"md5"`
		Size *int64  `json:"size"`
	}
	if err := json.Unmarshal(text, &s); err != nil || s.MD5 == nil || s.Size == nil || *s.Size < 0 {
		return sidecar{}, fmt.Errorf("%w: the sidecar %s is not readable", ErrCorrupt, filepath.Base(path))
	}
	return sidecar{MD5: *s.MD5, Size: *s.Size}, nil
}

func (l *local) Stat(_ context.Context, name string) (Info, error) {
	path := l.path(name)
	if info, err := os.Stat(path); err != nil {
		return Info{}, l.fault(err)
	} else if info.IsDir() {
		return Info{Name: filepath.Base("/" + name), Folder: true}, nil
	}
	f, info, err := l.open(path)
	if err != nil {
		return Info{}, l.fault(err)
	}
	return info, f.Close()
}

func (l *local) List(ctx context.Context, folder string) ([]Info, error) {
	path := l.path(folder)
	entries, err := os.ReadDir(path)
	if errors.Is(err, syscall.ENOTDIR) {
		return nil, errors.New("this is a file")
	}
	if err != nil {
		return nil, l.fault(err)
	}
	has := map[string]bool{}
	for _, e := range entries {
		has[e.Name()] = true
	}
	list := []Info{}
	for _, e := range entries {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if !has["."+e.Name()+sidecarEnd] && e.Type().IsRegular() {
			continue
		}
		info, err := l.Stat(ctx, filepath.ToSlash(filepath.Join(folder, e.Name())))
		if errors.Is(err, ErrNotFound) { // removed meanwhile
			continue
		}
		if errors.Is(err, ErrCorrupt) { // reading it reports the error; list the others
			info, err = Info{Name: e.Name()}, nil
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", e.Name(), err)
		}
		list = append(list, info)
	}
	slices.SortFunc(list, byName)
	return list, nil
}

func byName(a, b Info) int { return strings.Compare(a.Name, b.Name) }

func (l *local) Remove(_ context.Context, name string) error {
	path := l.path(name)
	info, err := os.Lstat(path)
	if err == nil && info.IsDir() {
		return l.fault(os.RemoveAll(path))
	}
	// A file without its sidecar counts as removed; the other steps only free its space.
	for _, p := range []string{beside(path, sidecarEnd), beside(path, pendingEnd), path} {
		if err := l.fault(os.Remove(p)); err != nil && !errors.Is(err, ErrNotFound) {
			return err
		}
	}
	return nil
}
