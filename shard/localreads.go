package shard

import (
	"errors"
	"time"

	"pegasus/consensus"
	"pegasus/consensus/localread"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/redis/keystore"
	"pegasus/engine/rrdb"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/secondaryread"
	"pegasus/shard/internal/request/session"
)

// This file answers linearizable reads at a secondary. Package localread has the rules, and
// readleases.go the primary's side.

// readMode says which replicas may answer a read.
type readMode uint8

const (
	primaryRead readMode = iota
	backupRead           // any member; the client takes an answer that may be old
	localRead            // a secondary with a read lease
)

func readModeOf(req *proto.Request) readMode {
	switch {
	case req.Backup:
		return backupRead
	case req.Local:
		return localRead
	}
	return primaryRead
}

// localReads is the state of a replica whose table has, or has had, replica.local_reads.
type localReads struct {
	p        *partition
	holder   *leaseHolder // nil unless it is a secondary that has had reads lately
	granter  leaseGranter
	outcomes secondaryread.Counts
	message  []byte // the encoded usage or terms of the message in progress
}

// leaseHolder is the state of a secondary, for one ballot and store.
type leaseHolder struct {
	keys   secondaryread.Keys
	usage  localread.Usage
	readAt int64 // readAt is the time of the latest read, on the server's clock.
	// sinceEpoch bounds the expiries that compactions may have dropped before the store was opened.
	sinceEpoch uint32
}

// leaseIdleTime is how long after its last read a secondary renews its lease.
const leaseIdleTime = int64(2 * time.Second)

// readAtSecondary takes a read with Request.Local at a replica that is not the primary.
func (p *partition) readAtSecondary(d session.Dest, req *proto.Request, delayed bool) {
	terms, outcome := p.local.admit(req, delayed)
	switch {
	case outcome != secondaryread.Answered:
		p.local.count(outcome, 0)
		p.shard.replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, proto.ErrInvalidState)
	case !p.shard.queues.Admit(&p.account.Reads, &d, req):
	case req.Code != proto.CodeGet && req.Code != proto.CodeTTL:
		p.rangeRead(d, req, terms.Settled)
	case p.get(d, req):
		gets := p.shard.gets.Waiting()
		gets[len(gets)-1].setTime(terms.Settled)
	}
}

// admit decides whether a read may begin. l may be nil.
func (l *localReads) admit(req *proto.Request, delayed bool) (terms localread.Terms, outcome secondaryread.Outcome) {
	if l == nil || !l.p.settings.LocalReads || !l.p.available() || l.p.replica.Role() != consensus.Secondary {
		return terms, secondaryread.NoLease
	}
	p, now := l.p, l.p.shard.recent()
	hash, ok := hashOfLocalRead(req)
	if !ok || p.settings.Deny.Reads || p.checkHash(req) != proto.ErrOK {
		return terms, secondaryread.Unsupported
	}
	if l.holder == nil && !l.startHolding() {
		return terms, secondaryread.Store
	}
	l.holder.readAt = now
	terms, outcome = l.lease(now)
	if outcome == secondaryread.NoLease {
		l.requestLease(now)
	}
	if outcome == secondaryread.Answered {
		outcome = l.holder.keys.Check(p.replica, hash)
	}
	if outcome == secondaryread.Answered && p.throttles != nil && !delayed &&
		!p.throttles.LocalRead(p.shard.loop.Now(), p.shard.loop.WallMicros()/1e6, p.app.MaxReplicaCount) {
		outcome = secondaryread.RateLimit
	}
	return terms, outcome
}

// hashOfLocalRead returns the hash of a read's only hash key, if a secondary may answer it.
func hashOfLocalRead(req *proto.Request) (hash uint64, ok bool) {
	switch req.Code {
	case proto.CodeGet, proto.CodeTTL, proto.CodeMultiGet:
		return rrdb.RequestHash(req.Code, req.Args)
	case proto.CodeRedisRead:
		var m proto.RedisRequest
		if m.DecodeArgs(req.Args) == nil && redis.AtSecondary(&m) {
			return proto.KeyHash(m.HashKey), true
		}
	}
	return 0, false
}

// startHolding begins to follow the intents, and reports whether the store allows that now.
func (l *localReads) startHolding() bool {
	p := l.p
	store := p.settled()
	if store == nil || p.committed.Len() > 0 {
		return false
	}
	h := &leaseHolder{sinceEpoch: p.FreshEnv().NowEpoch}
	l.holder = h
	p.unquiesce()
	p.RunAsync(p.shard.node.background, func() func() {
		intents, err := secondaryread.ReadIntents(store)
		return func() {
			if err == nil {
				h.keys.Load(intents)
			} else if l.holder == h {
				l.holder = nil
				p.StoreFailed(err)
			}
		}
	})
	return true
}

// lease returns the terms of the read lease at now, if the replica may answer by it.
func (l *localReads) lease(now int64) (localread.Terms, secondaryread.Outcome) {
	p := l.p
	if l.holder == nil || !p.available() {
		return localread.Terms{}, secondaryread.NoLease
	}
	encoded, leased := p.replica.ReadLease(now)
	terms, valid := localread.ParseTerms(encoded, p.partitions())
	switch {
	case !leased || !valid:
		return terms, secondaryread.NoLease
	case p.committed.Behind():
		return terms, secondaryread.Store
	}
	return terms, secondaryread.Answered
}

func (l *localReads) requestLease(now int64) {
	if l.p.replica.WantsReadLease(now) {
		l.message = l.holder.usage.Append(l.message[:0])
		l.holder.usage = localread.Usage{}
		l.p.step(&consensus.Event{Kind: consensus.EventRequestReadLease, Batch: l.message})
	}
}

// renew is called at each tick of a holder.
func (l *localReads) renew() {
	now := l.p.shard.recent()
	if now-l.holder.readAt >= leaseIdleTime || !l.p.available() {
		l.holder = nil
		return
	}
	l.requestLease(now)
	l.p.unquiesce()
}

// release gives the lease back, so that the removal of this replica need not wait. l may be nil.
func (l *localReads) release() {
	if l != nil && l.holder != nil && l.p.life.Open() {
		l.holder = nil
		l.p.step(&consensus.Event{Kind: consensus.EventReleaseReadLease})
	}
}

// completeEnv prepares the environment of a local read, which has the settled time. That must not
// advance, but the durations in a reply count from the present.
func (l *localReads) completeEnv(env *rrdb.Env) {
	env.Follow(nil)
	terms, _ := l.lease(0)
	env.Lag = max(min(l.p.nowMillis(), terms.Horizon)-env.Now(), 0)
}

// localResult describes a read that has finished at a secondary.
type localResult struct {
	judged    uint32 // rrdb.Env.NowEpoch of the read
	liveUntil int64  // see keystore.Stored.LiveUntil
	mayMiss   bool   // The result depends on the absence of a record.
}

// verdict decides whether a result may be returned. now is a fresh reading of the clock.
func (l *localReads) verdict(r localResult, now int64) secondaryread.Outcome {
	terms, outcome := l.lease(now)
	if outcome == secondaryread.Answered && (!terms.Outlives(r.liveUntil) || r.mayMiss && l.droppedAfter(r.judged, now)) {
		return secondaryread.Expiry
	}
	return outcome
}

// droppedAfter reports whether a compaction may have dropped a record that was alive in a second.
func (l *localReads) droppedAfter(judged uint32, now int64) bool {
	sh := l.p.shard
	// Compactions use this server's clock, so the call into the store is rarely needed.
	if engine.EpochSeconds(sh.loop.WallMicros()+(now-sh.turnStart())/1e3) <= judged {
		return false
	}
	return max(l.holder.sinceEpoch, l.p.committed.Upkeep().DroppedExpiry()) > judged &&
		!plantedbug.Is(localread.IgnoreCompactions)
}

// count records the outcome of a read, and the size of its reply. l may be nil.
func (l *localReads) count(outcome secondaryread.Outcome, bytes int) {
	if l == nil {
		return
	}
	l.outcomes[outcome]++
	if outcome == secondaryread.Answered && l.holder != nil {
		l.holder.usage.Reads++
		l.holder.usage.Bytes += int64(bytes)
	}
}

// allows reports whether a result may be returned, and counts a refusal.
func (l *localReads) allows(r localResult, now int64) bool {
	outcome := l.verdict(r, now)
	if outcome != secondaryread.Answered {
		l.count(outcome, 0)
	}
	return outcome == secondaryread.Answered
}

// allowsGet is allows for the lookup of a get, which may have to go on in a lane.
func (l *localReads) allowsGet(env *rrdb.Env, found engine.Outcome, value []byte, now int64) bool {
	r := localResult{judged: env.NowEpoch}
	if v, alive, _ := env.Live(found, value); !alive {
		r.mayMiss = found != engine.WouldBlock // chunks may have replaced an expired string
	} else if v.Expire != 0 {
		r.liveUntil = keystore.RecordLiveUntil(env, value)
	}
	return l.allows(r, now)
}

// allowsRange is allows for a read of several records.
func (l *localReads) allowsRange(j *rangeJob, now int64) bool {
	read, ok := j.read.(rrdb.Expiring)
	switch {
	case j.state == rrdb.Failed:
		l.count(secondaryread.Store, 0)
		if !errors.Is(j.err, rrdb.ErrTooLong) {
			l.p.StoreFailed(j.err)
		}
	case !ok || j.ballot != l.p.replica.Ballot(): // its key was checked against another window
		l.count(secondaryread.NoLease, 0)
	default:
		return l.allows(localResult{judged: j.judged, liveUntil: read.LiveUntil(), mayMiss: true}, now)
	}
	return false
}
