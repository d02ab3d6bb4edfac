package shard

import (
	"errors"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/engine/rocks"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/apply"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/writepath"
	"pegasus/shard/internal/storage/datadir"
)

// step drives consensus by one event and carries out its effects in their order: append to the
// shard log, take over what is committed, answer what was refused, tell other servers.
func (p *partition) step(ev *consensus.Event) {
	if p.shard.silent {
		return
	}
	if ev.Kind != consensus.EventTick {
		p.unquiesce()
	}
	p.shard.lag.Table(p.gpid.App)
	ev.Now = p.shard.recent()
	e := p.shard.takeEffects()
	p.replica.Step(ev, e)
	for i := range e.Append {
		if m := &e.Append[i]; len(m.Tokens) > 0 {
			p.writes.Appended(m.Tokens[0], m.Decree)
		}
		p.backlog.append(&e.Append[i])
	}
	if len(e.Commit) > 0 {
		list := e.Commit
		p.receipts.Commit(list)
		if p.local != nil && p.local.holder != nil {
			p.local.holder.keys.Commit(list)
		}
		if p.pinning {
			list = p.integrity.commitUpToPin(list, ev.Now)
		}
		p.committed.Commit(list, ev.Now)
		p.note(workCommit)
	}
	if len(e.Rejects) > 0 {
		p.settle() // what is committed is older: refuse finds its mutations at an end then
	}
	for i := range e.Rejects {
		p.refuse(&e.Rejects[i])
	}
	p.rollbackEffects(e)
	p.sendEffects(e)
	e.Reset()
	p.shard.effects = append(p.shard.effects, e)
}

// takeEffects takes effects from the free list, which has as many as steps were ever nested.
func (sh *Shard) takeEffects() *consensus.Effects {
	n := len(sh.effects)
	if n == 0 {
		return new(consensus.Effects)
	}
	e := sh.effects[n-1]
	sh.effects = sh.effects[:n-1]
	return e
}

// finish has what is committed answered and applied, as far as that is due at the end of a turn.
func (p *partition) finish() {
	if p.waits != nil {
		p.waits.valid()
	}
	if p.committed.Len() == 0 {
		return
	}
	now := p.shard.recent()
	if p.committed.Owes() {
		now = p.shard.clock()
	}
	p.stored(p.committed.Process(p, p.demand(), now))
}

// demand says how soon the store must have what is committed.
func (p *partition) demand() apply.Demand {
	if p.pending&workRead != 0 || p.writes.Queue.Len() > 0 || p.writes.Tracked() {
		return apply.Now
	}
	switch p.replica.Role() {
	case consensus.Primary:
		if p.shard.node.space.Degraded() || p.tuning {
			return apply.Later
		}
		return apply.AnswerFirst
	case consensus.Secondary:
		return apply.Later
	default:
		return apply.Now
	}
}

// settled applies what is committed and returns the store, for whoever looks at it; nil when the
// replica is out of service. There is no other way to what the store has.
func (p *partition) settled() engine.Store {
	if !p.life.Open() {
		if p.committed.Len() > 0 {
			p.failPending()
		}
		return nil
	}
	store, err := p.committed.Settled(p)
	if err != nil {
		if p.stored(err); !p.life.Open() {
			return nil
		}
	}
	return store
}

// settle is settled for who does not look at the store.
func (p *partition) settle() { p.settled() }

// settledFor is settled for a read. It refuses the read when not everything could be applied: what
// that would see may be older than what a former primary has answered, and could not be told from
// it when the read ends. It also refuses scans that would miss what another partition has now.
func (p *partition) settledFor(d session.Dest, req *proto.Request) engine.Store {
	if p.splitAt > 0 && p.shard.refusesScan(d, req) {
		return nil
	}
	waited := p.committed.Len() > 0
	if store := p.settled(); store != nil && (!waited || req.Local && !p.committed.Behind() || p.mayRead(req.Backup)) {
		return store
	}
	p.shard.replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, proto.ErrInvalidState)
	return nil
}

// stored looks at what came of a write of the store.
func (p *partition) stored(err error) {
	switch {
	case err == nil:
	case errors.Is(err, engine.ErrStalled):
		p.awaitStore()
	case datadir.NoSpace(err):
		p.shard.node.space.MetNoSpace(p.dir.Tag)
		p.shard.logger.Warn("no disk space for the store; committed writes wait in memory", zap.Stringer("gpid", p.gpid), zap.Error(err))
	default:
		p.quarantine("store: " + err.Error())
		p.shard.node.space.Suspect(p.dir.Tag)
	}
}

// awaitStore waits, off the loop, until a store that lags behind with flushes or compactions takes
// writes again. Not in a lane: that may outlast anything that others could wait for. There is one
// goroutine at most for each store, and closing the store ends it.
func (p *partition) awaitStore() {
	sh, store := p.shard, p.committed.Upkeep()
	if p.committed.Surprised() && !p.tuning {
		sh.logger.Warn("store is stalled by flushes or compactions; committed writes wait in memory", zap.Stringer("gpid", p.gpid))
	}
	if !p.committed.Ingests() && !p.tuning {
		sh.stats.Stalls++
	}
	go func() { sh.deliverLater(&storeReady{partition: p, store: store, err: store.AwaitWrites()}) }()
}

// storeReady comes when a stalled store takes writes again, and once more for each part of what was
// kept for it.
type storeReady struct {
	partition *partition
	store     engine.Upkeep
	err       error
}

func (m *storeReady) deliver(sh *Shard) {
	p := m.partition
	if p.committed.Upkeep() != m.store || !p.committed.Stalled() || !p.life.Open() {
		return
	}
	switch {
	case m.err == nil:
	case datadir.NoSpace(m.err):
		p.committed.MetNoSpace()
		sh.node.space.MetNoSpace(p.dir.Tag)
		return
	default:
		p.StoreFailed(m.err)
		return
	}
	done, err := p.committed.Resume(p)
	p.stored(err)
	switch {
	case err != nil:
	case done:
		p.cacheRows()
		p.note(workWrite)
	default:
		sh.deliverLater(m)
	}
}

// failPending answers everything that a replica out of service still owes.
func (p *partition) failPending() {
	p.writes.FailQueue(proto.ErrInvalidState)
	p.abandonWrites()
	p.scanners.CloseAll()
}

// Changed updates the caches of the records that batches have changed.
func (p *partition) Changed(batches [][]byte, applied bool) {
	if p.committed.Ingests() {
		p.cacheRows() // none, until the files are in
	}
	p.records.Changed(p.shard.gets.Rows, batches, applied)
	p.env.KeyCache.Changed(batches, applied)
}

// Answer replies to the operations of the oldest mutation in flight, which is m.
func (p *partition) Answer(m *apply.Mutation, now int64, applyErr error) {
	ops, ok := p.writes.Land(m.Token)
	if !ok { // tested here: the arguments of Assertf would be allocated
		invariant.Assertf(false, "partition %v: decree %d commits token %d, which is not the oldest", p.gpid, m.Decree, m.Token)
	}
	env := p.FreshEnv()
	counted := p.newRun(&ops.Ops[0].Call, now)
	events := newEvents(p, m.Decree)
	if c := p.caches; c != nil {
		c.Committed(ops, c.nowMillis())
	}
	for i := range ops.Ops {
		op := &ops.Ops[i]
		switch {
		case applyErr != nil:
			// It is in the log and will be applied when the replica opens again: the client must
			// not take it for refused.
			p.shard.replies.Silence(&op.Call.Dest)
		case op.Reply.Silent():
			p.shard.replies.Silence(&op.Call.Dest)
		default:
			if len(op.Events) > 0 || op.Access != nil {
				events.Answer(&op.Call, &op.Reply, op.Events, p.caches.gate(op.Access))
			} else {
				writepath.Answer(&p.shard.replies, &op.Call, &op.Reply, env, m.Decree)
			}
			counted.Next(op.Call.To.Code, op.Call.Arrived())
			counted.Add(int(op.End - op.Off))
			if p.needsExplanation(&op.Call, now) {
				p.explainWrite(ops, op, now)
			}
		}
	}
	counted.End()
	events.Send()
	if p.waits != nil {
		p.waits.Committed(ops, p.shard.loop.Now())
	}
	if applyErr == nil {
		ops.EndTasks(proto.ErrOK)
	} else {
		ops.EndTasks(proto.ErrTimeout)
	}
	p.shard.stats.Writes += uint64(len(ops.Ops))
	p.shard.mutations.Put(ops)
}

// StoreFailed quarantines the replica: it serves nothing until it is opened again, the process and
// its neighbours go on. A read that asked for too much at once is no failure of the store, and
// corruption is left to the meta leader, since this may be the last copy.
func (p *partition) StoreFailed(err error) {
	if errors.Is(err, engine.ErrClosed) || errors.Is(err, rocks.ErrBatchTooLarge) || p.integrity.tolerates(err) {
		return
	}
	if datadir.NoSpace(err) {
		p.shard.node.space.MetNoSpace(p.dir.Tag)
		return
	}
	p.quarantine("store: " + err.Error())
	if errors.Is(err, engine.ErrIO) {
		p.shard.node.space.Suspect(p.dir.Tag)
	}
}

// quarantine takes the replica out of service and tells meta why. What is in flight is ended at the
// end of the turn, so that this may be called from anywhere.
func (p *partition) quarantine(reason string) {
	if p.life.Fail(reason) {
		p.tasks.Failed()
	}
}

// Failed ends what a replica has under way that has just failed, and has others go on without it.
func (tr *taskRunner) Failed() {
	p := tr.p
	p.shard.logger.Error("replica quarantined", zap.Stringer("gpid", p.gpid), zap.String("reason", p.life.Reason()))
	tr.abandonErrands()
	p.note(workCommit)
	p.shard.node.reportChanged(p)
	if len(p.assigned.Wanted().Secondaries) > 0 {
		p.shard.transferPrimary(&proto.PartitionConfig{
			GPID: p.gpid, Ballot: p.assigned.Wanted().Ballot, Primary: p.assigned.Wanted().Primary, Secondaries: p.assigned.Wanted().Secondaries,
		}, p.assigned.Wanted().Secondaries[0])
	}
}
