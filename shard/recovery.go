package shard

import (
	"go.uber.org/zap"

	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/datadir"
	"pegasus/shard/internal/recovery"
	"pegasus/shard/internal/tableenv"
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
		if r.Store != nil {
			p.committed.Put(r.Store)
		}
		return
	}
	p.flushed = r.Flushed
	p.tasks.open(r.Store, r.State())
}
