package shard

import (
	"context"

	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/backup"
	"pegasus/shard/internal/network/metalink"
)

// This file connects backup.Checkpoints to a shard.

// Barrier passes each loop its partitions of the order.
func (s *metaServer) Barrier(o *proto.BarrierOrder) {
	parts := map[*Shard][]int32{}
	for _, part := range o.Parts {
		sh := s.node.owner(proto.GPID{App: o.Barrier.App, Part: part})
		parts[sh] = append(parts[sh], part)
	}
	for sh, own := range parts {
		sh.call(func() { sh.checkpoints.Barrier(proto.BarrierOrder{Barrier: o.Barrier, Parts: own}) })
	}
}

// checkpointHost implements backup.Host.
type checkpointHost struct{ featureHost }

func (h checkpointHost) PinBytes() int64 { return h.sh.pinBytes() }
func (h checkpointHost) Log() backup.Log { return h.sh.log }

func (h checkpointHost) Replica(g proto.GPID) backup.Replica {
	if p := h.sh.partitions[g]; p != nil {
		return featureReplica{p}
	}
	return nil
}

func (h checkpointHost) TellBarrier(s proto.BarrierState) {
	h.sh.node.tell(func(l *metalink.Link) { l.Tell(proto.PeerBarrierState, &s) })
}

// These methods complete backup.Replica.

func (r featureReplica) StoreOptions() rocks.Options { return r.shard.node.storeOptions(r.partition) }
func (r featureReplica) Flushed(d proto.Decree)      { r.noteFlushed(d) }
func (r featureReplica) PauseWrites(pause bool)      { r.writes.Pause(pause) }
func (r featureReplica) WritesPaused() bool          { return r.writes.Paused() }
func (r featureReplica) WritesWaiting() bool         { return r.writes.Queue.Len() > 0 }

func (r featureReplica) BeginBackup() (engine.Store, string, error) {
	store := r.settled()
	if store == nil {
		return nil, "", backup.ErrNotPrimary
	}
	r.shard.archiver.Mark(r)
	var damage error
	if tracked := r.integrity.tracked; tracked != nil {
		damage = tracked.Damage()
	}
	return store, r.dir.Checkpoints(), damage
}

func (r featureReplica) RunCheckpointJob(job func() (done func())) {
	r.RunAsync(r.shard.node.checkpointing, job)
}

func (r featureReplica) VerifyCheckpoint(ctx context.Context, dir string, done func(error)) {
	n, tracked := r.shard.node, r.integrity.tracked
	r.RunAsync(n.integrity.verifying, func() func() {
		done(tracked.VerifyCheckpoint(ctx, dir, n.shared))
		return func() {}
	})
}
