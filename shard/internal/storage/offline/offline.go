// Package offline manages the replicas that are on a server's disks but not open. It lists them,
// keeps their promises, and sets them aside or removes them. Before a replica goes, the package
// saves the writes that a rollback may have left only there.
//
// It does not know open replicas, or why the meta leader wants one gone. Package datadir deletes
// the directories that were set aside.
package offline

import (
	"errors"
	"maps"
	"os"
	"slices"
	"unicode"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/engine/rocks"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
)

// Server holds the parts of a replica server that all its loops share.
type Server struct {
	Node     proto.NodeID
	Dirs     *datadir.Set
	Health   *datadir.Health
	Problems *problem.Registry
	// StoreOptions returns the options for opening a replica. It is called off the loops.
	StoreOptions func(proto.GPID, *datadir.Record) rocks.Options
	// Changed schedules a status report.
	Changed func()
	Logger  *zap.Logger
}

// Replicas manages the closed replicas of one event loop. Its methods run on that loop.
type Replicas struct {
	Server Server
	// Closed reports whether a partition belongs to the loop and is not open.
	Closed func(proto.GPID) bool
	// Background runs a job off the loop, and then the returned function on it.
	Background func(job func() (done func()))
	Logger     *zap.Logger

	leaving  map[proto.GPID]bool
	promises map[proto.GPID]consensus.Promises
}

// List returns the closed replicas on the disks, without those that are leaving.
func (r *Replicas) List() (list []proto.GPID) {
	for _, d := range r.Server.Dirs.All() {
		for _, g := range r.Server.Dirs.In(d) {
			if r.Closed(g) && !r.leaving[g] {
				list = append(list, g)
			}
		}
	}
	return list
}

// Leaving reports whether a replica's directory is being set aside or removed. It must not be
// opened meanwhile.
func (r *Replicas) Leaving(g proto.GPID) bool { return r.leaving[g] }

// All returns the replicas of List and those that are leaving.
func (r *Replicas) All() []proto.GPID { return slices.AppendSeq(r.List(), maps.Keys(r.leaving)) }

// remove runs job in the background while the replica counts as leaving, and then done.
func (r *Replicas) remove(g proto.GPID, job func() error, done func(error)) {
	if r.leaving == nil {
		r.leaving = map[proto.GPID]bool{}
	}
	r.leaving[g] = true
	r.Background(func() func() {
		err := job()
		return func() {
			delete(r.leaving, g)
			done(err)
		}
	})
}

// Discard sets aside a replica that the meta leader has no use for, unless its record has a newer
// ballot than the leader knew. It is quarantined if it may hold the only copy of some writes.
func (r *Replicas) Discard(dir datadir.Replica, d proto.Discard) {
	g, reason, kept := d.GPID, "", false
	if r.leaving[g] {
		return
	}
	r.remove(g, func() error {
		record, err := dir.ReadRecord()
		kept = record.Ballot > d.Ballot || d.AboveBytes > 0 && !r.Server.fillsDisk(dir, d.AboveBytes)
		if kept || err != nil {
			return err
		}
		if reason, err = r.Server.closedQuarantineReason(&d, dir, &record); err != nil {
			return err
		}
		if reason != "" {
			return dir.SetAside(datadir.AsQuarantined, reason)
		}
		if d.Expendable {
			return dir.SetAside(datadir.AsExpendable, "")
		}
		return dir.SetAside(datadir.AsGarbage, "")
	}, func(err error) {
		switch {
		case err != nil:
			r.Logger.Error("cannot discard replica", zap.Stringer("gpid", g), zap.Error(err))
		case kept && d.AboveBytes > 0: // the leader repeats this order while the disk is full
		case kept:
			r.Logger.Info("not discarding a replica of a newer ballot", zap.Stringer("gpid", g))
		default:
			r.Server.Dirs.Removed(g)
			if reason != "" {
				r.Logger.Error("replica quarantined", zap.Stringer("gpid", g), zap.String("reason", reason))
			} else {
				r.Logger.Info("replica discarded", zap.Stringer("gpid", g))
			}
			r.Server.Changed()
		}
	})
}

// fillsDisk reports whether a replica is on a full disk, with a store above a size. It blocks.
func (s *Server) fillsDisk(dir datadir.Replica, above int64) bool {
	if d := s.Dirs.ByTag(dir.Tag); d == nil || d.Status() != datadir.Full {
		return false
	}
	files, _ := os.ReadDir(dir.Store()) // an error keeps the replica
	for _, f := range files {
		// LOG, MANIFEST and OPTIONS hold no records, and the members' sizes leave them out.
		if info, err := f.Info(); err == nil && !unicode.IsUpper(rune(f.Name()[0])) {
			above -= info.Size()
		}
	}
	return above < 0
}

// Quarantine sets a replica aside until an operator removes it.
func (r *Replicas) Quarantine(g proto.GPID, dir datadir.Replica, reason string) {
	r.remove(g, func() error { return dir.SetAside(datadir.AsQuarantined, reason) }, func(err error) {
		if err != nil {
			r.Logger.Error("cannot quarantine replica", zap.Stringer("gpid", g), zap.Error(err))
			return
		}
		r.Logger.Error("replica quarantined", zap.Stringer("gpid", g), zap.String("reason", reason))
		delete(r.promises, g)
		r.Server.Dirs.Removed(g)
		r.Server.Changed()
	})
}

// ErrChildRemains says that a split has to wait for the removal of an earlier attempt's child.
var ErrChildRemains = errors.New("the child of an earlier split is being removed")

// RemoveChild removes the closed child of an abandoned split, if there is one, and calls then.
func (r *Replicas) RemoveChild(g proto.GPID, then func(error)) {
	switch dir, there := r.Server.Dirs.Find(g); {
	case !there:
		then(nil)
	case r.leaving[g]:
		then(ErrChildRemains)
	default:
		r.remove(g, dir.RemoveUnregistered, func(err error) {
			if err == nil {
				r.Server.Dirs.Removed(g)
			}
			then(err)
		})
	}
}

// KeepPromises keeps the ballot and the confirmed primary of a replica that ends. The leases of
// this process go on, so they bind the next replica of the partition.
func (r *Replicas) KeepPromises(g proto.GPID, p consensus.Promises) {
	if r.promises == nil {
		r.promises = map[proto.GPID]consensus.Promises{}
	}
	r.promises[g] = p
}

// TakePromises returns and forgets the promises that a partition's previous replica has left.
func (r *Replicas) TakePromises(g proto.GPID) consensus.Promises {
	p := r.promises[g]
	delete(r.promises, g)
	return p
}

// ForgetTable drops the promises that replicas of an earlier table with this ID have left.
func (r *Replicas) ForgetTable(app int32) {
	maps.DeleteFunc(r.promises, func(g proto.GPID, _ consensus.Promises) bool { return g.App == app })
}
