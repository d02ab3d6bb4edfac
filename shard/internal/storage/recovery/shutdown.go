package recovery

import (
	"errors"
	"fmt"
	"sync"

	"go.uber.org/zap"

	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/receiptstore"
	"pegasus/shard/internal/storage/datadir"
)

// Stopping is a replica of a server that stops.
type Stopping struct {
	GPID  proto.GPID
	Dir   datadir.Replica
	Store engine.Store
	Flush bool // the replica is in service
	// Timestamp is the newest one if the record lacks it, otherwise 0. The next start may find that
	// the clocks were ahead.
	Timestamp int64
	Receipts  *receiptstore.Snapshot // may be nil
	// Flushed is set by Shutdown: the decree up to which the store needs no log, or 0.
	Flushed proto.Decree
}

// Shutdown flushes the stores, so that the next start has nothing to replay, and closes them.
func Shutdown(replicas []Stopping, logger *zap.Logger) error {
	var wg sync.WaitGroup
	errs := make([]error, len(replicas))
	slots := make(chan struct{}, Concurrency)
	for i, r := range replicas {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			if r.Flush {
				var err error
				if replicas[i].Flushed, err = r.Store.Flush(); err != nil {
					replicas[i].Flushed = 0
					logger.Warn("flush at shutdown failed; the next start replays the log", zap.Stringer("gpid", r.GPID), zap.Error(err))
				} else if err = r.recordTimestamp(); err != nil {
					logger.Warn("cannot record the newest timestamp at shutdown", zap.Stringer("gpid", r.GPID), zap.Error(err))
				}
			}
			r.Receipts.Save(r.Dir.Files(), r.Dir.Store(), r.GPID, logger)
			if err := r.Store.Close(); err != nil {
				errs[i] = fmt.Errorf("close %v: %w", r.GPID, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (r *Stopping) recordTimestamp() error {
	if r.Timestamp == 0 {
		return nil
	}
	record, err := r.Dir.ReadRecord() // the loop may have missed the end of its last write
	if err != nil {
		return err
	}
	record.Timestamp = max(record.Timestamp, r.Timestamp)
	return r.Dir.WriteRecord(record)
}
