// Package encrypt rewrites the files that a server wrote before encryption was switched on, in the
// background and one at a time. Stores are rewritten by compactions; log segments are released by
// flushing the stores. When none are left, it checks again periodically.
//
// It knows neither keys nor ciphers (engine/encryption), and reaches a store only by borrowing it.
package encrypt

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"pegasus/engine"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

const (
	// pauseBusy is the pause while files are left, such as those of a closed or busy replica, or
	// a log segment that is still being read. It doubles while nothing changes, up to pauseIdle.
	pauseBusy = 10 * time.Second
	// pauseKept applies while only kept files are left, as a dropped table may be recalled.
	pauseKept = time.Minute
	pauseIdle = 10 * time.Minute
)

// encrypter is implemented by stores that have files.
type encrypter interface {
	EncryptSome() (more bool, err error)
}

// Rewriter encrypts the data of one server.
type Rewriter struct {
	Dirs *datadir.Set
	Logs string // the directory that has the folder of the logs
	// Borrow keeps a replica's store open until release, which takes the decree up to which it was
	// flushed, or 0. The store is nil if it is not open, or the server stops. Borrow blocks.
	Borrow   func(g proto.GPID) (store engine.Upkeep, release func(flushed proto.Decree))
	Problems *problem.Registry
	Logger   *zap.Logger
}

// Run works until ctx ends.
func (r *Rewriter) Run(ctx context.Context, metrics *export.Exporter) {
	gauge := func(of string) export.Gauge {
		return metrics.Gauge("pegasus_data_plain_bytes", "Bytes of records on the disks of the server that are not encrypted, although encryption.at_rest is on.", "of", of)
	}
	stores, logs, others := gauge("stores"), gauge("logs"), gauge("others")
	var before datadir.Plain
	var wait time.Duration
	for first := true; ; first = false {
		left, err := r.Dirs.CountPlain(r.Logs)
		if err != nil {
			r.Logger.Warn("cannot determine how much data is not encrypted", zap.Error(err))
		}
		stores.Set(float64(left.Stores))
		logs.Set(float64(left.Logs))
		others.Set(float64(left.Others))
		busy := left.Stores+left.Logs > 0
		if busy {
			r.Problems.Raise(problem.DataUnencrypted.New("", fmt.Sprintf("%d bytes of stores and logs", left.Stores+left.Logs)))
		} else {
			r.Problems.Clear(problem.DataUnencrypted, "")
		}
		switch {
		case busy && (first || before.Sum() == 0):
			r.Logger.Info("encrypting the data that was written before", zap.Int64("bytes", left.Stores+left.Logs))
		case !busy && before.Stores+before.Logs > 0:
			r.Logger.Info("all stores and logs are encrypted", zap.Int64("plain_bytes_of_kept_files", left.Others))
		}
		wait, before = nextPause(before, left, wait), left
		if busy {
			r.encryptStores(ctx, left.Logs > 0)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
	}
}

// nextPause returns the pause after a round that began with left, given the previous round.
func nextPause(before, left datadir.Plain, last time.Duration) time.Duration {
	switch {
	case left.Sum() == 0:
		return pauseIdle
	case left.Stores+left.Logs == 0:
		return pauseKept
	case left == before:
		return min(2*last, pauseIdle)
	}
	return pauseBusy
}

// encryptStores rewrites the unencrypted files of the open stores. With flush it also flushes them,
// which releases the unencrypted log segments.
func (r *Rewriter) encryptStores(ctx context.Context, flush bool) {
	for _, d := range r.Dirs.All() {
		for _, g := range r.Dirs.In(d) {
			for more := true; more; {
				var err error
				if more, err = r.encryptSome(g, flush); err != nil && !errors.Is(err, engine.ErrClosed) {
					r.Logger.Warn("cannot encrypt a store; will retry", zap.Stringer("gpid", g), zap.Error(err))
				}
				if ctx.Err() != nil {
					return
				}
			}
		}
	}
}

// encryptSome borrows the store of a replica for one step.
func (r *Rewriter) encryptSome(g proto.GPID, flush bool) (more bool, err error) {
	store, release := r.Borrow(g)
	if store == nil {
		return false, nil
	}
	var flushed proto.Decree
	if s, ok := store.(encrypter); ok {
		more, err = s.EncryptSome()
	}
	if flush && !more && err == nil {
		flushed, err = store.Flush()
	}
	release(flushed)
	return more && err == nil, err
}
