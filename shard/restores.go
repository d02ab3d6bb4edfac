package shard

import (
	"context"

	"go.uber.org/zap"

	"pegasus/consensus/driver"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/backup"
	"pegasus/shard/internal/duplicate"
)

// The first primary of a restored partition downloads its data from a backup before its store
// opens; the other members learn from it. Until then the replica counts as opening. The table's
// restore.* envs name the backup; see backup.SourceOf.

// fill creates the replica that is to become the first primary of its partition, empty or from a
// backup.
func (sh *Shard) fill(g proto.GPID, app *proto.AppInfo, partitions int32) *partition {
	source, err := backup.SourceOf(app.Envs)
	if err != nil {
		sh.node.tellRestore(proto.RestoreState{GPID: g, Err: proto.ErrInvalidParameters, Reason: err.Error()})
		return nil
	}
	master := duplicate.MasterOf(app)
	if source == nil && master == nil {
		return sh.create(g, app, partitions)
	}
	at, ok := sh.node.backups.Place(g)
	if !ok {
		return nil
	}
	p := newPartition(sh, g, at)
	p.configureTable(app)
	sh.partitions[g] = p
	r := backup.Restore{
		GPID: g, Partitions: app.PartitionCount, Source: source, Dir: at, Record: p.assigned.record(0), Store: sh.node.storeOptions(p),
	}
	if source == nil {
		remotes, partitions := &sh.node.remotes, app.PartitionCount
		r.From = "table " + master.Table + " of another cluster"
		r.Fill = func(ctx context.Context, write func([]byte) error) error {
			return remotes.Pull(ctx, master, g, partitions, write)
		}
	}
	p.tasks.endRestore = sh.node.backups.Restore(r, func(err error) { sh.deliverLater(&restored{partition: p, err: err}) })
	return p
}

// abandonRestore cancels the replica's download; a message reports when it has ended.
func (tr *taskRunner) abandonRestore() {
	if tr.endRestore != nil {
		tr.endRestore()
	}
}

// superseded gives up a replica that is being restored, if another one has become the primary.
func (tr *taskRunner) superseded(primary proto.NodeID) {
	p := tr.p
	if tr.endRestore != nil && primary != p.shard.node.id && !primary.IsZero() {
		p.shard.logger.Info("another server has restored the partition", zap.Stringer("gpid", p.gpid))
		p.close()
	}
}

// restored reports that a replica's download is complete, or has ended and left nothing.
type restored struct {
	partition *partition
	err       error
}

func (m *restored) deliver(sh *Shard) {
	p := m.partition
	p.tasks.endRestore = nil
	if m.err == nil && p.life.State() == driver.Opening {
		p.tasks.created = true
		p.tasks.openDir()
		return
	}
	if m.err != nil {
		sh.node.disks.Removed(p.gpid)
	}
	if !p.life.Suspend() { // it does when the server stops
		p.life.Ended(&p.tasks, "nothing was opened")
	}
}
