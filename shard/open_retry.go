package shard

import (
	"errors"

	"go.uber.org/zap"

	"pegasus/consensus/driver"
	"pegasus/consensus/mutlog"
	"pegasus/shard/internal/datadir"
	"pegasus/shard/internal/recovery"
)

// A store that finds no disk space at the start, not even from the reserve (datadir.ReserveFile),
// cannot be opened but is not corrupt: it is neither set aside nor copied again. Opening is retried
// with each tick, and replays the replica's records from the shard log. Until then the node reports
// a full disk, and the replica does not respond.

// openLaterWithLog schedules retries for a replica that could not be opened at the start.
func (tr *taskRunner) openLaterWithLog(r *recovery.Replica) {
	p := tr.p
	p.life.Turn(driver.Recover)
	p.life.Suspend()
	var left error
	if r.Store != nil { // it opened, but had no space to replay the log
		left, r.Store = r.Store.Close(), nil
	}
	p.shard.retryLater("opening the store", p, errors.Join(r.Err, left), tr.tryAgain)
}

// openWithLog opens the store and brings it up to the end of the log, in the background.
func (tr *taskRunner) openWithLog() {
	p := tr.p
	sh := p.shard
	if d := sh.node.disks.ByTag(p.dir.Tag); d != nil && !d.CanOpenStore() && p.life.Suspend() {
		sh.retries = append(sh.retries, tr.tryAgain)
		return
	}
	tail, spoiled, err := sh.log.Tail(p.gpid)
	if errors.Is(err, mutlog.ErrNotInLog) {
		err = nil
	}
	if spoiled {
		err = errors.New("shard log lost records of it")
	}
	if err != nil {
		tr.did(err)
		return
	}
	g, dir, options := p.gpid, p.dir, sh.node.storeOptions(p)
	sh.background(func() message {
		dir.MakeRoom()
		found, err := recovery.ReopenWithLog(g, dir, options, tail)
		return &openedWithLog{replicaOpened: newOpened(p, found, err), tail: tail}
	})
}

type openedWithLog struct {
	*replicaOpened
	tail *mutlog.Reader
}

func (m *openedWithLog) deliver(sh *Shard) {
	if m.tail != nil {
		_ = m.tail.Close() // it was only read
	}
	if p := m.partition; datadir.Transient(m.err) && p.life.Suspend() {
		sh.retryLater("opening the store", p, m.err, p.tasks.tryAgain)
		return
	}
	m.partition.life.Turn(driver.Load)
	m.replicaOpened.deliver(sh)
	if m.err == nil {
		sh.logger.Info("replica opened late", zap.Stringer("gpid", m.partition.gpid))
	}
}
