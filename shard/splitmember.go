package shard

import (
	"fmt"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/split"
	"pegasus/engine"
	"pegasus/netcore/holdpoint"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/receiptstore"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/internal/storage/offline"
	"pegasus/shard/internal/storage/recovery"
)

// memberSplit is a replica's part in a split, as a member of the parent.
type memberSplit struct {
	split.Member
	p *partition
	// verifiedAt is the loop time when the files were last verified for the split of verifiedFor.
	verifiedAt  int64
	verifiedFor proto.GPID
}

// ordered handles a split order from the primary.
func (s *memberSplit) ordered(from proto.NodeID, m *proto.ReplMessage) {
	p := s.p
	if !p.life.Open() || !split.Obeys(p.replica.Role(), p.replica.Ballot(), p.replica.Primary(), from, m) {
		return
	}
	if split.Behind(m, p.replica.Committed()) {
		point := proto.ReplMessage{Type: proto.ReplCommitPoint, GPID: p.gpid, Ballot: m.Ballot, Committed: m.Decree}
		p.step(&consensus.Event{Kind: consensus.EventMessage, Node: from, Message: &point})
	}
	answer := proto.ReplMessage{Type: proto.ReplSplitDone, GPID: p.gpid, Ballot: m.Ballot, Decree: m.Decree}
	s.obey(m, func() { p.shard.peers.Send(from, &answer) })
}

// obey carries out a split order on this member, and calls done on success.
func (s *memberSplit) obey(m *proto.ReplMessage, done func()) {
	p := s.p
	store := p.settled()
	if store == nil || holdpoint.SplitPrepare.Held() {
		return
	}
	order := *m // m is reused for the next message
	duty := s.Ordered(&order, store.AppliedDecree())
	switch duty {
	case split.Answer:
		done()
		return
	case split.Nothing:
		return
	}
	child := proto.GPID{App: p.gpid.App, Part: int32(order.Term)}
	p.Hold()
	finish := func(err error) {
		s.Finished(&order, err == nil)
		if err == nil {
			done()
		} else {
			p.shard.logger.Info("cannot create the new partition of a split yet; will retry", zap.Stringer("gpid", child), zap.Error(err))
		}
		p.Release()
	}
	if duty == split.Clear {
		s.verify(child, func(err error) {
			if err != nil {
				finish(err)
			} else {
				s.clearAndFlush(store, child, finish)
			}
		})
	} else {
		s.createChild(store, child, order.Decree, finish)
	}
}

// verifiedLately is how long a verification counts for further attempts at the same split.
// Verifying a large store takes longer than the primary waits in one attempt.
const verifiedLately = 10 * time.Minute

// verify checks the files that the child will share, before any write has to wait for the split.
func (s *memberSplit) verify(child proto.GPID, then func(error)) {
	sh, tracked := s.p.shard, s.p.integrity.tracked
	if tracked == nil {
		then(nil)
		return
	}
	if s.verifiedFor == child && sh.loop.Now()-s.verifiedAt < int64(verifiedLately) {
		then(tracked.Damage())
		return
	}
	sh.lane(sh.node.integrity.verifying, func() message {
		err := tracked.Verify()
		return onLoop(func() {
			if err == nil {
				s.verifiedAt, s.verifiedFor = sh.loop.Now(), child
			}
			then(err)
		})
	})
}

// clearAndFlush removes any leftover child, and flushes the store so that creating the child is
// quick.
func (s *memberSplit) clearAndFlush(store engine.Store, child proto.GPID, finish func(error)) {
	sh := s.p.shard
	owner := sh.node.owner(child)
	owner.call(func() {
		owner.clearChild(child, func(err error) {
			sh.background(func() message {
				if err == nil {
					_, err = store.Flush()
				}
				return onLoop(func() { finish(err) })
			})
		})
	})
}

// createChild creates this server's replica of the child at the split decree.
func (s *memberSplit) createChild(store engine.Store, child proto.GPID, at proto.Decree, finish func(error)) {
	p := s.p
	sh := p.shard
	owner := sh.node.owner(child)
	if _, taken := sh.node.disks.Find(child); taken {
		finish(offline.ErrChildRemains) // from before a restart of this server; it may have been registered
		return
	}
	app, tag := p.app, p.dir.Tag
	dir := sh.node.disks.ByTag(tag).Replica(child)
	record := datadir.NewRecord(child, &app)
	record.Described, record.Timestamp = p.assigned.described, p.replica.Timestamp()
	record.Table = p.assigned.recorded.Table
	create := func(receipts *receiptstore.Snapshot) message {
		err := recovery.CreateChild(store, dir, record, at)
		if err == nil {
			receipts.Save(dir.Files(), dir.Store(), child, sh.logger)
		}
		return onLoop(func() {
			if err != nil {
				finish(err)
				return
			}
			owner.call(func() {
				owner.openChild(child, tag, &app, func(err error) { sh.call(func() { finish(err) }) })
			})
		})
	}
	p.receipts.snapshot(func(receipts *receiptstore.Snapshot) {
		sh.background(func() message { return create(receipts) })
	})
}

// clearChild removes the leftovers of an abandoned split.
func (sh *Shard) clearChild(child proto.GPID, then func(error)) {
	if p := sh.partitions[child]; p != nil {
		switch {
		case p.assigned.Newest() > 0:
			then(fmt.Errorf("%v is in use", child))
			return
		case p.life.Failed():
			p.tasks.moveAside()
		default:
			p.close()
		}
		then(offline.ErrChildRemains)
		return
	}
	sh.offline.RemoveChild(child, then)
}

// openChild opens a child that was just made, so that it serves as soon as it is registered.
func (sh *Shard) openChild(child proto.GPID, tag string, app *proto.AppInfo, born func(error)) {
	if sh.partitions[child] != nil || sh.draining || sh.stopped {
		born(fmt.Errorf("%v is in use", child))
		return
	}
	sh.node.disks.Moved(child, tag)
	dir, _ := sh.node.disks.Find(child)
	p := newPartition(sh, child, dir)
	p.own, p.tasks.born, p.tasks.created = app.PartitionCount, born, true
	p.configureTable(app)
	sh.partitions[child] = p
	p.tasks.openDir()
}

// notifyCreated reports to the creator of a child replica whether it has opened.
func (tr *taskRunner) notifyCreated(err error) {
	if born := tr.born; born != nil {
		tr.born = nil
		born(err)
	}
}
