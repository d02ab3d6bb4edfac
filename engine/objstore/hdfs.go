package objstore

import (
	"context"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/colinmarc/hdfs/v2"

	"pegasus/netcore/resolver"
)

// HDFS locates a Hadoop file system.
type HDFS struct {
	NameNodes []string // host:port; the active one of several is found
	User      string   // owner of the files; empty: pegasus
}

// hadoop stores files in HDFS like the hdfs_service of Apache Pegasus: without sidecar files, so a
// checksum is unknown until the file is read.
type hadoop struct {
	options  hdfs.ClientOptions
	root     string
	traffic  *traffic
	patience retryPolicy

	mu     sync.Mutex
	client *hdfs.Client // nil before the first call
}

func openHDFS(s Settings, t *traffic) (Store, error) {
	if len(s.HDFS.NameNodes) == 0 {
		return nil, errors.New("no name node")
	}
	dial := dialWithIdleTimeout(resolver.Process.DialContext, s.patience.idleTimeout)
	o := hdfs.ClientOptions{Addresses: s.HDFS.NameNodes, User: s.HDFS.User, NamenodeDialFunc: dial, DatanodeDialFunc: dial}
	if o.User == "" {
		o.User = "pegasus"
	}
	return &hadoop{options: o, root: path.Join("/", s.Root), traffic: t, patience: s.patience}, nil
}

// do retries a call after connection failures; the client reconnects by itself.
func (h *hadoop) do(ctx context.Context, call func(c *hdfs.Client) error) error {
	return h.patience.retry(ctx, func() error {
		c, err := h.connect()
		if err != nil {
			return err
		}
		return hadoopFault(call(c))
	})
}

// connect returns the client, which cannot be made before a name node answers.
func (h *hadoop) connect() (*hdfs.Client, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var err error
	if h.client == nil {
		h.client, err = hdfs.NewClient(h.options)
	}
	return h.client, err
}

// hadoopFault maps an exception of a name node or data node to this package's errors. The client
// has already turned some into errors of package os. All others count as transient: a name node
// that is in safe mode, on standby or starting, a lease in recovery, blocks not yet replicated, or
// no data node with free space at the moment.
func hadoopFault(err error) error {
	var remote hdfs.Error
	switch {
	case err == nil:
		return nil
	case errors.Is(err, os.ErrNotExist):
		return ErrNotFound
	case errors.Is(err, os.ErrPermission):
		return fmt.Errorf("%w: %w", ErrDenied, err)
	case errors.Is(err, os.ErrInvalid):
		return permanentError{err}
	case !errors.As(err, &remote):
		return err
	}
	switch name := remote.Exception(); {
	case strings.Contains(name, "Quota"), strings.Contains(name, "CapacityExceeded"):
		return fmt.Errorf("%w: %w", ErrFull, err)
	case strings.Contains(name, "AccessControl"), strings.HasSuffix(name, ".AuthorizationException"):
		return fmt.Errorf("%w: %w", ErrDenied, err)
	case strings.HasSuffix(name, ".InvalidPathException"), strings.HasSuffix(name, ".PathComponentTooLongException"),
		strings.HasSuffix(name, ".MaxDirectoryItemsExceededException"):
		return permanentError{err}
	}
	return err
}

func (h *hadoop) path(name string) string { return path.Join(h.root, name) }

func (h *hadoop) Write(ctx context.Context, name string, from io.ReadSeeker, size int64) (info Info, err error) {
	to := h.path(name)
	part := path.Join(path.Dir(to), fmt.Sprintf(".%s.%d%s", path.Base(to), time.Now().UnixNano(), partEnd))
	err = h.do(ctx, func(c *hdfs.Client) (err error) {
		defer func() {
			if errors.Is(err, os.ErrNotExist) { // the file of this attempt; the next one recreates it
				err = fmt.Errorf("the file vanished while it was written: %v", err)
			}
		}()
		if _, err := from.Seek(0, io.SeekStart); err != nil {
			return permanentError{err}
		}
		if err := c.MkdirAll(path.Dir(to), 0o755); err != nil {
			return err
		}
		// Remove the leftover of a failed attempt.
		if err := c.RemoveAll(part); err != nil {
			return err
		}
		w, err := c.Create(part)
		if err != nil {
			return err
		}
		sum := md5.New()
		n, err := io.CopyBuffer(io.MultiWriter(w, sum), h.traffic.sending(ctx, io.LimitReader(from, size+1)), make([]byte, 256<<10))
		if err == nil && n != size {
			err = permanentError{errSourceSize(size)}
		}
		if err = errors.Join(err, closeWritten(ctx, w)); err != nil {
			_ = c.Remove(part) // the write is retried or abandoned
			return err
		}
		info = Info{Name: path.Base(to), Size: n, MD5: hex.EncodeToString(sum.Sum(nil))}
		return c.Rename(part, to)
	})
	return info, err
}

// closeWritten closes a file and waits until the name node knows all its blocks.
func closeWritten(ctx context.Context, w *hdfs.FileWriter) error {
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		err := w.Close()
		if !hdfs.IsErrReplicating(err) {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (h *hadoop) Read(ctx context.Context, name string) (body io.ReadCloser, info Info, err error) {
	err = h.do(ctx, func(c *hdfs.Client) error {
		f, err := openConsistent(ctx, c, h.path(name))
		if err != nil {
			return err
		}
		info = Info{Name: path.Base(h.path(name)), Size: f.Stat().Size()}
		body = h.traffic.receiving(ctx, f, info.Size)
		return nil
	})
	return body, info, err
}

// peekedFile is a file whose first bytes are already buffered.
type peekedFile struct {
	*hdfs.FileReader
	begun []byte
}

func (f *peekedFile) Read(b []byte) (int, error) {
	if len(f.begun) > 0 {
		n := copy(b, f.begun)
		f.begun = f.begun[n:]
		return n, nil
	}
	return f.FileReader.Read(b)
}

// openConsistent opens a file that may be replaced concurrently. The client fetches the size on
// open and the block list on the first read, both by name; they are consistent if the name still
// refers to the same file afterwards.
func openConsistent(ctx context.Context, c *hdfs.Client, name string) (*peekedFile, error) {
	for {
		f, err := c.Open(name)
		if err != nil {
			return nil, err
		}
		if f.Stat().IsDir() {
			return nil, permanentError{errors.Join(errIsFolder, f.Close())}
		}
		begun := make([]byte, 4<<10)
		n, readErr := f.Read(begun)
		if readErr == io.EOF {
			readErr = nil
		}
		now, err := c.Stat(name)
		if err == nil && fileID(now) == fileID(f.Stat()) && readErr == nil {
			return &peekedFile{FileReader: f, begun: begun[:n]}, nil
		}
		_ = f.Close() // nothing was written
		if err != nil {
			return nil, err
		}
		if fileID(now) == fileID(f.Stat()) {
			return nil, readErr
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
	}
}

func fileID(stat os.FileInfo) uint64 { return stat.Sys().(*hdfs.FileStatus).GetFileId() }

func (h *hadoop) Stat(ctx context.Context, name string) (info Info, err error) {
	err = h.do(ctx, func(c *hdfs.Client) error {
		stat, err := c.Stat(h.path(name))
		if err == nil {
			info = describeHadoop(stat)
			info.Name = path.Base("/" + name)
		}
		return err
	})
	return info, err
}

func describeHadoop(stat os.FileInfo) Info {
	if stat.IsDir() {
		return Info{Name: stat.Name(), Folder: true}
	}
	return Info{Name: stat.Name(), Size: stat.Size()}
}

func (h *hadoop) List(ctx context.Context, folder string) (list []Info, err error) {
	err = h.do(ctx, func(c *hdfs.Client) error {
		dir := h.path(folder)
		if stat, err := c.Stat(dir); err != nil {
			return err
		} else if !stat.IsDir() {
			return permanentError{errors.New("this is a file")}
		}
		entries, err := c.ReadDir(dir)
		if err != nil {
			return err
		}
		list = []Info{}
		for _, e := range entries {
			if !strings.HasSuffix(e.Name(), partEnd) {
				list = append(list, describeHadoop(e))
			}
		}
		slices.SortFunc(list, byName)
		return nil
	})
	return list, err
}

func (h *hadoop) Remove(ctx context.Context, name string) error {
	err := h.do(ctx, func(c *hdfs.Client) error { return c.RemoveAll(h.path(name)) })
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}
