package bulkload

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"strconv"
	"time"

	"go.uber.org/zap"

	"pegasus/clientlib"
	"pegasus/engine/rocks"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/backup"
	"pegasus/shard/internal/storage/datadir"
)

// Replicas gives access to the replicas of this server.
type Replicas interface {
	// Flush returns once a replica's store has flushed everything sent to it so far, or if no
	// replica is in service. If ingested is not 0, only a store that has ingested that load is
	// flushed.
	Flush(ctx context.Context, g proto.GPID, ingested int64) error
	// Read calls f in the background with a replica's store, and waits for it. f is not called if
	// no replica is in service.
	Read(ctx context.Context, g proto.GPID, f func(*Replica) error) error
}

const (
	// maxOverlappingFiles bounds the files that are ingested into a non-empty store. They may all
	// go to level 0, where 30 files make a store delay writes.
	maxOverlappingFiles = 16
	// flushTimeout is how long files are kept for a replica that makes no progress. If it needs
	// them after all, it learns from the primary, which was flushed before the load counted as
	// done.
	flushTimeout = 30 * time.Second
)

// loadHistory is the state of a partition's load that persists across orders. It is guarded by
// Server.mu.
type loadHistory struct {
	// whole is set if this process has known the load since before any member was ordered to write,
	// and its replica has received no records of it.
	whole bool
	files int // number of ingestible files; 0 if they are not, or no longer, ingestible
}

// TookRecords notes that the primary of a partition has received records of a load.
func (s *Server) TookRecords(g proto.GPID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m := s.members[g]; m != nil {
		m.trail.whole = false
	}
}

// MayIngest reports whether a primary may propose the ingestion of a load.
func (s *Server) MayIngest(g proto.GPID, load int64, empty bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.members[g]
	return m != nil && m.order.Load == load && m.order.Task == proto.LoadWrite && m.trail.whole && m.trail.files > 0 &&
		(empty || m.trail.files <= maxOverlappingFiles)
}

// Staged returns the files of a load that this server has for a partition.
func Staged(dirs *datadir.Set, g proto.GPID, load int64) (paths []string, err error) {
	err = fs.ErrNotExist
	for _, d := range dirs.All() {
		dir := filepath.Join(stagingDir(d, g), strconv.FormatInt(load, 10))
		list, failed := readList(dirs.Files(), dir)
		if failed == nil {
			for _, f := range list {
				paths = append(paths, filepath.Join(dir, f.Name))
			}
			return paths, nil
		} else if !errors.Is(failed, fs.ErrNotExist) {
			err = failed
		}
	}
	return nil, err
}

// ingestible reports whether the files can and should be ingested unchanged.
func (m *member) ingestible(f *validatedFiles) bool {
	if f.own != f.records || len(f.sources) == 0 {
		return false
	}
	paths := make([]string, len(f.sources))
	// An ingestion keeps the timestamps of the machine that made the files. Future ones would win
	// over later loads and over the writes of other clusters.
	limit := m.server.o.Clock.Now().Add(clustertime.Agreement).UnixMicro()
	for i := range f.sources {
		if f.sources[i].newest > limit {
			m.server.o.Logger.Info("files of a bulk load have future timestamps; their records will be written", zap.Stringer("gpid", m.order.GPID))
			return false
		}
		paths[i] = f.sources[i].path
	}
	err := rocks.TryIngest(paths, m.server.o.Shared)
	if err != nil {
		m.server.o.Logger.Info("files of a bulk load cannot be ingested; their records will be written",
			zap.Stringer("gpid", m.order.GPID), zap.Error(err))
	}
	return err == nil
}

// ingest has all members ingest their files. done is false if the primary wants records instead.
func (m *member) ingest(ctx context.Context, t *clientlib.Table) (done bool, err error) {
	o, replicas := &m.order, m.server.o.Replicas
	if o.Whole == 0 {
		return false, nil
	}
	leave, err := backup.Acquire(ctx, m.server.ingesting)
	if err != nil {
		return false, err
	}
	defer leave()
	// An ingestion starts with a flush, which blocks writes. Flushing now keeps that one short.
	if err := replicas.Flush(ctx, o.GPID, 0); err != nil {
		return false, err
	}
	args := proto.LoadRequest{Since: o.Since, Ingest: o.Load, Ballot: o.Whole}
	limited, end := context.WithTimeout(ctx, sendTimeout)
	defer end()
	// A hash equal to the partition index routes to that partition.
	_, err = t.ExecOn(limited, o.GPID.App, proto.CodeBulkLoad, uint64(o.GPID.Part), args.AppendArgs(nil))
	if refused := new(clientlib.ServerError); errors.As(err, &refused) && refused.Code == proto.ErrOperationDisabled {
		return false, nil
	} else if err != nil {
		return false, err
	}
	m.done.Store(m.found.bytes)
	return true, replicas.Flush(ctx, o.GPID, o.Load)
}

// release waits until the replica no longer needs the files, or keeping them would not help. It
// fails only when ctx ends: no load starts before this one is gone, so a store that cannot flush
// must not block it.
func (m *member) release(ctx context.Context) error {
	limited, end := context.WithTimeout(ctx, flushTimeout)
	defer end()
	if err := m.server.o.Replicas.Flush(limited, m.order.GPID, m.order.Load); err != nil && ctx.Err() == nil {
		m.server.o.Logger.Warn("removing the files of a bulk load although their store was not flushed",
			zap.Stringer("gpid", m.order.GPID), zap.Error(err))
	}
	return ctx.Err()
}
