package shard

import (
	"bytes"
	"maps"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/consensus/split"
	"pegasus/engine/redis"
	"pegasus/engine/rrdb"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/tableenv"
)

// configureTable takes over a table's description. It is idempotent.
func (p *partition) configureTable(app *proto.AppInfo) {
	p.assigned.described = p.shard.node.clock.Now().UnixMilli()
	if p.app.Envs != nil && maps.Equal(p.app.Envs, app.Envs) && p.app.PartitionCount == app.PartitionCount &&
		p.app.AtomicIdempotent == app.AtomicIdempotent && p.app.MaxReplicaCount == app.MaxReplicaCount {
		p.app = *app
		p.permits.Describe(app)
		p.setMembers()
		p.shared.join()
		p.configureLocalReads()
		return
	}
	p.app = *app
	p.permits.Describe(app)
	if p.settings.DefaultTTL != 0 || p.settings.Rules != nil {
		p.env.FilteredUntilUS = max(p.env.TimestampUS, p.shard.node.clock.Now().UnixMicro())
	}
	p.settings = tableenv.Parse(app.Envs)
	p.settings.ValidateHash = p.validates()
	p.setSlowAfter()
	p.throttles = newRateLimits(&p.settings, max(p.partitions(), 1))
	p.env.DefaultTTL, p.env.Rules = p.settings.DefaultTTL, p.settings.Rules
	p.env.RawCopy, p.env.CopiedUntilUS = p.settings.RawCopy, p.settings.CopiedUntilUS
	p.env.RedisSlots, p.env.RedisSingle = app.RedisSlots(), app.RedisLayout() == proto.LayoutSingle
	p.env.RedisSpread = app.RedisLayout() == proto.LayoutSpread
	events, _ := redis.ParseEventClasses(app.Envs[redis.EnvNotifications]) // none if invalid
	p.env.RedisEvents, p.env.RedisChunkAbove = uint16(events), p.settings.ChunkAbove
	p.env.Limits.IterationTime = p.shard.opts.Reads.IterationTime
	if p.settings.HasIteration {
		p.env.Limits.IterationTime = p.settings.IterationTime
	}
	p.env.AtomicIdempotent = app.AtomicIdempotent != nil && *app.AtomicIdempotent
	p.env.PartitionVersion = p.tableOptions().PartitionVersion
	p.updateStoreOptions()
	p.cacheRows()
	if p.life.Open() {
		p.tune()
		p.compact.StartIfDue(&p.settings.Compaction, p.shard.node.clock.Read())
		p.tickFilterPass(p.shard.node.clock.Read())
	}
	p.setMembers()
	p.shared.join()
	p.configureLocalReads()
}

// setMembers tells the replica how many members the table wants and how many a write needs.
func (p *partition) setMembers() {
	if p.replica == nil {
		return
	}
	want := int(p.app.MaxReplicaCount)
	p.replica.SetMembers(want, consensus.MinMembers(want, int(p.shard.tables[p.gpid.App].MinReplicas)))
	p.unquiesce()
}

// tune gives the store what the table wants of it, in the background. What changes meanwhile comes after it. A store that is opened
// before the loops run is tuned by the first tick, which also tries again what failed.
func (p *partition) tune() {
	want := p.settings.Tuning
	if want.WriteBufferBytes == 0 {
		want.WriteBufferBytes = p.shard.opts.Store.WriteBufferBytes
	}
	if p.tuning || !p.life.Open() || want == p.tuned || p.shard.loop == nil {
		return
	}
	// The store takes no writes meanwhile, and reads need those that clients know of.
	if p.settle(); !p.life.Open() {
		return
	}
	p.tuning = true
	store := p.committed.Upkeep()
	p.RunAsync(p.shard.node.background, func() func() {
		err := store.Tune(want)
		return func() {
			p.tuning = false
			if err != nil {
				p.shard.logger.Error("cannot apply the settings of the table to its store", zap.Stringer("gpid", p.gpid), zap.Error(err))
				p.StoreFailed(err)
				return
			}
			p.tuned = want
			p.tune()
		}
	})
}

// denies reports whether the table's settings deny a request.
func (p *partition) denies(req *proto.Request) bool {
	return req.Code.IsWrite() && p.settings.Deny.Writes || req.Code.IsRead() && p.settings.Deny.Reads
}

// admitRead makes the checks of a read in the order of spec rrdb 6. A request that was delayed is not counted again.
func (p *partition) admitRead(req *proto.Request, delayed bool) throttleVerdict {
	if p.settings.Deny.Reads {
		return throttleVerdict{Err: proto.ErrInvalidState, Silent: p.settings.Deny.Silent}
	}
	if v := p.checkHash(req); v != proto.ErrOK {
		return throttleVerdict{Err: v}
	}
	if !p.mayRead(req.Backup) {
		return throttleVerdict{Err: proto.ErrInvalidState}
	}
	if p.split != nil && p.split.holdsBack(req) {
		return p.split.delay()
	}
	if p.local != nil && p.local.waitsForClock() {
		return throttleVerdict{After: leasePause}
	}
	if p.throttles != nil {
		return p.throttles.Read(p.shard.loop.Now(), p.shard.loop.WallMicros()/1e6, req, delayed).counted(&p.throttled.reads)
	}
	return throttleVerdict{}
}

// admitWrite makes the checks of a write in the order of spec rrdb 6.
func (p *partition) admitWrite(req *proto.Request, delayed bool) throttleVerdict {
	// A bulk load runs on the word of an operator, who limits clients with what follows.
	loads := req.Code == proto.CodeBulkLoad && !rrdb.IsCopy(req.Args)
	if p.settings.Deny.Writes && (!loads || p.settings.Block.Lease != 0) {
		return throttleVerdict{Err: proto.ErrInvalidState, Silent: p.settings.Deny.Silent}
	}
	// A replica that has just been opened may not know yet that its table is no longer a copy.
	if p.settings.BatchedCopy && p.mayWrite() && !proto.IsCopyLoad(req.Code, req.Args) {
		return throttleVerdict{Err: proto.ErrOperationDisabled}
	}
	if p.exceedsWriteLimit(req) {
		return throttleVerdict{Err: proto.ErrInvalidData}
	}
	if v := p.checkHash(req); v != proto.ErrOK {
		return throttleVerdict{Err: v}
	}
	if !p.mayWrite() {
		return throttleVerdict{Err: proto.ErrInvalidState}
	}
	if p.split != nil && p.split.holdsBack(req) {
		return p.split.delay()
	}
	if p.local != nil && p.local.waitsForClock() {
		return throttleVerdict{After: leasePause}
	}
	if p.lacksSpaceFor(req) {
		return throttleVerdict{Err: proto.ErrDiskInsufficient}
	}
	if loads && p.needsBackpressure() {
		return throttleVerdict{Err: proto.ErrBusy}
	}
	if p.throttles != nil && !delayed && !loads {
		return p.throttles.Write(p.shard.loop.WallMicros()/1e6, req, bodyLen(req)).counted(&p.throttled.writes)
	}
	return throttleVerdict{}
}

// bodyLen is the length of a request's body as the limit on writes counts it: with the message begin of a thrift frame.
func bodyLen(req *proto.Request) int {
	if req.Framing == proto.FramingRDSN {
		return len(req.Args)
	}
	const messageBegin = 4 + 4 + 4 // version and type, length of the name, seqid
	return messageBegin + len(req.Name) + len(req.Args)
}

// checkHash makes sure, when the table asks for it, that the client and the replica agree on the partition of the key.
func (p *partition) checkHash(req *proto.Request) proto.ErrCode {
	if !p.settings.ValidateHash {
		return proto.ErrOK
	}
	version := p.env.PartitionVersion
	switch {
	case p.own == split.Unknown:
		return proto.ErrInvalidState // it learns, and the client has to find out who serves
	case version == -1:
		return proto.ErrSplitting
	case req.Code == proto.CodeGetScanner && p.splitUnknown():
		return proto.ErrParentPartitionMisused // a full scan would miss the keys of the other half
	}
	hash, known := req.Hash, true
	if hash == 0 { // released clients of before August 2021 send none
		hash, known = rrdb.RequestHash(req.Code, req.Args)
	}
	if known && int64(hash&uint64(version)) != int64(p.gpid.Part) {
		return proto.ErrParentPartitionMisused
	}
	return proto.ErrOK
}

// refuses denies a request for a partition if its client lacks the permission. p is nil if the
// replica is not on this server: then an authenticated client gets a routing error, or the server
// that the request is relayed to decides.
func (sh *Shard) refuses(p *partition, d session.Dest, req *proto.Request) bool {
	g := sh.node.guard
	if p == nil {
		if g.Unrestricted(d.Who) || d.Who != nil {
			return false
		}
	} else if p.permits.Allows(g, d.Who, req, sh.tables, p.FreshEnv) {
		return false
	} else if d.Who != nil && req.Code != proto.CodeClearScanner && p.mayHaveStaleName(req) {
		sh.replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, proto.ErrObjectNotFound)
		return true
	}
	target := ""
	if p != nil {
		target = p.app.AppName
	}
	if req.Code == proto.CodeClearScanner { // there is no reply
		sh.replies.Silence(&d)
	} else {
		sh.replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, proto.ErrACLDeny)
	}
	sh.auth.AuditDenial(&d, req.Code.String(), target)
	return true
}

// mayHaveStaleName reports whether a client may have asked for the table by another name than the
// one that decides about its rights here. A merge exchanges the names of a table and its copy, and
// clients and replicas learn of that at different times.
func (p *partition) mayHaveStaleName(req *proto.Request) bool {
	return p.app.Status == proto.AppDropped || p.settings.BatchedCopy && !proto.IsCopyLoad(req.Code, req.Args)
}

// delay holds a throttled request, or its rejection, until it is due. It never blocks; beyond a
// limit a request is rejected at once.
func (sh *Shard) delay(d session.Dest, req *proto.Request, v throttleVerdict) {
	table := req.GPID.App
	if v.Err != proto.ErrOK {
		c := session.Call{Dest: d, To: req.ReplyTo()}
		if !sh.delayed.Take(table, 0) {
			sh.replies.Fail(&c, v.Err)
			return
		}
		sh.loop.After(v.After, func() {
			sh.delayed.Leave(table, 0)
			sh.replies.Fail(&c, v.Err)
		})
		return
	}
	size := len(req.Args) + len(req.Name) + len(req.Header)
	if !sh.delayed.Take(table, size) {
		sh.ledger.Account(table).Shed(fairshare.QueueFull)
		sh.replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, proto.ErrBusy)
		return
	}
	later := keep(req)
	sh.loop.After(v.After, func() {
		sh.delayed.Leave(table, size)
		sh.admit(d, later, true)
	})
}

// keep copies a request, whose byte slices are valid only during the call that delivered it.
func keep(req *proto.Request) *proto.Request {
	k := *req
	k.Args, k.Name, k.Header = largebuf.Keep(req.Args), bytes.Clone(req.Name), bytes.Clone(req.Header)
	k.User = nil // Dest has the principal
	return &k
}
