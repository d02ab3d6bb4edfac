package shard

import (
	"cmp"
	"time"

	"pegasus/consensus/txn"
	"pegasus/engine"
	"pegasus/engine/rrdb"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/writepath"
)

// This file chooses the time by which a read judges expiry. That time is never before the read's
// arrival, and always before the deadline of a write in flight that has found one of its keys alive
// (writepath/overdue.go). The read waits until there is such a time, and so only for writes that
// were in flight when it arrived.

// heldReads are the reads of a partition that wait for overdue writes. They share the limits of
// throttled requests.
type heldReads struct {
	list []heldRead
	// The state of the writes when the list was last examined.
	liveUntil int64
	unfenced  bool
}

type heldRead struct {
	dest    session.Dest
	req     *proto.Request
	scope   writepath.Scope
	arrived int64 // Unix milliseconds
}

// heldReadsReview is how often held reads are examined, besides after commits.
const heldReadsReview = 10 * time.Millisecond

func (p *partition) nowMillis() int64 { return p.shard.loop.WallMicros() / 1e3 }

// holdsRead takes over an admitted read that must wait, and reports whether it did.
func (p *partition) holdsRead(d *session.Dest, req *proto.Request) bool {
	if req.Backup || !p.writes.MayLimitReads(p.nowMillis()) || plantedbug.Is(txn.ReadsIgnoreRenewals) {
		return false
	}
	sh, r := p.shard, heldRead{dest: *d, arrived: p.nowMillis()}
	if req.Code != proto.CodeBatchGet {
		r.scope.Hash, r.scope.Known = rrdb.RequestHash(req.Code, req.Args)
	}
	if p.fenced() && p.writes.ReadLimit(r.scope, r.arrived) == r.arrived {
		return false
	}
	if !sh.delayed.Take(p.gpid.App, len(req.Args)) {
		p.account.Shed(fairshare.QueueFull)
		sh.replies.Fail(&session.Call{Dest: *d, To: req.ReplyTo()}, proto.ErrBusy)
		return true
	}
	if p.held == nil {
		p.held = new(heldReads)
		sh.loop.After(heldReadsReview, p.reviewHeldReads)
	}
	r.req = keep(req)
	p.held.list, p.held.liveUntil, p.held.unfenced = append(p.held.list, r), p.writes.LiveUntil(), p.writes.Unfenced()
	return true
}

// fenced is writepath.Writer.Fence, except that it proposes nothing while a split holds writes.
func (p *partition) fenced() bool {
	return !p.writes.Unfenced() || p.mayWrite() && !(featureReplica{p}).HoldsWrites() && p.writes.Fence()
}

func (p *partition) reviewHeldReads() {
	p.resumeReads()
	if len(p.held.list) == 0 {
		p.held = nil
	} else {
		p.shard.loop.After(heldReadsReview, p.reviewHeldReads)
	}
}

// resumeReads serves the held reads that need wait no longer, and refuses those that are too late.
func (p *partition) resumeReads() {
	sh, list := p.shard, p.held.list
	p.held.list, p.held.liveUntil, p.held.unfenced = nil, p.writes.LiveUntil(), p.writes.Unfenced()
	waiting, now, fenced := list[:0], p.nowMillis(), len(list) == 0 || p.fenced()
	for _, r := range list {
		at := p.writes.ReadLimit(r.scope, now)
		held := (!fenced || at < min(r.arrived, now)) && p.mayWrite()
		if held && !r.dest.Expired(sh.recent()) {
			waiting = append(waiting, r)
			continue
		}
		sh.delayed.Leave(p.gpid.App, len(r.req.Args))
		switch {
		case held:
			sh.replies.Fail(&session.Call{Dest: r.dest, To: r.req.ReplyTo()}, proto.ErrBusy)
		case !p.admitted(r.dest, r.req, p.admitRead(r.req, true)), p.txns != nil && p.txns.Holds(r.dest, r.req):
		case p.local != nil && p.local.holdsRead(&r.dest, r.req):
		case r.req.Code != proto.CodeGet && r.req.Code != proto.CodeTTL:
			p.rangeRead(r.dest, r.req, at)
		case p.get(r.dest, r.req):
			gets := sh.gets.Waiting()
			gets[len(gets)-1].setTime(at)
		}
	}
	clear(list[len(waiting):])
	p.held.list = append(waiting, p.held.list...)
}

// walkTime returns the time by which a read of many hash keys judges expiry beside transactions. It
// has not waited for those that were prepared after its arrival, and may have found a key alive.
func (p *partition) walkTime(d *session.Dest, req *proto.Request, at int64) int64 {
	if req.Code == proto.CodeScan && p.txns.Overdue() {
		return 1 // a scanner keeps the time of its previous batch
	}
	arrived := p.nowMillis() - (p.shard.turnStart()-d.At)/1e6
	return min(cmp.Or(at, arrived), arrived)
}

// envAt is FreshEnv with an earlier time in Unix milliseconds, valid until the next call on this
// loop.
func (p *partition) envAt(at int64) *rrdb.Env {
	env := &p.shard.earlierEnv
	*env = *p.FreshEnv()
	env.SetNow(at)
	return env
}

// compactedSince reports whether a read may have missed a record that was alive by its time,
// because a compaction has dropped it as expired. A write may have renewed that record. viewed is
// the time on the server's clock by which the read had its view of the store.
func (p *partition) compactedSince(judged uint32, viewed int64) bool {
	sh := p.shard
	if p.writes.LiveUntil() == 0 { // a read in this turn has seen every renewal
		viewed = min(viewed, sh.turnStart())
	}
	epochAt := func(t int64) uint32 { return engine.EpochSeconds(sh.loop.WallMicros() + (t-sh.turnStart())/1e3) }
	if epochAt(viewed) <= judged {
		return false
	}
	dropped := p.committed.Upkeep().DroppedExpiry()
	return judged < dropped && dropped <= epochAt(sh.recent()) // a later one is from a wrong clock
}
