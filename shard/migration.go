package shard

import (
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/storage/migration"
	"pegasus/shard/internal/storage/scrub"
)

// move is a secondary on its way to another data directory. It implements migration.Replica.
type move struct {
	migration.Move
	partition *partition
	replica   *consensus.Replica
}

// migrate judges a request and begins the migration; its end is only logged, as in Apache Pegasus.
func migrate(p *partition, req *proto.ReplicaDiskMigrateRequest) (code proto.ErrCode, why string) {
	if p.migrating != nil {
		return proto.ErrBusy, fmt.Sprintf("Existed migrate task(%v) is running", req.PID)
	}
	if !p.life.Open() || p.status() != proto.PSSecondary {
		return proto.ErrInvalidState, fmt.Sprintf("Invalid partition status(%v)", p.status())
	}
	sh := p.shard
	to, code, why := migration.Target(req, sh.node.disks, p.dir.Tag)
	if code != proto.ErrOK {
		return code, why
	}
	store := p.settled()
	if store == nil {
		return proto.ErrInvalidState, "Invalid partition status(" + p.status().String() + ")"
	}
	m := &move{partition: p, replica: p.replica}
	m.Move = migration.Move{Replica: m, GPID: p.gpid, To: to, Log: sh.log.Log, PinBytes: sh.pinBytes()}
	p.migrating = m
	m.Start(p.integrity.verified(store), sh.node.storeOptions(p))
	sh.logger.Info("replica migration to another disk started", zap.Stringer("gpid", p.gpid), zap.String("from", req.OriginDisk), zap.String("to", req.TargetDisk))
	return proto.ErrOK, ""
}

func (m *move) Committed() proto.Decree { return m.replica.Committed() }
func (m *move) Pause()                  { m.partition.tasks.want(driver.Move) }

func (m *move) Work(job func() error, done func(error), dropped func()) {
	p := m.partition
	p.Hold()
	p.shard.lane(p.shard.node.learning, func() message {
		err := job()
		return &moveRound{func() { done(err); p.Release() }, dropped}
	})
}

// moveRound is told when a round is over.
type moveRound struct {
	onLoop
	dropped func()
}

func (m *moveRound) drop() { m.dropped() }

func (m *move) Movable() bool {
	p := m.partition
	return p.available() && p.replica == m.replica && p.status() == proto.PSSecondary && p.migrating == m
}

// GaveUp removes the copy, and lets the replica go on where it is.
func (m *move) GaveUp(err error, remove func() error) {
	p := m.partition
	p.life.Drop(driver.Move)
	if p.available() {
		p.compact.Allow()
	}
	p.migrating = nil
	m.postponeIfCorrupt()
	p.shard.logger.Warn("replica migration to another disk failed", zap.Stringer("gpid", p.gpid), zap.Error(err))
	p.shard.lane(p.shard.node.learning, func() message { return &filesRemoved{err: remove()} })
}

// mayStandStill reports whether the last round can begin, now that nobody uses the store. What is
// committed must not be left to a store that is given up, nor to none.
func (m *move) mayStandStill() bool {
	p := m.partition
	var err error
	switch {
	case p.committed.NoSpace():
		err = engine.ErrNoSpace
	case p.committed.Blocked() || !p.backlog.empty():
		return false // until the store is left once more
	case m.Wanted():
		if p.settle(); p.committed.Len() == 0 {
			return true
		}
		err = errUnsettled
	}
	m.GiveUp(err)
	return false
}

var errUnsettled = errors.New("the replica has something else to do")

// place has the copy take the place of the replica, which stands still.
func (m *move) place() {
	p := m.partition
	last := m.LastRound(p.committed.Take(), p.dir, p.assigned.record(p.assigned.Durable()))
	p.shard.background(func() message {
		last.Run()
		return &moved{last, p}
	})
}

// moved ends a migration.
type moved struct {
	*migration.Switch
	partition *partition
}

func (m *moved) drop() { _ = m.Store.Close() } // the node has stopped

func (m *moved) deliver(sh *Shard) {
	p := m.partition
	p.migrating = nil
	m.Finish()
	p.committed.Put(m.Store)
	p.updateStoreOptions() // they may have changed while it stood still
	if m.Err != nil {
		p.compact.Allow()
		sh.logger.Warn("replica migration to another disk failed", zap.Stringer("gpid", p.gpid), zap.Error(m.Err))
	} else {
		sh.node.disks.Moved(p.gpid, m.Dir.Tag)
		p.dir, p.assigned.recorded = m.Dir, m.Record
		p.openedStore(m.Store)
		sh.logger.Info("replica migration to another disk finished", zap.Stringer("gpid", p.gpid), zap.String("disk", p.dir.Tag), zap.Error(m.Leftover))
		sh.node.reportChanged(p)
		sh.node.statusChanged()
	}
	p.tasks.did(nil)
}

// abandon ends a migration whose replica ends, unless a lane works on it: then it ends when that
// has come back.
func (m *move) abandon() {
	if m != nil && m.Ready() && m.partition.life.Doing() != driver.Move {
		m.GiveUp(errUnsettled)
	}
}

// postponedMove is a move to another disk that found its source corrupt. It starts again if the
// replica is rebuilt on this server.
type postponedMove struct {
	of    *scrub.Replica // the corrupt store
	to    string
	until time.Time
}

// postponeIfCorrupt postpones a move that has failed, if the reason is corruption.
func (m *move) postponeIfCorrupt() {
	sh, tracked := m.partition.shard, m.partition.integrity.tracked
	if tracked == nil || tracked.Damage() == nil {
		return
	}
	if sh.postponedMoves == nil {
		sh.postponedMoves = map[proto.GPID]postponedMove{}
	}
	sh.postponedMoves[m.GPID] = postponedMove{of: tracked, to: m.To.Tag, until: time.Now().Add(24 * time.Hour)}
}

// resumeMove starts the postponed move of a replica again once the replica has been rebuilt.
func resumeMove(p *partition) {
	m, postponed := p.shard.postponedMoves[p.gpid]
	if !postponed || m.of == p.integrity.tracked || p.status() != proto.PSSecondary {
		return
	}
	delete(p.shard.postponedMoves, p.gpid)
	if p.dir.Tag != m.to && time.Now().Before(m.until) {
		if code, why := migrate(p, &proto.ReplicaDiskMigrateRequest{PID: p.gpid, OriginDisk: p.dir.Tag, TargetDisk: m.to}); code != proto.ErrOK {
			p.shard.logger.Warn("cannot move a repaired replica to another disk", zap.Stringer("gpid", p.gpid), zap.String("reason", why))
		}
	}
}
