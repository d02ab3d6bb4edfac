package shard

import (
	"errors"

	"go.uber.org/zap"

	"pegasus/consensus/driver"
	"pegasus/consensus/mutlog"
	"pegasus/engine/rocks"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/tableenv"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/recovery"
)

// recover restores what is on the disks and gives it to the shards. The loops do not run yet.
func (n *Node) recover(formerLogs []string) error {
	o := recovery.Options{
		Dirs: n.disks, FormerLogs: formerLogs, Log: n.opts.Log, Logger: n.logger,
		Store: func(g proto.GPID, r *datadir.Record) rocks.Options {
			o := n.recordedStoreOptions(g, r)
			if r.Duplicating {
				o.Table.PartitionVersion = -1 // until the loop knows more, see storeTable
			}
			return o
		},
	}
	o.KeepLog = func(r *datadir.Record) bool { return r.Duplicating || tableenv.Parse(r.Envs).Archive != "" }
	// An earlier release would leave a mark behind that no longer fits its log.
	o.MayMark = func() bool { return n.cluster.StoredVersion() >= clusterversion.EndMarks }
	for i := range n.shards {
		o.LogDirs = append(o.LogDirs, n.logDir(i))
	}
	found, err := recovery.Start(o)
	if err != nil {
		return err
	}
	found.Files.WarnOfSessions(n.opts.Limits.MaxSessions*n.opts.Shards, maxSessionsKey, n.logger)
	for i, sh := range n.shards {
		sh.log.Log = found.Logs[i]
	}
	for g, r := range found.Replicas {
		n.owner(g).install(g, r)
	}
	n.scattered = found.Scattered
	for g, standIn := range found.Lost {
		n.owner(g).lost.add(g, standIn)
	}
	return nil
}

// install makes the partition of a restored replica. The loops do not run yet.
func (sh *Shard) install(g proto.GPID, r *recovery.Replica) {
	p := newPartition(sh, g, r.Dir)
	sh.partitions[g] = p
	p.assigned.Restore(r.Record.Ballot)
	if r.Record.AppID == g.App {
		app := r.Record.App()
		p.own = r.Record.Partitions()
		p.configureTable(&app)
		p.assigned.described, p.assigned.recorded = r.Record.Described, r.Record
	}
	if datadir.Transient(r.Err) && !r.Salvaged && r.Record.AppID == g.App {
		p.tasks.openLaterWithLog(r)
		return
	}
	if r.Err != nil {
		sh.logger.Error("cannot open replica", zap.Stringer("gpid", g), zap.String("dir", r.Dir.Path), zap.Error(r.Err))
		p.life.End(r.Err.Error())
		if r.Damage != nil {
			p.tasks.resort = &lastResort{p: p, damage: r.Damage}
		}
		if r.Store != nil {
			p.committed.Put(r.Store)
		}
		return
	}
	p.flushed = r.Flushed
	p.tasks.put(r.Store, r.State(), &r.Receipts)
	p.tasks.did(nil)
}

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
