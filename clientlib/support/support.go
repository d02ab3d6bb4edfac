// Package support writes a support bundle: one archive with the versions, configuration, state,
// problems, recent logs and profiles of all servers of a cluster. It contains no secrets and no
// keys or values of records. Names of servers, tables and users remain.
//
// Whatever cannot be collected is listed in the manifest, so a cluster that is partly or wholly
// down still yields an archive.
package support

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/netcore/health/redact"
	"pegasus/netcore/proto"
)

// ErrDenied is returned if the servers refuse the login, or the user lacks the permission.
var ErrDenied = errors.New("a support bundle needs the right to control the cluster")

// Options of a bundle.
type Options struct {
	// Servers are replica servers to include besides those that the meta leader names.
	Servers []string
	// CPUProfile is how long each server is profiled; 0 omits CPU profiles.
	CPUProfile time.Duration
	// Timeout bounds each request.
	Timeout time.Duration
	// Version is that of the program that writes the bundle.
	Version string
}

// Manifest describes a bundle. It is stored as manifest.json.
type Manifest struct {
	Created  time.Time `json:"created"`
	Version  string    `json:"shell_version"`
	Metas    []string  `json:"meta_servers"`
	Replicas []string  `json:"replica_servers"`
	Files    int       `json:"files"`
	Missing  []Missing `json:"missing"`
}

// Missing is a file or directory that could not be collected.
type Missing struct {
	Path  string `json:"path"`
	Error string `json:"error"`
}

const (
	// root is the directory that holds all files of the archive.
	root = "pegasus-support"
	// concurrency is how many servers or tables are asked at a time.
	concurrency = 16
)

// bundle is an archive that is being written.
type bundle struct {
	Options
	admin      admin.Admin
	abort      context.CancelCauseFunc
	leaderless bool // no meta leader has answered

	// permitted: a server has granted the highest permission. Refusals by other servers are then
	// faults of theirs, which the bundle should show.
	permitted atomic.Bool

	mu       sync.Mutex
	archive  *tar.Writer
	manifest Manifest
	denial   error // the last refusal of a login or a permission
}

// Write collects a bundle and writes it to w as a gzipped tar archive. After an error the output is
// incomplete.
func Write(ctx context.Context, w io.Writer, a admin.Admin, o Options) (*Manifest, error) {
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	zipped := gzip.NewWriter(w)
	b := &bundle{Options: o, admin: a, abort: abort, archive: tar.NewWriter(zipped)}
	m := &b.manifest
	*m = Manifest{Created: time.Now().UTC().Truncate(time.Second), Version: o.Version, Missing: []Missing{}}

	metas, replicas := b.collectCluster(ctx)
	m.Metas, m.Replicas = distinct(a.Client().Metas(), metas), distinct(o.Servers, replicas)
	inParallel(slices.Concat(m.Metas, m.Replicas), func(address string) {
		b.collectServer(ctx, address, slices.Contains(m.Metas, address))
	})

	if b.denial != nil && !b.permitted.Load() {
		return nil, fmt.Errorf("%w: %w", ErrDenied, b.denial)
	}
	slices.SortFunc(m.Missing, func(a, b Missing) int { return strings.Compare(a.Path, b.Path) })
	m.Files++
	manifest, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return nil, err
	}
	b.write("manifest.json", manifest)
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	return m, errors.Join(b.archive.Close(), zipped.Close())
}

// collect adds the result of a request as a file, or notes why it is missing.
func (b *bundle) collect(ctx context.Context, name string, request func(context.Context) ([]byte, error)) error {
	ctx, cancel := context.WithTimeout(ctx, b.Timeout)
	defer cancel()
	content, err := request(ctx)
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil {
		b.manifest.Files++
		b.write(name, content)
		return nil
	}
	if errors.Is(err, proto.ErrACLDeny) || errors.Is(err, proto.ErrUnauthenticated) || errors.Is(err, clientlib.ErrLogin) {
		b.denial = err
	}
	b.manifest.Missing = append(b.manifest.Missing, Missing{name, redact.Text(err.Error())})
	return err
}

func (b *bundle) write(name string, content []byte) {
	err := b.archive.WriteHeader(&tar.Header{Name: path.Join(root, name), Mode: 0o644, Size: int64(len(content)), ModTime: b.manifest.Created})
	if err == nil {
		_, err = b.archive.Write(content)
	}
	if err != nil {
		b.abort(err)
	}
}

func distinct(a, b []string) []string {
	all := append(append([]string{}, a...), b...)
	slices.Sort(all)
	return slices.Compact(all)
}

func inParallel(names []string, do func(name string)) {
	var wg sync.WaitGroup
	slots := make(chan struct{}, concurrency)
	for _, name := range names {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			do(name)
		})
	}
	wg.Wait()
}

// fileName makes one path element of a name that a server has supplied.
func fileName(name string) string {
	return strings.NewReplacer("/", "_", `\`, "_", ":", "_", "..", "__").Replace(name)
}
