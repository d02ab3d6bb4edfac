package shard

import (
	"time"

	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rowcache"
	"pegasus/engine/rrdb"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/loop/lag"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/internal/request/lookup"
	"pegasus/shard/internal/request/readlane"
	"pegasus/shard/internal/request/secondaryread"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/writepath"
)

// getCall is a get or ttl that waits for what is looked up. Its key is at the same index of the
// batch.
type getCall struct {
	p       *partition
	call    session.Call
	ttl     bool
	precise bool // from the Redis port, where keys expire to the millisecond
	mode    readMode
	// A timed get judges expiry by an earlier time than that of the turn. at has the low bits of
	// its Unix milliseconds, which fit into the padding.
	timed bool
	at    uint32

	result *[]byte // for a large value, unless it has expired; see prepareGet
}

func (g *getCall) setTime(at int64)     { g.timed, g.at = true, uint32(at) }
func (g *getCall) time(now int64) int64 { return now - int64(int32(uint32(now)-g.at)) }

// newGets makes the gets of a shard, and has its replies counted with those of the others.
func (sh *Shard) newGets(rows *rowcache.Cache) lookup.Gets[getCall] {
	sh.replies.Large = session.NewLarge(sh.opts.Limits.memory, func(d time.Duration, fn func()) { sh.loop.After(d, fn) })
	return lookup.Gets[getCall]{Config: lookup.Config[getCall]{
		Rows: rows, Clock: sh.node.leases.now, Lane: func(j readlane.Job) { sh.reads.Submit(j) }, Answer: sh.answerGets,
		Prepare: prepareGet, Flow: flowOfGet, Obsolete: obsoleteGet, Congested: func() bool { return sh.reads.ShortCongested() },
		Cost:   func(g *getCall) time.Duration { return flowOfGet(g).Estimate },
		Refuse: func(g *getCall, code proto.ErrCode) { sh.replies.Fail(&g.call, code) },
	}}
}

// get takes a GET or TTL that was admitted, and reports whether it waits for its lookup.
func (p *partition) get(d session.Dest, req *proto.Request) (waits bool) {
	key, err := proto.DecodeBlobArg(req.Args)
	if err != nil {
		p.shard.replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, proto.ErrInvalidData)
		return false
	}
	if !rrdb.ValidKey(key) {
		c := session.Call{Dest: d, To: req.ReplyTo()}
		buf, mark := p.shard.replies.Begin(&c)
		p.shard.replies.End(&c, rrdb.AppendInvalidKeyReply(buf, p.FreshEnv(), req.Code), mark)
		return false
	}
	flow := &p.account.Reads
	flow.Charge(getTime + flow.Estimate)
	gets := &p.shard.gets
	if gets.Full() {
		p.shard.runGets()
	}
	gets.Add(&p.records, key, getCall{
		p: p, call: session.Call{Dest: d, To: req.ReplyTo()}, ttl: req.Code == proto.CodeTTL, mode: readModeOf(req),
		precise: redis.IsStringArg(req.Args, key),
	})
	p.note(workRead)
	return true
}

// runGets has the gets of this turn answered.
func (sh *Shard) runGets() {
	if gets := sh.gets.Waiting(); len(gets) > 0 {
		// One call into the stores serves all tables.
		table := gets[0].p.gpid.App
		if gets[len(gets)-1].p.gpid.App != table {
			table = 0
		}
		sh.lag.Mark(lag.Reads, table)
		sh.stats.Gets += uint64(sh.gets.Run(sh.recent()))
	}
}

// answerGets answers what was looked up, on the loop or by the lane: a replica may have stopped
// serving meanwhile.
func (sh *Shard) answerGets(b *lookup.Batch[getCall]) (bytes int) {
	// Asked when the stores have been read: a lease that ended meanwhile makes the answers worthless.
	now := sh.clock()
	var answers partitionAnswers
	for i := range b.Calls {
		g := &b.Calls[i]
		p := g.p
		answers.of(p, &g.call, now)
		key, outcome, value := b.Key(i), b.Outcome(i), b.Value(i)
		env := answers.env
		if g.timed || !answers.may.strict || outcome == engine.NotFound {
			env = answers.envOf(g, outcome, value, now)
			if env == nil {
				sh.replies.Fail(&g.call, proto.ErrInvalidState)
				continue
			}
		}
		if outcome != engine.WouldBlock && p.hotReads.Sample(0, 1) == 0 {
			p.hotReads.Count(key)
		}
		switch {
		case outcome == engine.WouldBlock:
			g.setTime(env.Now()) // by the time of the answer, a renewal may have been committed
			b.Defer(&sh.gets, i)
			sh.stats.ColdReads++
			continue
		case env.RedisHeads && keystore.MissesString(env, &b.GetBatch, i) && answerFromChunks(g, env, key):
			continue
		case !p.answerGet(g, env, outcome, value, b.Err(i)):
			continue
		}
		if g.mode == localRead {
			p.local.count(secondaryread.Answered, len(key)+len(value))
		}
		if p.caches != nil && g.precise && outcome == engine.Found {
			p.caches.got(key, value, env)
		}
		p.account.Reads.Estimate = fairshare.TransferTime(len(value))
		answers.counted.Next(g.call.To.Code, g.call.Arrived())
		answers.counted.Add(len(key) + len(value))
		bytes += len(value)
		if p.needsExplanation(&g.call, now) {
			result := "found"
			if outcome == engine.NotFound {
				result = "not found"
			}
			p.explain(&g.call, key, g.command(key), b.Stages(g.call.At, now), now, len(value), result)
		}
	}
	answers.counted.End()
	return bytes
}

// partitionAnswers is what answers of one partition, one after the other, have in common.
type partitionAnswers struct {
	p       *partition
	may     permission
	env     *rrdb.Env
	counted meter.Run
}

// of goes on with a partition, of which c is the next call.
func (a *partitionAnswers) of(p *partition, c *session.Call, now int64) {
	if a.p != p {
		a.counted.End()
		*a = partitionAnswers{p: p, may: p.mayAnswer(now), env: p.FreshEnv(), counted: p.newRun(c, now)}
	}
}

// envOf returns the environment by which a get is answered, or nil if it must be refused.
func (a *partitionAnswers) envOf(g *getCall, outcome engine.Outcome, value []byte, now int64) *rrdb.Env {
	p, env := a.p, a.env
	if g.timed {
		env = p.envAt(g.time(p.nowMillis()))
	}
	switch {
	case g.mode == localRead:
		if !p.local.allowsGet(env, outcome, value, now) {
			return nil
		}
		p.local.completeEnv(env)
	case !a.may.read(g.mode),
		outcome == engine.NotFound && (g.timed || p.writes.LiveUntil() != 0) && p.compactedSince(env.NowEpoch, now):
		return nil
	}
	return env
}

// prepareGet encodes the result for a large value. It runs in a lane.
func prepareGet(g *getCall, version engine.DataVersion, value []byte) {
	if v, err := engine.ParseValue(version, value); err == nil && !g.ttl {
		m := proto.ReadResponse{Value: v.User, GPID: g.p.gpid, Server: g.p.shard.node.server}
		result := m.AppendResult(largebuf.Make(len(value) + session.ResultFraming))
		g.result = &result
	}
}

// answerGet replies to a get with what was read, or refuses it and says false when the store failed.
func (p *partition) answerGet(g *getCall, env *rrdb.Env, outcome engine.Outcome, value []byte, err error) bool {
	if outcome == engine.Failed {
		p.shard.replies.Fail(&g.call, writepath.ReadFailure(err))
		p.StoreFailed(err)
		return false
	}
	if !g.ttl && !p.shard.replies.Room(&g.call, len(value)) {
		return false
	}
	size := len(value)
	if g.result != nil {
		if _, live, _ := env.Live(outcome, value); live && !(g.precise && keystore.Uncertain(env, value)) {
			p.shard.replies.Pass(&g.call, *g.result)
			return true
		}
	}
	if g.ttl || g.result != nil {
		size = 0
	}
	buf, mark := p.shard.replies.BeginFor(&g.call, size)
	switch {
	case g.ttl:
		buf = rrdb.AppendTTLReply(buf, env, outcome, value)
	case g.precise && outcome == engine.Found && keystore.Uncertain(env, value):
		// The Redis port repeats the read as a REDIS_READ, which knows the exact expiry.
		buf = appendTryAgain(buf, env)
	default:
		buf = rrdb.AppendGetReply(buf, env, outcome, value)
	}
	p.shard.replies.End(&g.call, buf, mark)
	return true
}
