package shard

import (
	"cmp"
	"errors"
	"math"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/datadir"
	"pegasus/shard/internal/recovery"
	"pegasus/shard/internal/tableenv"
)

// rollbackEffects carries out the effects of a step that concern rollback detection.
func (p *partition) rollbackEffects(e *consensus.Effects) {
	if e.SaveLineage {
		p.assigned.Amend()
		p.note(workPersist)
	}
	if tail := e.SaveUndecided; len(tail) > 0 {
		n, g, dir := p.shard.node, p.gpid, p.dir
		p.RunAsync(n.background, func() func() {
			err := n.saveUndecided(g, dir, tail)
			return func() {
				if p.life.Open() {
					p.step(&consensus.Event{Kind: consensus.EventUndecidedSaved, Failed: err != nil})
				}
			}
		})
	}
	if e.RolledBack {
		p.shard.logger.Warn("replica was rolled back: it lacks writes that it had acknowledged, and will learn them again",
			zap.Stringer("gpid", p.gpid), zap.Int64("decree", int64(p.replica.Prepared())))
		p.shard.node.problems.Raise(problem.ServerRolledBack.New("", "replica "+p.gpid.String()+" lacked writes that it had acknowledged"))
	}
	if e.BallotReused {
		p.shard.logger.Warn("the meta servers have granted a ballot twice: their state is older than the partition",
			zap.Stringer("gpid", p.gpid), zap.Int64("ballot", int64(p.replica.Ballot())))
	}
	if e.Quarantine != "" && p.life.Quarantine(e.Quarantine) {
		p.Failed()
	}
}

// saveUndecided stores and reports the mutations of consensus.Effects.SaveUndecided. It blocks.
func (n *Node) saveUndecided(g proto.GPID, dir datadir.Replica, tail []consensus.Mutation) error {
	path, err := recovery.SaveUndecided(dir, g, tail)
	if err != nil {
		n.logger.Error("cannot save undecided writes; the replica stays as it is", zap.Stringer("gpid", g), zap.Error(err))
		n.space.Suspect(dir.Tag)
		return err
	}
	n.logger.Warn("saved undecided writes that the partition lacks", zap.Stringer("gpid", g), zap.String("dir", path))
	n.problems.Raise(problem.UndecidedWrites.OfPartition(g, path))
	return nil
}

const revived = "it may hold writes that its partition lacks since another replica was made its primary"

// quarantineReason returns why a replica that meta wants discarded must be kept, or "". r is nil if
// the replica is not open.
func quarantineReason(d *proto.Discard, r *consensus.Replica) string {
	if d.Quarantine || r != nil && r.Ballot() < d.QuarantineBelow {
		return revived
	}
	return driver.MustQuarantine(r, proto.ParseResumptions([]byte(d.Resumed)))
}

// closedQuarantineReason is quarantineReason for a replica that is closed. Only one that left its
// group before a resumption has to be opened, to see how far it got. If the result is "", its
// undecided mutations have been saved. It blocks.
func (n *Node) closedQuarantineReason(d *proto.Discard, dir datadir.Replica, record *datadir.Record) (string, error) {
	if record.Ballot < d.QuarantineBelow {
		return revived, nil
	}
	followed, resumed := cmp.Or(record.Lineage.Followed, record.Ballot), proto.ParseResumptions([]byte(d.Resumed))
	if _, left := resumed.Fork(followed, math.MaxInt64); !left || d.Quarantine {
		return quarantineReason(d, nil), nil
	}
	settings := tableenv.Parse(record.Envs)
	options := n.storeOptionsOf(d.GPID, record.Partitions(), &settings)
	options.Table.PartitionVersion = -1 // no compaction drops records of another partition
	found, err := recovery.Reopen(d.GPID, dir, options)
	switch {
	case datadir.Transient(err):
		return "", err
	case err != nil:
		return "it may hold writes that its partition has lost, and cannot be opened: " + err.Error(), nil
	}
	replica := consensus.NewReplica(d.GPID, n.id, consensus.Limits{}, found.State())
	reason := quarantineReason(d, replica)
	if tail := driver.MustSave(replica, resumed); reason == "" && len(tail) > 0 {
		err = n.saveUndecided(d.GPID, dir, tail)
	}
	return reason, errors.Join(err, found.Store.Close())
}
