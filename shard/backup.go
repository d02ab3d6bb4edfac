package shard

import (
	"cmp"
	"context"
	"iter"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/archive"
	"pegasus/shard/internal/copies/backup"
	"pegasus/shard/internal/copies/duplicate"
	"pegasus/shard/internal/network/metalink"
)

// Package shard/internal/copies/backup makes backups on its own goroutines. Shards supply the
// checkpoints; orders and answers pass through the link to the meta servers.

func (n *Node) newBackups() *backup.Server {
	return backup.New(backup.Options{
		Provider: n.opts.Backup.Providers.Get, Disabled: n.opts.Backup.Disabled, FilesAtATime: n.opts.Backup.FilesAtATime,
		Host: n.advertised.Host, Port: n.advertised.Port, Dirs: n.disks, Cluster: n.cluster.UUID,
		OnLoop: func(g proto.GPID, fn func(*backup.Checkpoints)) {
			sh := n.owner(g)
			sh.call(func() { fn(&sh.checkpoints) })
		},
		TellBackup:  func(s proto.BackupState) { n.tell(func(l *metalink.Link) { l.Tell(proto.PeerBackupState, &s) }) },
		TellRestore: n.tellRestore,
		Logger:      n.logger.Named("backup"),
	})
}

func (n *Node) tellRestore(s proto.RestoreState) {
	n.tell(func(l *metalink.Link) { l.Tell(proto.PeerRestoreState, &s) })
}

// BackUp carries out an order of the metas.
func (s *metaServer) BackUp(o *proto.BackupOrder) proto.BackupState { return s.node.backups.Order(o) }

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
		Version: sh.node.cluster.Version,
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

// Dropped notifies the archivers that tables were dropped.
func (s *metaServer) Dropped(tables []int32) {
	for _, sh := range s.node.shards {
		sh.call(func() { sh.archiver.Dropped(tables) })
	}
}

// archiveLag returns how far a primary's archive is behind, if its table is archived.
func (p *partition) archiveLag() time.Duration {
	if p.settings.Archive == "" {
		return 0
	}
	return p.archived.Lag(time.UnixMicro(p.shard.loop.WallMicros()))
}

// archiveHost implements archive.Host.
type archiveHost struct{ featureHost }

func (h archiveHost) Log() archive.Log { return h.sh.log }
func (h archiveHost) PinBytes() int64  { return h.sh.pinBytes() }

func (h archiveHost) OnAdjustment(fn func()) {
	h.sh.node.clock.Watch(func(clustertime.Time) { go h.sh.call(fn) }) // it may be called on this loop
}

func (h archiveHost) Replicas() iter.Seq[archive.Replica] {
	return func(yield func(archive.Replica) bool) {
		for _, p := range h.sh.partitions {
			if !yield(featureReplica{p}) {
				return
			}
		}
	}
}

func (h archiveHost) Replica(g proto.GPID) archive.Replica {
	if p := h.sh.partitions[g]; p != nil {
		return featureReplica{p}
	}
	return nil
}

func (h archiveHost) Upload(job func(context.Context), done func()) {
	h.sh.lane(h.sh.node.archiving, func() message {
		job(h.sh.node.life)
		return onLoop(done)
	})
}

func (h archiveHost) Report(states []proto.ArchiveState) {
	h.sh.node.tell(func(l *metalink.Link) {
		l.Tell(proto.PeerBackupState, &proto.BackupState{Step: proto.BackupDone, Archives: states})
	})
}

// These methods complete archive.Replica.

func (r featureReplica) Archive() *archive.Position { return &r.archived }
func (r featureReplica) ArchiveProvider() string    { return r.settings.Archive }
func (r featureReplica) Closing() bool              { return r.life.State() == driver.Closing }
func (r featureReplica) Reopening() bool            { return r.life.Next() == driver.Reopen }
func (r featureReplica) CompleteUntil() int64       { return r.writes.CompleteUntil() }
func (r featureReplica) Duplicated() bool           { return r.shared.sends() }
func (r featureReplica) Promise(until int64)        { r.writes.Promise(until) }
func (r featureReplica) Retract()                   { r.writes.Retract() }

func (r featureReplica) Member() bool {
	return r.role == consensus.Primary || r.role == consensus.Secondary
}

func (r featureReplica) ArchivePart() archive.Part {
	slack := clustertime.MaxSkew
	if r.env.Tombstones {
		slack += maxAhead
	}
	var replacedAt int64
	if r.settings.Block.Reads { // a recall ends the block
		replacedAt = proto.SuccessorOf(r.app.Envs).At
	}
	return archive.Part{
		Position: &r.archived, GPID: r.gpid, Provider: r.settings.Archive, Inherited: r.committed.Inherited(), SplitAt: r.splitAt,
		Cluster: r.shard.node.cluster.UUID(), Table: cmp.Or(r.assigned.recorded.Table, r.shard.tables[r.gpid.App].Table),
		Slack: slack, Partitions: r.partitions(), Initial: r.app.InitPartitionCount, ReplacedAt: replacedAt,
		Continuous: r.shard.node.cluster.Version() >= clusterversion.ContinuousArchives,
	}
}

func (r featureReplica) Unsettled() bool {
	return r.split.under() && r.split.HasMark() || r.settings.Block.Reads && !r.settings.RawCopy
}

func (r featureReplica) AnnounceArchived(d proto.Decree) {
	for _, node := range r.assigned.Wanted().Secondaries {
		r.shard.peers.Send(node, &proto.ReplMessage{Type: proto.ReplArchived, GPID: r.gpid, Ballot: r.replica.Ballot(), Decree: d})
	}
}
