package shard

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/driver"
	"pegasus/consensus/mutlog"
	"pegasus/engine/keycache"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/loop/timer"
	"pegasus/netcore/proto"
)

// handleMessage takes a message of another replica of a partition that this shard owns.
func (sh *Shard) handleMessage(from proto.NodeID, m *proto.ReplMessage) {
	sh.takeMessage(from, m, false)
}

// takeMessage is handleMessage. The batch is copied unless it is owned.
func (sh *Shard) takeMessage(from proto.NodeID, m *proto.ReplMessage, owned bool) {
	if sh.silent {
		return
	}
	if m.Type == proto.ReplPrepareAck || m.Type == proto.ReplLearnAck {
		sh.peers.Acknowledged(from, m)
	}
	p := sh.holder(m.GPID)
	if m.Type == proto.ReplLearnInvite && (p == nil || p.life.Failed()) {
		if p != nil && !p.assigned.MayRecreate(p.replica, from, m.Ballot) {
			answer := proto.ReplMessage{Type: proto.ReplAbsent, GPID: m.GPID, Ballot: m.Ballot}
			sh.peers.Send(from, &answer)
			return
		}
		if p = sh.makeRoomForLearner(m.GPID, p); p == nil {
			sh.invitations.Keep(from, m)
			return
		}
	}
	switch {
	case m.Type == proto.ReplArchived:
		if p != nil {
			p.archived.Archived(m.Decree)
		}
	case m.Type == proto.ReplSplit:
		if p != nil {
			p.half.ordered(from, m)
		}
	case m.Type == proto.ReplCheck:
		if p != nil {
			p.integrity.announced(from, m)
		}
	case m.Type == proto.ReplSplitDone:
		if p != nil {
			p.split.memberDone(from, m)
		}
	case m.Type == proto.ReplDuplicated:
		if p != nil {
			p.shared.handleProgress(m)
		}
	case p == nil || p.life.Failed():
		if answer, ok := consensus.Absent(m); ok {
			sh.peers.Send(from, &answer)
		}
	case !p.life.Open():
		// Opening, closing or installing: the sender repeats what is not answered. An invitation
		// waits until the replica is open: it is what it is opened for.
		if m.Type == proto.ReplLearnInvite {
			sh.invitations.Keep(from, m)
			p.tasks.superseded(from)
		}
	case (m.Type == proto.ReplPrepare || m.Type == proto.ReplLearnData) && !p.hasLogRoom(len(m.Batch)):
		// The sender repeats it, and does without this member when the log stays full.
	case m.Type == proto.ReplReadLeaseRequest:
		p.local.grant(from, m)
	default:
		if len(m.Batch) > 0 && !owned && m.Type != proto.ReplReadLeaseGrant { // its terms are copied
			m.Batch = append(sh.applying.Get(len(m.Batch)), m.Batch...)
		}
		p.step(&consensus.Event{Kind: consensus.EventMessage, Node: from, Message: m})
	}
}

// hasLogRoom reports whether the log takes a record now. It is asked before consensus is, because
// what that has accepted must be appended.
func (p *partition) hasLogRoom(payload int) bool {
	if p.committed.Blocked() || !p.backlog.empty() {
		return false
	}
	err := p.shard.log.Check(p.gpid, payload)
	if err != nil {
		p.shard.stats.LogRefusals++
		if !errors.Is(err, mutlog.ErrBusy) {
			p.shard.startChore()
			p.shard.relieveLog()
			p.shard.lost.salvage()
		}
	}
	return err == nil
}

// sendEffects carries out the effects of a step that concern other nodes and meta.
func (p *partition) sendEffects(e *consensus.Effects) {
	for i := range e.Sends {
		p.shard.peers.Send(e.Sends[i].To, &e.Sends[i].Message)
	}
	for i := range e.Asks {
		p.ask(&e.Asks[i])
	}
	for i := range e.ReadLog {
		p.readLog(&e.ReadLog[i])
	}
	for i := range e.SendCheckpoint {
		p.sendCheckpoint(e.SendCheckpoint[i].Learner)
	}
	for i := range e.Install {
		p.install.begin(e.Install[i])
	}
	for _, learner := range e.Release {
		p.learners.Release(learner)
	}
	if e.Persist != 0 {
		p.assigned.Promise(e.Persist)
		p.note(workPersist)
	}
	if !e.FailedOver.IsZero() {
		failed, _ := p.shard.peers.Node(e.FailedOver)
		p.shard.logger.Warn("failover: the partition continues without an unresponsive member",
			zap.Stringer("gpid", p.gpid), zap.Stringer("member", failed.Address))
	}
	if e.StateChanged {
		p.roleChanged()
	} else if e.LearnersChanged {
		p.shard.node.reportChanged(p)
	}
}

func (p *partition) ask(a *consensus.Ask) {
	p.removal.note(a, p.shard.recent())
	p.shard.node.updateConfig(proto.UpdateConfig{
		Config: proto.PartitionConfig{
			GPID: p.gpid, Ballot: a.Config.Ballot, Primary: a.Config.Primary, Secondaries: slices.Clone(a.Config.Secondaries),
		},
		Type: a.Type, Node: a.Node, From: p.shard.node.id,
	})
}

// roleChanged reports to meta and remembers what a new primary found and must commit before it
// evaluates anything on the store.
func (p *partition) roleChanged() {
	if p.replica.Role() != consensus.Secondary {
		p.settle() // what a secondary gathered was acknowledged: a primary must not read without it
	}
	was := p.role
	p.role = p.replica.Role()
	if p.replica.Role() == consensus.Primary {
		if was != consensus.Primary {
			p.committed.Inherit(p.replica.Prepared())
			p.receipts.lead()
			p.oversized.primarySince = p.shard.node.clock.Now()
			p.env.Watches, p.env.KeyCache = p.writes.NewWatches(rand.Uint64()), keycache.New()
			latest := p.shard.loop.WallMicros() + maxAhead.Microseconds()
			if p.env.Tombstones && p.replica.Timestamp() <= p.assigned.recorded.Timestamp && p.replica.Committed() > 0 {
				// No log tells how late the writes of other clusters are that the store has.
				p.writes.Restore(latest)
			}
			p.writes.Lead(max(latest, p.replica.Timestamp()))
			p.writes.NeedFence(p.app.MaxReplicaCount > 1 && p.replica.Prepared() > 0)
			p.leadTransactions()
		}
	} else if was == consensus.Primary {
		p.reigns++
		p.env.Watches, p.env.KeyCache = nil, keycache.Cache{}
		p.archived.Resign()
		p.shared.Resign()
		p.writes.Receipts.Resign()
		p.resignTransactions()
		p.Propose()       // what is held is refused, and not left to a later reign
		p.note(workWrite) // so is what waits for this primary
	}
	p.local.roleChanged()
	p.recordCurrentPrimary() // a drain may close the replica before the next periodic call
	switch p.replica.Role() {
	case consensus.Inactive:
		p.idleSince = p.shard.loop.Now()
	case consensus.Primary, consensus.Secondary:
		p.install.sweep()
	}
	if p.role != was {
		p.shard.logger.Info("replica role changed", zap.Stringer("gpid", p.gpid), zap.String("role", p.roleName()), zap.Int64("ballot", int64(p.replica.Ballot())))
	}
	p.shard.node.reportChanged(p)
}

// transferPrimary asks meta to give the lead to another member: this node is named as primary of
// what it cannot serve. It is not repeated here. Meta, which knows of the failure, proposes it
// again, to whom it finds best.
func (sh *Shard) transferPrimary(c *proto.PartitionConfig, to proto.NodeID) {
	if c.Primary != sh.node.id || !slices.Contains(c.Secondaries, to) {
		return
	}
	next := *c
	next.Ballot++
	next.Primary, next.Secondaries = to, slices.Clone(c.Secondaries)
	next.Secondaries[slices.Index(c.Secondaries, to)] = c.Primary
	sh.node.updateConfig(proto.UpdateConfig{Config: next, Type: proto.CTUpgradeToPrimary, Node: to, From: sh.node.id})
}

// askRefused tells the replica that meta does not want what it asked.
type askRefused struct{ gpid proto.GPID }

func (a *askRefused) deliver(sh *Shard) {
	if p := sh.partitions[a.gpid]; p != nil && p.life.Open() {
		p.step(&consensus.Event{Kind: consensus.EventAskRefused})
	}
}

// handleProposal carries out a proposal of meta for a replica that is there: members act, meta only
// proposes.
func (c *configured) handleProposal(m *proposal) {
	p := c.p
	p.shard.logger.Debug("proposal", zap.Stringer("gpid", p.gpid), zap.Stringer("type", m.Type), zap.Stringer("node", m.Node),
		zap.Int64("ballot", int64(m.Config.Ballot)))
	switch b := p.replica.Ballot(); {
	case m.Config.Ballot < b:
		return // based on what is no more
	case m.Config.Ballot > b:
		c.ahead = m // of the configuration, which is being made durable
		return
	}
	switch m.Type {
	case proto.CTAddSecondary, proto.CTAddSecondaryForLB:
		p.step(&consensus.Event{Kind: consensus.EventAddLearner, Node: m.Node, Standby: m.Standby})
	case proto.CTRemove, proto.CTDowngradeToInactive:
		p.step(&consensus.Event{Kind: consensus.EventRemove, Node: m.Node})
	case proto.CTUpgradeToPrimary:
		// To the primary: hand over. To a secondary: the primary is dead, which it finds by itself
		// when its grace is over.
		p.step(&consensus.Event{Kind: consensus.EventHandOver, Node: m.Node})
	case proto.CTRegisterChild:
		if part := (featureReplica{p}).ArchivePart(); !part.DelaysSplit() { // the leader repeats its order
			p.beginSplit()
		}
	}
}

// learning reports whether the replica catches up, as a member or on its way to become one.
func (p *partition) learning() bool {
	return p.life.State() == driver.Replacing || p.replica != nil && p.replica.Role() == consensus.Learner
}

// replicaTicks says when the replicas of a shard are ticked next.
type replicaTicks struct {
	ticking  []*partition // that the next tick looks at; see tickReplicas
	ticked   []*partition // memory for the next of these
	standing uint64       // of the leases, at the last tick
	next     timer.ID
	again    bool  // as soon as the tick under way is over
	at       int64 // when the last one began
	resumed  int64 // when the first one after a standstill began
	thawed   int64 // the same for a standstill of at least longStandstill
}

const (
	// standstill is how long after its last tick a loop takes its process for one that was paused,
	// or its machine for one that was suspended.
	standstill = 250 * time.Millisecond
	// longStandstill is one after which other servers have taken over the partitions.
	longStandstill = 2 * time.Second
	// standstillRead is how long it takes at most to read what has gathered in the sockets.
	standstillRead = time.Second
)

// begin notes that a tick begins.
func (t *replicaTicks) begin(now int64) {
	if t.paused(now) {
		t.resumed = now
	}
	if t.frozen(now) {
		t.thawed = now
	}
	t.at = now
}

func (t *replicaTicks) frozen(now int64) bool { return t.at != 0 && now-t.at > int64(longStandstill) }

// wasFrozen is mayBeOld for a long standstill.
func (t *replicaTicks) wasFrozen(now int64) bool {
	return t.frozen(now) || t.thawed != 0 && now-t.thawed < int64(standstillRead)
}

func (t *replicaTicks) paused(now int64) bool { return t.at != 0 && now-t.at > int64(standstill) }

// mayBeOld reports whether a request that is read now may have waited in its socket while the
// process stood still. Its client may have given it up and done something else instead.
func (t *replicaTicks) mayBeOld(now int64) bool {
	return t.paused(now) || t.resumed != 0 && now-t.resumed < int64(standstillRead)
}

// tickNow does not wait for the next tick. One that is under way is followed by another, for it may
// have passed the replicas that matter.
func (sh *Shard) tickNow() {
	if t := &sh.ticks; sh.loop.Cancel(t.next) {
		sh.tickReplicas()
	} else {
		t.again = true
	}
}

// tickReplicas lets time pass for the replicas of the shard. Those that are calm, and have nothing
// gathered, are left alone while the leases stand as they did. Those with something under way come
// first: when a member is lost, their clients wait.
func (sh *Shard) tickReplicas() {
	if sh.stopped {
		return
	}
	ticks := &sh.ticks
	ticks.again = false
	now := sh.clock()
	ticks.begin(now)
	if now-sh.turnStart() > int64(time.Second) {
		sh.alignClock() // the loop's clock stood still while the machine was suspended
	}
	if leases := sh.node.leases; !leases.Awake(now) {
		if sh.id != 0 {
			ticks.next = sh.loop.AtMultiple(sh.opts.Timing.Announce, sh.tickReplicas)
			return
		}
		leases.Ask()
	}
	if now := sh.node.leases.Standing(now); now != sh.ticks.standing {
		sh.ticks.standing = now
		for _, p := range sh.partitions {
			p.unquiesce()
		}
	}
	ticked := sh.ticks.ticking
	sh.ticks.ticking = sh.ticks.ticked[:0]
	sh.gradually(ticked, (*partition).tick, func() {
		clear(ticked)
		sh.ticks.ticked = ticked
		if ticks.again {
			sh.tickReplicas()
			return
		}
		ticks.next = sh.loop.AtMultiple(sh.opts.Timing.Announce, sh.tickReplicas)
	})
}

// tick tells the replica that time has passed, and has it told again unless it is calm. One whose
// store is being replaced or moved may have things under way when it comes back.
func (p *partition) tick() {
	p.ticking = false
	switch {
	case p.shard.stopped:
	case p.life.State() == driver.Replacing:
		p.unquiesce()
	case p.life.Open():
		p.step(&consensus.Event{Kind: consensus.EventTick})
		if p.local != nil && p.local.holder != nil {
			p.local.renew()
		}
		if p.committed.Len() > 0 {
			p.note(workCommit) // it may have been gathered for long enough
			p.unquiesce()
		} else if !p.replica.Calm() || p.shard.opts.Plain.Has(PlainTicks) {
			p.unquiesce()
		}
	}
}

// unquiesce has the next tick look at p.
func (p *partition) unquiesce() {
	if !p.ticking {
		p.ticking = true
		p.shard.ticks.ticking = append(p.shard.ticks.ticking, p)
	}
}

// configOf is a configuration in the form that consensus takes.
func configOf(c *proto.PartitionConfig) consensus.Config {
	return consensus.Config{Ballot: c.Ballot, Primary: c.Primary, Secondaries: slices.Clone(c.Secondaries)}
}

// holds reports whether c names the node.
func holds(c *proto.PartitionConfig, node proto.NodeID) bool {
	return c.Primary == node || slices.Contains(c.Secondaries, node)
}

// rollbackEffects carries out the effects of a step that concern rollback detection.
func (p *partition) rollbackEffects(e *consensus.Effects) {
	if e.SaveLineage {
		p.assigned.Amend()
		p.note(workPersist)
	}
	if tail := e.SaveUndecided; len(tail) > 0 {
		n, g, dir := p.shard.node, p.gpid, p.dir
		p.RunAsync(n.background, func() func() {
			err := p.shard.offline.Server.SaveUndecided(g, dir, tail)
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
		p.tasks.Failed()
	}
}
