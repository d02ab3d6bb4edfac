package shard

import (
	"cmp"
	"context"
	"iter"
	"time"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/archive"
	"pegasus/shard/internal/metalink"
)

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
	return archive.Part{
		Position: &r.archived, GPID: r.gpid, Provider: r.settings.Archive, Inherited: r.committed.Inherited(), SplitAt: r.splitAt,
		Cluster: r.shard.node.cluster.UUID(), Table: cmp.Or(r.assigned.recorded.Table, r.shard.tables[r.gpid.App].Table),
		Slack: slack,
	}
}

func (r featureReplica) AnnounceArchived(d proto.Decree) {
	for _, node := range r.assigned.Wanted().Secondaries {
		r.shard.peers.Send(node, &proto.ReplMessage{Type: proto.ReplArchived, GPID: r.gpid, Ballot: r.replica.Ballot(), Decree: d})
	}
}
