package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"go.uber.org/zap"

	"pegasus/engine"
	"pegasus/engine/format/archive"
	"pegasus/engine/objstore"
	"pegasus/engine/rocks"
	"pegasus/netcore/disk"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// Restore describes a replica to create from a backup.
type Restore struct {
	GPID       proto.GPID
	Partitions int32   // of its table
	Source     *Source // nil: Fill has the records
	// Fill supplies all records of the partition as batches. From names their source.
	Fill   func(ctx context.Context, write func(batch []byte) error) error
	From   string
	Dir    datadir.Replica // where it will be
	Record datadir.Record
	Store  rocks.Options
	// Version returns the cluster version.
	Version func() proto.ClusterVersion
}

// reportEvery is how often the progress of a restore is reported to the meta servers.
const reportEvery = 2 * time.Second

// restore is a running restore. The fields that only its goroutine uses come first.
type restore struct {
	Restore
	server *Server
	files  string          // directory for downloads
	made   datadir.Replica // becomes the replica
	base   *archive.Base   // set once the checkpoint of the current source partition is in the store

	baseSlots slotTable // of that checkpoint
	shares    [][]byte  // the intents and decisions of the finished sources; see slots.go

	mu      sync.Mutex
	state   proto.RestoreState
	sources int // partitions of the backup that are needed
	ready   int // of them, in the store
	// For the partition being downloaded: its index, its byte counts, and its verified table files.
	index      int32
	have, want int64
	sound      map[string]bool
}

// Restore creates a replica, retrying after every failure until it succeeds or the returned
// function is called. It then calls ended. With a nil error the replica is in place and closed;
// otherwise its directory does not exist.
func (s *Server) Restore(o Restore, ended func(error)) (cancel func()) {
	staging := o.Dir.Path + stagingSuffix
	r := &restore{
		Restore: o, server: s, files: filepath.Join(staging, "fetched"), made: datadir.Replica{Path: filepath.Join(staging, "replica")},
		state: proto.RestoreState{GPID: o.GPID}, sources: 1, index: -1,
	}
	if o.Source != nil {
		r.sources, r.From = len(o.Source.of(o.GPID.Part, o.Partitions)), o.Source.Table.Place.Dir()
	}
	ctx, end := context.WithCancel(s.life)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		go ended(context.Canceled)
		return end
	}
	s.work.Go(func() {
		defer end()
		s.restoring(o.GPID, true)
		err := r.run(ctx)
		s.restoring(o.GPID, false)
		if err == nil {
			s.ended(o.GPID, "")
		} else {
			s.ended(o.GPID, o.Dir.Tag)
		}
		ended(err)
	})
	return end
}

func (r *restore) run(ctx context.Context) error {
	logger := r.server.o.Logger.With(zap.Stringer("gpid", r.GPID), zap.String("from", r.From))
	logger.Info("restoring a partition", zap.Int("of", r.sources))
	telling, told := context.WithCancel(ctx)
	var teller sync.WaitGroup
	teller.Go(func() { r.reportProgress(telling) })
	err := context.Canceled
	Retry(ctx, func() bool {
		switch err = r.attempt(ctx); {
		case err == nil:
			return true
		case ctx.Err() == nil:
			logger.Warn("restore of a partition failed; will retry", zap.Error(err))
			r.report(restoreErrCode(err), err.Error())
		}
		return false
	})
	told()
	teller.Wait()
	if err != nil {
		return err
	}
	logger.Info("partition restored")
	r.server.o.TellRestore(r.report(r.state.Err, r.state.Reason))
	return nil
}

// reportProgress reports progress periodically. Without reports the meta leader may assign the
// partition to another server.
func (r *restore) reportProgress(ctx context.Context) {
	ticker := time.NewTicker(reportEvery)
	defer ticker.Stop()
	for {
		r.mu.Lock()
		state := r.state
		r.mu.Unlock()
		state.Progress = r.progress()
		r.server.o.TellRestore(state)
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// report sets the error that is reported to the meta servers, and returns the state with full
// progress.
func (r *restore) report(code proto.ErrCode, reason string) proto.RestoreState {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.Err, r.state.Reason = code, reason
	state := r.state
	state.Progress = 1000
	return state
}

// attempt does the remaining work. The first attempt starts with an empty store, because the
// content of a leftover one is unknown.
func (r *restore) attempt(ctx context.Context) error {
	if r.Fill != nil {
		return r.fill(ctx)
	}
	store, err := r.server.o.Provider(r.Source.Provider)
	if err != nil {
		return errors.Join(errProvider, err)
	}
	leave, err := Acquire(ctx, r.server.fetching)
	if err != nil {
		return err
	}
	defer leave()
	if r.ready == 0 && r.base == nil {
		if err := os.RemoveAll(r.made.Path); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(r.made.Path, 0o755); err != nil {
		return err
	}
	sources := r.Source.of(r.GPID.Part, r.Partitions)
	for ; r.ready < len(sources); r.oneReady() {
		q := sources[r.ready]
		err := OrUnmounted(ctx, store, r.Source.Provider, r.Source.Table.Dir(), r.take(ctx, store, q))
		if isDataError(err) {
			err = &damage{r.Source.Table, q, err}
			if r.Source.SkipBad {
				r.server.o.Logger.Warn("backup of a partition is damaged; starting it empty (skip_bad_partition)", zap.Stringer("gpid", r.GPID), zap.Error(err))
				r.report(proto.ErrIgnoreBadData, err.Error())
				continue
			}
		}
		if err != nil {
			return err
		}
	}
	if err := r.writeSlots(); err != nil {
		return err
	}
	return r.publish()
}

// fill builds a store from the records of Fill, from scratch each time.
func (r *restore) fill(ctx context.Context) error {
	if err := errors.Join(os.RemoveAll(r.made.Path), os.MkdirAll(r.made.Path, 0o755)); err != nil {
		return err
	}
	to, err := r.openStore()
	if err != nil {
		return err
	}
	err = r.Fill(ctx, func(batch []byte) error { return apply(to, to.AppliedDecree()+1, batch) })
	if err == nil && to.AppliedDecree() == 0 {
		err = to.Apply(1)
	}
	if err == nil {
		_, err = to.Flush()
	}
	if err = errors.Join(err, to.Close()); err != nil {
		return err
	}
	return r.publish()
}

func (r *restore) oneReady() {
	r.base, r.baseSlots = nil, nil
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ready++
	r.have, r.want = 0, 0
}

// isDataError reports whether an error concerns the backup's data, as opposed to a transient one.
func isDataError(err error) bool {
	return absent(err) || errors.Is(err, engine.ErrCorruption) || errors.Is(err, engine.ErrNotStore) ||
		errors.Is(err, archive.ErrInterrupted) || errors.Is(err, archive.ErrLate) || errors.Is(err, archive.ErrInexact)
}

// take loads one partition of the backup into the store, followed by its archived mutations.
func (r *restore) take(ctx context.Context, store objstore.Store, q int32) error {
	if r.Source.Copy.ID != 0 {
		base := archive.EmptyBase()
		r.base = &base
	}
	if r.base == nil {
		p, err := r.fetch(ctx, store, q, r.files)
		if err == nil {
			err = r.takeFetched(ctx, q)
		}
		if err != nil {
			return err
		}
		base := archive.BaseOf(&p.Checkpoint)
		r.base = &base
	}
	if !r.Source.Until.IsZero() {
		return r.replay(ctx, store, q)
	}
	share, err := r.share(r.baseSlots, q, r.Source.had(r.Partitions))
	if !r.same() {
		r.shares = append(r.shares, share...)
	}
	return err
}

func (r *restore) takeFetched(ctx context.Context, q int32) error {
	if err := rocks.VerifyCheckpoint(ctx, r.files, r.Store.Shared); err != nil {
		return err
	}
	found, err := rocks.OpenReadOnly(r.files, r.Store, readFiles)
	if err != nil {
		return err
	}
	if r.baseSlots, err = readSlots(found); err != nil {
		found.Close()
		return err
	}
	if found.DataVersion() == engine.DataV1 && r.same() {
		found.Close()
		return os.Rename(r.files, r.made.Store())
	}
	err = r.copyRecords(ctx, found, q)
	found.Close()
	return errors.Join(err, os.RemoveAll(r.files))
}

// publish renames the finished replica into place.
func (r *restore) publish() error {
	if old, err := r.Dir.ReadRecord(); err == nil && old.Ballot > 0 {
		return fmt.Errorf("%s holds a replica of ballot %d", r.Dir.Path, old.Ballot)
	}
	o := r.Store
	o.MustExist = false // there is no store if all sources were skipped as damaged
	s, err := rocks.Open(r.made.Store(), o)
	if err != nil {
		return err
	}
	// The ballot in the checksum would outrank those of the new table.
	if err := errors.Join(s.ClearChecksum(), s.Close()); err != nil {
		return err
	}
	if err := r.made.WriteRecord(r.Record); err != nil {
		return err
	}
	if err := errors.Join(disk.OS().SyncDir(r.made.Store()), disk.OS().SyncDir(r.made.Path)); err != nil {
		return err
	}
	if err := os.RemoveAll(r.Dir.Path); err != nil {
		return err
	}
	if err := os.Rename(r.made.Path, r.Dir.Path); err != nil {
		return err
	}
	return errors.Join(disk.OS().SyncDir(filepath.Dir(r.Dir.Path)), os.RemoveAll(filepath.Dir(r.made.Path)))
}
