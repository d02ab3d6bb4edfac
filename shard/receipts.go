package shard

import (
	"go.uber.org/zap"

	"pegasus/engine/receipt"
	"pegasus/netcore/clusterversion"
	"pegasus/shard/internal/receiptstore"
)

// replicaReceipts connects the receipt table of a replica to the life of its store.
type replicaReceipts struct {
	receiptstore.Keeper
	p *partition
	// fileTicks counts down to the removal of the snapshot that the store was opened with.
	fileTicks int
}

// open rebuilds the table for a store that was opened or replaced.
func (r *replicaReceipts) open(s *receiptstore.Sources) {
	if s.Unreadable != nil {
		r.p.shard.logger.Warn("cannot read the saved receipts; repeats of earlier writes will have an unknown outcome",
			zap.Stringer("gpid", r.p.gpid), zap.Error(s.Unreadable))
	}
	r.Open(s, r.now())
	if r.fileTicks = 0; s.Snapshot != nil {
		r.fileTicks = int(receipt.DefaultMaxAge / tickInterval)
	}
}

// tick removes the snapshot once its receipts are too old to matter, because it holds replies.
func (r *replicaReceipts) tick() {
	p := r.p
	if r.fileTicks == 0 || !p.available() {
		return
	}
	if r.fileTicks--; r.fileTicks == 0 {
		dir := p.dir
		p.RunAsync(p.shard.node.background, func() func() {
			receiptstore.Remove(dir.Files(), dir.Store())
			return func() {}
		})
	}
}

// lead is called when the replica has become the primary.
func (r *replicaReceipts) lead() { r.Lead(r.p.replica.Committed(), r.p.replica.Prepared(), r.now()) }

// now returns a cluster time that no mutation of the replica is later than.
func (r *replicaReceipts) now() int64 {
	return max(r.p.replica.Timestamp(), r.p.shard.node.clock.Read().Micros)
}

// snapshot returns the table for a copy of the store, or nil if the cluster version is too low.
func (r *replicaReceipts) snapshot() *receiptstore.Snapshot {
	if r.p.shard.node.cluster.Version() < clusterversion.LinkProbes {
		return nil
	}
	return r.Snapshot()
}

// snapshotUnlessEmpty is snapshot for a store that closes. Thousands may close at once, and an
// empty table is worth no file.
func (r *replicaReceipts) snapshotUnlessEmpty() *receiptstore.Snapshot {
	if r.Table.Len() == 0 {
		return nil
	}
	return r.snapshot()
}
