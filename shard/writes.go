package shard

import (
	"errors"

	"pegasus/consensus"
	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/rrdb"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/observability/slowlog"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/transactions"
	"pegasus/shard/internal/request/writepath"
)

// writing is what the mutations of a shard share: scratch and free lists, so that the steady state
// allocates nothing.
type writing struct {
	mutations writepath.Shard
	effects   []*consensus.Effects
	held      []*partition // their mutation waits for the log; see logwriter.Writer.ShouldHold
}

// write takes a client write that was admitted.
func (p *partition) write(d session.Dest, req *proto.Request) {
	c := session.Call{Dest: d, To: req.ReplyTo()}
	p.account.Request()
	p.account.Count(writeTime + fairshare.TransferTime(len(req.Args)))
	switch {
	case req.Code == proto.CodeRedisWrite && !p.shard.auth.AdmitsCommands(&c, req.Args, p.app.AppName):
	case p.committed.Overfull():
		p.shard.replies.Fail(&c, proto.ErrBusy)
	case req.Code == proto.CodeDuplicate:
		p.shared.incoming(&c, req.Args)
	case req.Code == proto.CodeBulkLoad:
		p.load(&c, &req.ID, req.Args)
	case req.Code == proto.CodeTransaction, transactions.IsCrossTag(req, &p.env):
		p.takeTransaction(d, req)
	case !req.ID.IsZero() && p.shard.node.cluster.Version() < clusterversion.Receipts:
		p.shard.replies.Fail(&c, proto.ErrExpired)
	default:
		p.writes.WriteOnce(&c, req.Code, &req.ID, req.Args)
	}
}

// Evaluable reports whether operations can be evaluated on the store. They wait while the store
// lacks some of what this primary found when it took over, lags behind, or is about to take in
// files. Whatever ends that schedules another turn.
func (p *partition) Evaluable() (bool, proto.ErrCode) {
	if !p.mayWrite() || p.settled() == nil {
		return false, proto.ErrInvalidState
	}
	if p.shard.pubsub.Congested(p.app.AppName) || p.local != nil && p.local.waitsForClock() {
		return false, proto.ErrOK // the queue tries again by itself
	}
	return p.committed.CaughtUp(p.replica.Committed()) && p.committed.Readable() && !p.writes.Ingests(), proto.ErrOK
}

// Stalled implements writepath.Replica.
func (p *partition) Stalled() bool { return p.committed.Stalled() }

// Applied implements writepath.Replica.
func (p *partition) Applied(d proto.Decree) bool {
	store := p.settled()
	return store != nil && store.AppliedDecree() >= d
}

// Visible implements changefeed.Primary.
func (p *partition) Visible() proto.Decree { return p.committed.Visible(p.replica.Committed()) }

// LacksSpace implements writepath.Replica.
func (p *partition) LacksSpace() bool { return p.lacksSpace() }

// Fits implements writepath.Replica.
func (p *partition) Fits(bytes int) bool {
	return !errors.Is(p.checkLog(bytes), mutlog.ErrTooLarge)
}

// Due implements writepath.Replica.
func (p *partition) Due(at int64) { p.reaper.Wake(at) }

// Tell answers an operation that wrote nothing. A slow or traced write needs a mutation.
func (p *partition) Tell(c *session.Call, r *rrdb.Reply, req *proto.RedisRequest, events ...redis.Event) bool {
	now := p.shard.clock()
	if !p.mayReadAt(false, now) {
		return false
	}
	if p.needsExplanation(c, now) {
		if c.To.Code.IsWrite() {
			return false
		}
		var key []byte
		var command []string
		if req != nil {
			key, command = engine.AppendKey(nil, req.HashKey, nil), redis.Excerpt(req.Commands, req.Together)
		}
		p.explain(c, key, command, slowlog.Stages{Queue: now - c.At}, now, r.ValueLen(), "read")
	}
	if len(events) > 0 {
		batch := newEvents(p, p.replica.Committed())
		batch.Answer(c, r, events, nil)
		batch.Send()
		now = p.shard.clock()
	} else {
		writepath.Answer(&p.shard.replies, c, r, p.FreshEnv(), p.replica.Committed())
	}
	counted := p.newRun(c, now)
	if c.To.Code.IsWrite() {
		counted.Add(0)
	} else {
		counted.Add(r.ValueLen())
	}
	counted.End()
	return true
}

// Propose hands the mutation of this turn to consensus.
func (p *partition) Propose() {
	if p.writes.Current == nil || !p.life.Open() {
		return // a replica that just failed ends what it was building when the turn ends
	}
	p.writes.Seal(p.shard.node.clock.Read().Micros)
	m, launched := p.writes.Launch()
	if !launched {
		p.shard.mutations.Put(m)
		return
	}
	p.countWrites(m)
	m.Tokens[0] = p.shard.mutations.Token()
	m.Decree, m.Proposed, m.Logged, m.Time = 0, p.shard.recent(), 0, p.nowMillis()
	p.shard.stats.Mutations++
	err := p.checkLog(len(m.Batch()))
	if !p.backlog.empty() {
		err = mutlog.ErrFull
	}
	if err != nil {
		p.refuse(&consensus.Reject{Tokens: m.Tokens[:], Err: logRefusal(err)})
		return
	}
	if p.waits != nil {
		p.waits.Proposed(m, p.shard.loop.Now())
	}
	p.step(&consensus.Event{
		Kind:      consensus.EventPropose,
		Timestamp: m.Timestamp,
		Batch:     m.Batch(),
		Digest:    m.Digest(),
		Tokens:    m.Tokens[:],
		Recovery:  m.Recovery,
	})
}

// countWrites looks for hot keys among the writes of a mutation.
func (p *partition) countWrites(m *writepath.Mutation) {
	n := len(m.Ops)
	for i := p.hotWrites.Sample(0, n); i < n; i = p.hotWrites.Sample(i+1, n) {
		if op := &m.Ops[i]; op.End > op.Off {
			if r := engine.ReadRecords(m.Builder.Bytes(), int(op.Off), 1); r.Next() && !engine.IsTransactionKey(r.Record().Key) {
				p.hotWrites.Count(r.Record().Key)
			}
		}
	}
}

// refuse answers the operations of a mutation that consensus did not take.
func (p *partition) refuse(r *consensus.Reject) {
	for _, token := range r.Tokens {
		// Not given back: consensus may keep the bytes of a mutation whose outcome is open.
		p.failWrites(p.writes.Reject(token), r.Err)
	}
}

func (p *partition) failWrites(m *writepath.Mutation, code proto.ErrCode) {
	for i := range m.Ops {
		p.shard.replies.Fail(&m.Ops[i].Call, code)
	}
	m.EndTasks(code)
}

// logRefusal is what a client is told when the shard log has no room for its write.
func logRefusal(err error) proto.ErrCode {
	switch {
	case errors.Is(err, mutlog.ErrBusy):
		return proto.ErrBusy
	case errors.Is(err, mutlog.ErrFull):
		return proto.ErrDiskInsufficient
	case errors.Is(err, mutlog.ErrTooLarge):
		return proto.ErrInvalidData
	default:
		return proto.ErrInvalidState
	}
}
