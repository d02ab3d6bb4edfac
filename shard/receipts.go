package shard

import (
	"time"

	"go.uber.org/zap"

	"pegasus/engine/receipt"
	"pegasus/netcore/clusterversion"
	"pegasus/shard/internal/request/receiptstore"
)

// replicaReceipts connects the receipt table of a replica to the life of its store.
type replicaReceipts struct {
	receiptstore.Keeper
	p *partition
	// fileTicks counts down to the removal of the snapshot that the store was opened with.
	fileTicks int
	// The monotonic time and the newest known timestamp when the store was opened.
	openedAt, timestamp int64
}

// open rebuilds the table for a store that was opened or replaced.
func (r *replicaReceipts) open(s *receiptstore.Sources) {
	if s.Unreadable != nil {
		r.p.shard.logger.Warn("cannot read the saved receipts; repeats of earlier writes will have an unknown outcome",
			zap.Stringer("gpid", r.p.gpid), zap.Error(s.Unreadable))
	}
	r.Open(s)
	r.openedAt, r.timestamp = r.p.shard.node.leases.now(), r.p.replica.Timestamp()
	r.fileTicks = 0
	if s.Snapshot != nil {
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
func (r *replicaReceipts) lead() {
	replica, now := r.p.replica, r.p.shard.node.clock.Read().Micros
	r.date()
	r.Lead(replica.Committed(), replica.Prepared(), max(replica.Timestamp(), now))
}

// date gives the keeper the opening time of the store, by the present cluster time.
func (r *replicaReceipts) date() {
	n := r.p.shard.node
	passed := time.Duration(n.leases.now() - r.openedAt)
	r.Date(max(r.timestamp, n.clock.Read().Micros-passed.Microseconds()))
}

// snapshot passes the table to then, for a copy of the store or for its next opening; a large table
// takes several turns. It passes nil if the cluster version is too low, or if the horizon would
// come from an unconfirmed clock.
func (r *replicaReceipts) snapshot(then func(*receiptstore.Snapshot)) {
	r.snapshotWith(r.p.shard.call, then)
}

// lastSnapshot is snapshot for a loop that has ended.
func (r *replicaReceipts) lastSnapshot() (s *receiptstore.Snapshot) {
	r.snapshotWith(func(step func()) { step() }, func(taken *receiptstore.Snapshot) { s = taken })
	return s
}

func (r *replicaReceipts) snapshotWith(later func(func()), then func(*receiptstore.Snapshot)) {
	n := r.p.shard.node
	if n.cluster.Version() < clusterversion.Receipts || r.Undated() && !n.clock.Read().Confirmed {
		then(nil)
		return
	}
	r.date()
	r.Snapshot(later, then)
}

// discard frees the table of a replica that has left its shard; a large table takes several turns.
func (r *replicaReceipts) discard() {
	if r.Table.Discard() {
		r.Table.Reset()
	} else {
		r.p.shard.call(r.discard)
	}
}
