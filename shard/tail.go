package shard

import (
	"errors"
	"fmt"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/consensus/mutlog"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/apply"
	"pegasus/shard/internal/request/receiptstore"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/recovery"
)

// Closing a replica, because its table was dropped or it left its group, must lose nothing that it
// has acknowledged. What is decided is flushed into the store. The tail, prepared and not known to
// be decided, may have been acknowledged to a primary that answered its client; and the primary's
// copy may be gone when the table is recalled. So the tail is written beside the store before the
// log forgets the replica, and is back in the log before the replica takes part in anything again.

// shutStore closes a store that nobody uses any more and keeps the tail, which the log has durably.
func (tr *taskRunner) shutStore(receipts *receiptstore.Snapshot) {
	p := tr.p
	store, dir, decided, prepared, rest := p.committed.Take(), p.dir, p.replica.Committed(), p.replica.Prepared(), tr.late
	tr.late = apply.Rest{}
	var tail *mutlog.Reader
	var unread error
	if prepared > decided {
		if tail, unread = p.shard.log.Read(p.gpid, decided+1, prepared); unread != nil {
			unread = fmt.Errorf("decrees %d to %d, not decided, cannot be read from the log: %w", decided+1, prepared, unread)
		}
	}
	dropped := p.app.Status == proto.AppDropped && p.life.Next() == driver.Stay
	// A recall waits for the last primary, and a failed replica does not open before the next start.
	recallable := dropped || p.life.Next() == driver.Reopen
	// The files of an expired table must not wait for space, because they are what frees it.
	expired := p.life.Next() == driver.ThrowAway && tr.useless.Expendable && tr.useless.AboveBytes == 0
	job := func() message {
		receipts.Save(dir.Files(), dir.Store(), p.gpid, p.shard.logger)
		err := errors.Join(unread, rest.Apply(store), recovery.Save(store, dir, decided, tail))
		again := recallable && datadir.NoSpace(err)
		if !again {
			err = errors.Join(err, store.Close())
		}
		if expired && datadir.NoSpace(err) {
			err = nil
		}
		if dropped && err == nil {
			if err := dir.MarkDropped(); err != nil {
				p.shard.logger.Warn("cannot note that the table of a replica was dropped", zap.Stringer("gpid", p.gpid), zap.Error(err))
			}
		}
		return onLoop(func() {
			if tail != nil {
				_ = tail.Close() // it was only read; closing frees segments, which only the loop may do
			}
			if !again {
				tr.did(err)
				return
			}
			p.committed.Put(store)
			tr.late = rest
			p.life.SuspendClose()
			p.shard.retryLater("closing the store", p, err, tr.tryAgain)
		})
	}
	if rest.Empty() {
		p.shard.background(job)
	} else { // a store that lags behind may take minutes
		p.shard.node.watching.Go(func() { p.shard.deliverLater(job()) })
	}
}

// takeBack appends the tail of a replica that is being opened to the log. While that has no room it
// comes back with the tick.
func (tr *taskRunner) takeBack(tail []consensus.Mutation) {
	p := tr.p
	for i := range tail {
		rec := recovery.LogRecord(p.gpid, &tail[i])
		if err := p.shard.log.Append(&rec); errors.Is(err, mutlog.ErrBusy) || errors.Is(err, mutlog.ErrFull) {
			p.shard.retries = append(p.shard.retries, func() { tr.takeBack(tail[i:]) })
			return
		} else if err != nil {
			tr.did(err)
			return
		}
	}
	if len(tail) > 0 {
		p.shard.logger.Info("restored the undecided mutations of a replica that was closed", zap.Stringer("gpid", p.gpid), zap.Int("mutations", len(tail)))
	}
	tr.did(nil)
}

// dropKept removes what was kept beside the store.
func (tr *taskRunner) dropKept() {
	dir := tr.p.dir
	tr.p.shard.background(func() message {
		err := recovery.RemoveSalvage(dir)
		return onLoop(func() { tr.did(err) })
	})
}
