package shard

import (
	"errors"
	"io/fs"
	"os"

	"go.uber.org/zap"

	"pegasus/consensus/driver"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/offline"
	"pegasus/shard/internal/storage/recovery"
)

// A replica leaves its place in two ways. One that failed is moved aside with its reason, so that what is damaged can be looked at
// while the node learns it anew. One that meta has no use for is moved aside as garbage. Both are removed for good only after days:
// a directory is the last thing that stands between an operator's mistake and the loss of data. A replica that may hold
// the only copy of some writes is quarantined instead, and only an operator removes it.

// moveAside gives up a failed replica. Whoever wants it asks again if that cannot be now.
func (tr *taskRunner) moveAside() {
	if tr.p.life.Begin(driver.SetAside) {
		tr.Do(tr.p.life.Step())
	}
}

// putAway closes what is left of the store and renames the directory to
// <name>.<unix microseconds>.err, or .quarantined, with the reason inside. On a disk that has failed
// nothing is renamed: the directory is only forgotten, and the next start finds a newer one.
func (tr *taskRunner) putAway() {
	p := tr.p
	sh, store, dir, reason := p.shard, p.committed.Take(), p.dir, p.life.Reason()
	root, as := sh.node.disks.ByTag(dir.Tag), datadir.AsFailed
	if p.life.Doing() == driver.Quarantine {
		as = datadir.AsQuarantined
	}
	keepCopy := tr.resort.keepCopy()
	sh.background(func() message {
		var err error
		if store != nil {
			err = store.Close()
		}
		if root != nil && root.Status() == datadir.Failed {
			err = nil
		} else if _, gone := os.Stat(dir.Path); !errors.Is(gone, fs.ErrNotExist) {
			moved := keepCopy()
			if moved == nil {
				moved = dir.SetAside(as, reason)
			}
			err = errors.Join(err, moved)
		}
		return onLoop(func() {
			if err != nil {
				sh.logger.Error("cannot move a failed replica aside", zap.Stringer("gpid", p.gpid), zap.Error(err))
				sh.node.space.Suspect(dir.Tag)
			}
			tr.did(err)
		})
	})
}

// Gone ends a replica. Meta may have changed its mind while it closed.
func (tr *taskRunner) Gone(after driver.Task) {
	p := tr.p
	sh, g := p.shard, p.gpid
	if sh.lost.all[g] == p {
		delete(sh.lost.all, g)
	} else if sh.partitions[g] == p {
		delete(sh.partitions, g)
	}
	if p.replica != nil {
		sh.offline.KeepPromises(g, p.replica.Promises())
	}
	p.receipts.discard()
	tr.notifyCreated(errUnsettled)
	sh.node.statusChanged()
	switch {
	case after == driver.SetAside || after == driver.Quarantine:
		sh.node.disks.Removed(g)
		sh.logger.Info("failed replica moved aside", zap.Stringer("gpid", g), zap.String("reason", p.life.Reason()))
		sh.acceptInvitation(g)
	case sh.draining || sh.stopped:
	case p.life.Next() == driver.Reopen:
		sh.configure(&tr.again.config, tr.again.app)
	case p.life.Next() == driver.ThrowAway:
		sh.offline.Discard(p.dir, tr.useless)
	}
}

// discard is meta's word that nobody needs a replica.
type discard struct{ proto.Discard }

func (m *discard) deliver(sh *Shard) {
	if sh.draining || sh.stopped {
		return
	}
	p := sh.partitions[m.GPID]
	switch {
	case p == nil:
		if dir, ok := sh.node.disks.Find(m.GPID); ok {
			sh.offline.Discard(dir, m.Discard)
		}
	case !p.assigned.Discard(&p.life, p.replica, m.Ballot):
		sh.logger.Info("not discarding a replica that is still needed", zap.Stringer("gpid", m.GPID), zap.Int64("ballot", int64(m.Ballot)))
	case p.life.Failed():
		if reason := offline.QuarantineReason(&m.Discard, p.replica); reason != "" {
			p.life.Quarantine(reason)
		}
		p.tasks.moveAside()
	default:
		p.tasks.useless = m.Discard
		p.close()
	}
}

// salvage moves what the log holds of a failed replica into its directory, so that it does not keep
// its neighbours from writing. A member of a group is mostly moved aside and learns anew before
// that; for a group of one it is what keeps an operator's chance to repair the store and lose
// nothing.
func (sh *Shard) salvage(p *partition) {
	if p.life.Begin(driver.Salvage) {
		sh.relieving = true
		p.tasks.Do(p.life.Step())
	}
}

// saveLog writes the file.
func (tr *taskRunner) saveLog() {
	p := tr.p
	sh, reason := p.shard, ""
	tail, spoiled, err := sh.log.Tail(p.gpid)
	if spoiled {
		reason = p.life.Reason()
	}
	save := func() error { return recovery.SaveLog(p.dir, p.gpid, tail, err, reason) }
	if tr.resort != nil {
		save = tr.resort.damage.Save
	}
	sh.background(func() message {
		err := save()
		return onLoop(func() {
			if tail != nil {
				_ = tail.Close() // it was only read
			}
			if err != nil {
				sh.logger.Error("cannot save the log of a failed replica", zap.Stringer("gpid", p.gpid), zap.Error(err))
			} else {
				sh.logger.Info("saved the log of a failed replica", zap.Stringer("gpid", p.gpid), zap.String("dir", p.dir.Path))
			}
			relieves := p.life.Doing() == driver.Salvage
			if tr.did(err); relieves {
				sh.salvaged(p)
			}
			if err == nil {
				tr.resort.saved()
			}
		})
	})
}

// salvaged goes on with the next one, unless this one could not be saved.
func (sh *Shard) salvaged(p *partition) {
	if sh.relieving = false; !sh.log.Holds(p.gpid) {
		sh.log.Start()
		sh.lost.salvage()
	}
}
