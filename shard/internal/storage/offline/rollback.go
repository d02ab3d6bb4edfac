package offline

import (
	"cmp"
	"errors"
	"math"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/recovery"
)

// SaveUndecided stores and reports the mutations of consensus.Effects.SaveUndecided. It blocks.
func (s *Server) SaveUndecided(g proto.GPID, dir datadir.Replica, tail []consensus.Mutation) error {
	path, err := recovery.SaveUndecided(dir, g, tail)
	if err != nil {
		s.Logger.Error("cannot save undecided writes; the replica stays as it is", zap.Stringer("gpid", g), zap.Error(err))
		s.Health.Suspect(dir.Tag)
		return err
	}
	s.Logger.Warn("saved undecided writes that the partition lacks", zap.Stringer("gpid", g), zap.String("dir", path))
	s.Problems.Raise(problem.UndecidedWrites.OfPartition(g, path))
	return nil
}

const revived = "it may hold writes that its partition lacks since another replica was made its primary"

// QuarantineReason returns why a replica that meta wants discarded must be kept, or "". r is nil if
// the replica is not open.
func QuarantineReason(d *proto.Discard, r *consensus.Replica) string {
	if d.Quarantine || r != nil && r.Ballot() < d.QuarantineBelow {
		return revived
	}
	return driver.MustQuarantine(r, proto.ParseResumptions([]byte(d.Resumed)))
}

// closedQuarantineReason is QuarantineReason for a replica that is closed. Only one that left its
// group before a resumption has to be opened, to see how far it got. If the result is "", its
// undecided mutations have been saved. It blocks.
func (s *Server) closedQuarantineReason(d *proto.Discard, dir datadir.Replica, record *datadir.Record) (string, error) {
	if record.Ballot < d.QuarantineBelow {
		return revived, nil
	}
	followed, resumed := cmp.Or(record.Lineage.Followed, record.Ballot), proto.ParseResumptions([]byte(d.Resumed))
	if _, left := resumed.Fork(followed, math.MaxInt64); !left || d.Quarantine {
		return QuarantineReason(d, nil), nil
	}
	options := s.StoreOptions(d.GPID, record)
	options.Table.PartitionVersion = -1 // no compaction drops records of another partition
	found, err := recovery.Reopen(d.GPID, dir, options)
	switch {
	case datadir.Transient(err):
		return "", err
	case err != nil:
		return "it may hold writes that its partition has lost, and cannot be opened: " + err.Error(), nil
	}
	replica := consensus.NewReplica(d.GPID, s.Node, consensus.Limits{}, found.State())
	reason := QuarantineReason(d, replica)
	if tail := driver.MustSave(replica, resumed); reason == "" && len(tail) > 0 {
		err = s.SaveUndecided(d.GPID, dir, tail)
	}
	return reason, errors.Join(err, found.Store.Close())
}
