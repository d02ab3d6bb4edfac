package shard

import (
	"time"

	"go.uber.org/zap"
)

// Of the checkpoints that an operator asks for as many are kept, and for as long, as the table says
// (rocksdb.checkpoint.reserve_*) or, as in Apache Pegasus, two and half an hour.
const (
	defaultCheckpointMin  = 2
	defaultCheckpointTime = 30 * time.Minute
)

// KeepCheckpoint makes a checkpoint in the learn lane; false: one is being made, or there is no
// store.
func (r adminReplica) KeepCheckpoint() bool {
	p := r.partition
	store, dir := p.settled(), p.dir
	if p.checkpointing || store == nil {
		return false
	}
	p.checkpointing = true
	least, reserve := p.settings.CheckpointMin, p.settings.CheckpointTime
	if least == 0 {
		least = defaultCheckpointMin
	}
	if reserve < 0 {
		reserve = defaultCheckpointTime
	}
	p.RunAsync(p.shard.node.learning, func() func() {
		decree, err := dir.KeepCheckpoint(store)
		if err == nil {
			err = dir.DropCheckpoints(least, reserve, p.shard.node.clock.Read())
		}
		return func() {
			p.checkpointing = false
			if err != nil {
				p.shard.logger.Error("checkpoint failed", zap.Stringer("gpid", p.gpid), zap.Error(err))
				return
			}
			p.shard.logger.Info("checkpoint made", zap.Stringer("gpid", p.gpid), zap.Int64("decree", int64(decree)))
			p.noteFlushed(decree)
		}
	})
	return true
}
