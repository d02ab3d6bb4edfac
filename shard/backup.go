package shard

import (
	"context"
	"math/rand/v2"
	"path/filepath"
	"strconv"

	"pegasus/netcore/proto"
	"pegasus/shard/internal/backup"
	"pegasus/shard/internal/metalink"
)

// Package shard/internal/backup makes backups on its own goroutines. Shards supply the checkpoints;
// orders and answers pass through the link to the meta servers.

func (n *Node) newBackups() *backup.Server {
	return backup.New(backup.Options{
		Provider: n.opts.Backup.Providers.Get, Disabled: n.opts.Backup.Disabled, FilesAtATime: n.opts.Backup.FilesAtATime,
		Host: n.advertised.Host, Port: n.advertised.Port, Dirs: n.disks, Cluster: n.cluster.UUID, Checkpoint: n.backupCheckpoint,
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

// backupCheckpoint makes a checkpoint of a primary and waits for it.
func (n *Node) backupCheckpoint(ctx context.Context, g proto.GPID) (backup.Local, error) {
	return backup.AwaitCheckpoint(ctx, g, func(r *backup.CheckpointRequest) { n.owner(g).deliverLater(checkpointRequest{r}) })
}

// checkpointRequest asks the owner of a partition for a checkpoint.
type checkpointRequest struct{ *backup.CheckpointRequest }

func (m checkpointRequest) drop() { m.Refuse() }

func (m checkpointRequest) deliver(sh *Shard) {
	p := sh.partitions[m.GPID]
	if p == nil || !p.mayWrite() {
		m.Refuse()
		return
	}
	store := p.settled()
	if store == nil {
		m.Refuse()
		return
	}
	sh.archiver.Mark(featureReplica{p})
	dir := filepath.Join(p.dir.Checkpoints(), "backup-"+strconv.FormatUint(rand.Uint64(), 10))
	store = p.integrity.verified(store)
	p.RunAsync(sh.node.integrity.verifying, func() func() {
		decree, left := m.Make(store, dir, sh.node.clock)
		return func() {
			p.noteFlushed(decree)
			(&filesRemoved{left}).deliver(sh)
		}
	})
}
