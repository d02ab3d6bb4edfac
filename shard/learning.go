package shard

import (
	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/consensus/split"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/catchup"
	"pegasus/shard/internal/copies/transfer"
)

// What consensus wants done for learning; package catchup does what blocks.

// learningEnv is what the replicas of the shard serve learners with.
func (sh *Shard) learningEnv() catchup.Env {
	return catchup.Env{
		Server: sh.node.transfers,
		Pin: func(name string, g proto.GPID, from proto.Decree) (*mutlog.Pin, error) {
			return sh.log.Pin(name, g, from, sh.pinBytes())
		},
		Lane:   func(job func() func()) { sh.lane(sh.node.integrity.verifying, func() message { return onLoop(job()) }) },
		Logger: sh.logger,
	}
}

// pinBytes is how much of the log anybody who needs it later may hold: learners, moves, the
// archive.
func (sh *Shard) pinBytes() int64 { return sh.opts.Log.TotalSize / 2 }

// readLog reads a range of the log for a learner.
func (p *partition) readLog(r *consensus.ReadLog) {
	sh, replica, learner, from, limit := p.shard, p.replica, r.Learner, r.From, r.Bytes
	done := func(list []consensus.Mutation, err error) {
		if p.replica != replica || !p.life.Open() {
			return
		}
		if err != nil {
			sh.logger.Info("the log no longer has what a learner needs", zap.Stringer("gpid", p.gpid), zap.Error(err))
		}
		p.step(&consensus.Event{Kind: consensus.EventLogRead, Node: learner, Mutations: list, Failed: err != nil || len(list) == 0})
	}
	reader, err := sh.log.Read(p.gpid, r.From, r.To)
	if err != nil {
		sh.call(func() { done(nil, err) })
		return
	}
	sh.stats.LogReads++
	p.RunAsync(sh.node.learning, func() func() {
		list, err := catchup.ReadLog(reader, from, limit)
		return func() {
			_ = reader.Close() // the files were only read; failing to close one harms nobody
			done(list, err)
		}
	})
}

// sendCheckpoint makes a checkpoint for a learner and offers its files.
func (p *partition) sendCheckpoint(learner proto.NodeID) {
	replica, store := p.replica, p.settled()
	if store == nil {
		return // it has failed
	}
	p.Hold()
	p.shard.stats.Checkpoints++
	source := catchup.Source{GPID: p.gpid, Store: p.integrity.verified(store), Dir: p.dir, Receipts: p.receipts.snapshot}
	p.learners.SendCheckpoint(learner, source, func(c catchup.Checkpoint) {
		if c.Err != nil {
			p.shard.logger.Warn("cannot make a checkpoint for a learner", zap.Stringer("gpid", p.gpid), zap.Error(c.Err))
		}
		if !c.Released && p.replica == replica && p.life.Open() {
			p.noteFlushed(c.Decree)
			p.step(&consensus.Event{Kind: consensus.EventCheckpointSent, Node: learner, Decree: c.Decree, Failed: c.Err != nil})
		}
		p.Release()
	})
}

// makeRoomForLearner prepares an empty replica for an invitation, or opens one that is on disk and closed. A replica that failed
// is moved aside first, with its reason, so that what is damaged can still be looked at. It returns nil while that goes on; the
// inviter repeats itself.
func (sh *Shard) makeRoomForLearner(g proto.GPID, failed *partition) *partition {
	app, known := sh.apps[g.App]
	_, onDisk := sh.node.disks.Find(g)
	hasPlace := sh.node.disks.CanPlace() || onDisk && failed == nil && sh.node.space.Full()
	if sh.settingAside(g) || !known || app.Status != proto.AppAvailable || !hasPlace {
		return nil
	}
	if failed != nil {
		failed.tasks.moveAside()
		return nil
	}
	if p := sh.reopen(g); p != nil {
		p.configureTable(&app)
		return p
	}
	return sh.create(g, &app, split.Unknown)
}

func (n *Node) fetchOptions() transfer.Options {
	return transfer.Options{FS: n.disks.Files(), Budget: n.transferBudget, Node: n.id, Cluster: n.cluster.UUID, Dial: n.opts.dialer()}
}

// acceptInvitation processes the invitation that was kept for a replica, if any. Like any delayed
// message, it may be outdated.
func (sh *Shard) acceptInvitation(g proto.GPID) {
	if i, kept := sh.invitations[g]; kept {
		delete(sh.invitations, g)
		sh.handleMessage(i.From, &i.Message)
	}
}
