package shard

import (
	"time"

	"pegasus/consensus/mutlog"
	"pegasus/consensus/split"
	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/largebuf"
	"pegasus/netcore/loop"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/redis/blocking"
	"pegasus/shard/internal/redis/inspect"
	"pegasus/shard/internal/redis/redisport"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/redisserver"
)

// Redis clients have their own port on the loops. Their commands become ordinary requests, which go
// to the loop or the server that owns the partition.

func (n *Node) newRedis() *redisport.Port {
	o, limits := &n.opts.Redis, &n.opts.Limits
	return redisport.New(redisport.Config{
		Life: n.life, Node: n.id, NodeListen: n.opts.Listen, Advertised: n.advertised, Clock: n.clock,
		Redis:    redisport.Endpoint{Listen: o.Listen, Advertise: o.Advertise},
		Sentinel: redisport.Endpoint{Listen: o.SentinelListen, Advertise: o.SentinelAdvertise},
		Home:     &n.home, Metas: n.opts.Metas, Resolver: n.opts.resolver(),
	}, &redisserver.Server{
		Routes:  n.routes,
		Address: n.advertised.String(), Zone: n.opts.Zone, Tables: o.Tables, AllowFlush: o.Flush, Indexes: o.Indexes, GeoLayout: o.Layout,
		MaxPendingCommands: limits.MaxInFlight, Release: Version, Readiness: n.readiness.State,
		MaxBytes: redisserver.MaxCommand(limits.MaxFrame, limits.MaxWrite), MaxValue: limits.MaxRedisWrite,
		ClusterVersion: n.cluster.Version, Memory: limits.memory, Limits: limits.Time,
	})
}

func newRedisBroker(sh *Shard) *redisport.Broker {
	n := sh.node
	if n.brokers.Inspection == nil {
		n.brokers.Inspection = &inspect.Server{
			Address: n.address.String(), Syncs: n.opts.Log.Sync == mutlog.SyncGroup, Slow: n.slow, Stalls: n.stalls, Memory: sh.opts.Limits.memory,
		}
	}
	return n.brokers.Add(redisport.Loop{
		Keyspace: &sh.mutations.Keyspace, ReplyTimeout: sh.opts.Limits.Time.Reply,
		Auth: &sh.auth, Peers: sh.peers, Relays: sh.relays, Stopped: func() bool { return sh.stopped },
		Ledger: sh.ledger, Memory: sh.opts.Limits.memory, Clock: func() int64 { return sh.loop.Now() },
		Timer: func(d time.Duration, fn func()) (cancel func()) {
			id := sh.loop.After(d, fn)
			return func() { sh.loop.Cancel(id) }
		},
	})
}

// redisClient completes the host of a redisserver.Conn with the methods of the data path.
type redisClient struct {
	redisport.Client
	sh    *Shard
	frame []byte
	soon  bool // listed in Shard.redis
}

// Send routes a request to this loop, another loop or another server.
func (r *redisClient) Send(c *redisserver.Call, g proto.GPID, address string) {
	sh := r.sh
	req := proto.Request{
		Framing: proto.FramingTHFT0, Code: c.Code, GPID: g, Hash: c.Hash, Seq: uint64(uint32(c.Seq)),
		TimeoutMS: c.TimeoutMS(), ID: c.ID, Args: c.Args, Local: c.Local,
	}
	r.State.Received(&req)
	d := session.Dest{Ref: r.Session.Ref(), Shard: sh.id, At: sh.turnStart()}
	d.SetUnread(sh.lag.TakeWait())
	if r.Session.Closing() { // PrincipalOf would count a closed session as anonymous for ever
		d.Who = r.State.Who
	} else if sh.node.logins() {
		d.Who = sh.auth.PrincipalOf(r.Session, r.State, &req)
	}
	if address != sh.node.redis.Address {
		sh.relays.Ask(address, d, &req)
		return
	}
	owner := proto.Placement(g, len(sh.node.shards))
	if owner == sh.id {
		sh.serve(d, &req)
		return
	}
	sh.stats.Forwarded++
	if largebuf.Is(c.Args) {
		sh.forwards.AddLarge(owner, &d, req)
		return
	}
	frame, mark := proto.AppendRequest(r.frame[:0], c.Code, g, c.Seq, req.TimeoutMS, c.Hash)
	if c.Local {
		proto.MarkLocalRead(frame, mark)
	}
	r.frame = proto.FinishRequest(append(c.ID.Append(frame), c.Args...), mark)
	sh.forwards.Add(owner, &d, false, r.frame)
	if cap(r.frame) > maxKeptFrame {
		r.frame = nil
	}
}

// TakesLocalRead implements redisserver.Host.
func (r *redisClient) TakesLocalRead(address string, g proto.GPID) bool {
	return r.sh.relays.TakesLocalRead(address, g)
}

// offerToRedis makes sure that the routes of this server's Redis port know a secondary that may
// answer its reads. It is called every second.
func (p *partition) offerToRedis() {
	if n := p.shard.node; n.redis != nil && p.status() == proto.PSSecondary && p.app.LocalReads() {
		n.routes.ExpectLocalReads(p.app.AppName, p.gpid, n.redis.Address)
	}
}

// Cancel implements redisserver.Host.
func (r *redisClient) Cancel(seq int32) {
	r.sh.replies.Abandon(&session.Dest{Ref: r.Session.Ref(), Shard: r.sh.id}, uint64(uint32(seq)))
	r.sh.relays.Cancel()
}

// WriteIDs implements redisserver.Host.
func (r *redisClient) WriteIDs() *redisserver.WriteIDs {
	if r.sh.node.cluster.Version() < clusterversion.Receipts {
		return nil
	}
	return &r.sh.writeIDs
}

// maxKeptFrame bounds the memory that a connection keeps.
const maxKeptFrame = 16 << 10

// keepRedisOrder delays a Redis command behind earlier ones that table throttling or a split has delayed,
// so that the commands of a connection stay in order.
func (p *partition) keepRedisOrder(req *proto.Request, v throttleVerdict, delayed bool) throttleVerdict {
	if req.Code != proto.CodeRedisWrite || v.After == 0 && (delayed || v.Err != proto.ErrOK) {
		return v
	}
	if now := p.shard.loop.Now(); v.After > 0 || p.heldUntil > now {
		p.heldUntil = max(now+int64(v.After), p.heldUntil+1)
		v.After = time.Duration(p.heldUntil - now)
	}
	return v
}

func (r *redisClient) Soon() {
	if !r.soon {
		r.soon = true
		r.sh.redis = append(r.sh.redis, r)
		r.sh.loop.Again()
	}
}

// resumeRedis resumes the connections that could not continue while a reply was being delivered.
func (sh *Shard) resumeRedis() {
	list := sh.redis
	sh.redis = nil
	for _, r := range list {
		r.soon = false
		r.Conn.Resume()
	}
}

func (r *redisClient) After(d time.Duration, fn func()) { r.sh.loop.After(d, fn) }
func (r *redisClient) Now() int64                       { return r.sh.loop.Now() }
func (r *redisClient) Recent() int64                    { return r.sh.recent() }

// disconnectRedis ends a Redis session of an isolated server. Native clients follow the routing
// table instead, and closing their connections would only turn refusals into unknown outcomes.
func disconnectRedis(s *loop.Session) {
	if st, ok := s.State.(*session.State); ok {
		if r, ok := st.Front.(*redisClient); ok {
			r.Isolated()
		}
	}
}

// newEvents begins to collect the events of the Redis commands at a decree.
func newEvents(p *partition, d proto.Decree) redisport.Events {
	return redisport.Events{Broker: p.shard.pubsub, Primary: p, Table: &p.permits.Table, Numbered: p.settings.RedisNumbered, App: p.gpid.App, Decree: d}
}

// redisWaits connects the queues of blocked Redis commands to their primary. A partition has one
// only while commands wait, and for one reign and partition count.
type redisWaits struct {
	p *partition
	redisport.Waits
	reign      int
	partitions int32
}

// serveRedisWait takes a REDIS_WAIT.
func serveRedisWait(p *partition, d session.Dest, req *proto.Request) {
	sh, c := p.shard, session.Call{Dest: d, To: req.ReplyTo()}
	var r blocking.Request
	code := p.checkHash(req)
	switch {
	case code != proto.ErrOK:
	case !p.mayWrite():
		code = proto.ErrInvalidState
	case proto.UnmarshalArgs(req.Args, &r) != nil || r.Waiter == 0 || len(r.Key) > engine.MaxHashKeyLen:
		code = proto.ErrInvalidParameters
	case r.Queue != "" && sh.node.guard.Rights(d.Who, p.permits.Table)&proto.RightWrite == 0:
		code = proto.ErrACLDeny // a reader must not delay the consumers
		sh.auth.AuditDenial(&d, req.Code.String(), p.app.AppName)
	case !waitsOf(p).Queues.Wait(&r, c, sh.loop.Now()):
		code = proto.ErrBusy
	}
	if code != proto.ErrOK {
		sh.replies.Fail(&c, code)
	}
}

func waitsOf(p *partition) *redisWaits {
	if p.waits == nil || !p.waits.valid() {
		w := &redisWaits{p: p, reign: p.reigns, partitions: p.partitions()}
		w.Queues.Answer = func(c session.Call, r blocking.Response) { p.shard.replies.Answer(&c, &r) }
		p.waits = w
		p.shard.loop.After(blocking.SweepInterval, w.sweep)
	}
	return p.waits
}

// valid reports whether this replica still serves all keys of the queues. If not, it ends them, so
// that their commands look for the new primary.
func (w *redisWaits) valid() bool {
	p := w.p
	if p.mayWrite() && p.reigns == w.reign && p.partitions() == w.partitions {
		return true
	}
	w.Queues.Clear(func(c session.Call) { p.shard.replies.Fail(&c, proto.ErrInvalidState) })
	p.waits = nil
	return false
}

func (w *redisWaits) sweep() {
	if w.p.waits != w || !w.valid() {
		return
	}
	loop := w.p.shard.loop
	w.Queues.Sweep(loop.Now())
	if w.Queues.Empty() {
		w.p.waits = nil
	} else {
		loop.After(blocking.SweepInterval, w.sweep)
	}
}

// These methods complete reaper.Replica.

func (r featureReplica) Current() engine.Store {
	if !r.committed.Readable() {
		return nil
	}
	return r.Readable()
}

func (r featureReplica) TakesBackgroundWrites() bool {
	splitting := r.split.under() || r.settings.ValidateHash && (r.own == split.Unknown || r.env.PartitionVersion == -1)
	return !splitting && !r.settings.Deny.Writes && !r.settings.RawCopy && r.shortage() < datadir.Exhausted
}

func (r featureReplica) InFlight(proposedBy int64) bool {
	m := r.writes.Oldest()
	return m != nil && m != r.writes.Current && m.Proposed <= proposedBy || r.committed.Overfull()
}

func (r featureReplica) Reap(from int64) {
	if r.txns == nil || r.txns.Idle() {
		r.WriteInBackground(redis.ReapArgs(from))
	} else {
		r.txns.Reap(from)
	}
}

// WriteInBackground completes transactions.Replica.
func (r featureReplica) WriteInBackground(args []byte) {
	if r.split.under() || r.settings.Block.Lease != 0 { // either may have begun during a wait for locks
		return
	}
	call := session.Call{Dest: session.Dest{Shard: r.shard.id, At: r.shard.recent()}, To: proto.ReplyTo{Code: proto.CodeRedisWrite}}
	r.writes.Write(&call, proto.CodeRedisWrite, args)
}
