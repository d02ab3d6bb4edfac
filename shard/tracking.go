package shard

import (
	"time"

	"pegasus/engine"
	"pegasus/engine/redis"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/redis/redisport"
	"pegasus/shard/internal/redis/tracking"
	"pegasus/shard/internal/request/session"
)

// This file connects package tracking to the loops and the primaries.

// trackingLoop implements tracking.Loop.
type trackingLoop struct{ featureHost }

// Call sends a REDIS_TRACK in the server's own name, because it serves the clients of all users.
func (l trackingLoop) Call(address string, g proto.GPID, r *tracking.Request, done func(*tracking.Response)) {
	sh := l.sh
	if address == sh.node.redis.Address {
		owner := sh.node.owner(g)
		owner.call(func() {
			serveTracking(owner.partitions[g], r, func(answer *tracking.Response) { sh.call(func() { done(answer) }) })
		})
		return
	}
	req := proto.Request{Code: proto.CodeRedisTrack, GPID: g, TimeoutMS: int32(tracking.Silence.Milliseconds()), Args: proto.AppendArgs(nil, r, 1)}
	sh.relays.Call(address, true, &req, func(result []byte) {
		answer := new(tracking.Response)
		if result == nil || proto.UnmarshalArgs(result, answer) != nil {
			answer = nil
		}
		done(answer)
	})
}

// Tracking returns the subscriptions of the connection's loop.
func (r *redisClient) Tracking() *tracking.Hub { return &r.sh.tracking }

// OnLoop runs fn on the connection's loop. Any goroutine may call it.
func (r *redisClient) OnLoop(fn func()) { r.sh.call(fn) }

// serveRedisTrack takes a REDIS_TRACK.
func serveRedisTrack(p *partition, d session.Dest, req *proto.Request) {
	sh, c := p.shard, &session.Call{Dest: d, To: req.ReplyTo()}
	var r tracking.Request
	switch {
	case !sh.auth.May(c, req.Code.Need(), req.Code.String(), ""):
	case proto.UnmarshalArgs(req.Args, &r) != nil:
		sh.replies.Fail(c, proto.ErrInvalidParameters)
	default:
		serveTracking(p, &r, func(answer *tracking.Response) { sh.replies.Answer(c, answer) })
	}
}

// serveTracking passes a request to a primary. p may be nil.
func serveTracking(p *partition, r *tracking.Request, reply func(*tracking.Response)) {
	switch {
	case p == nil:
		reply(&tracking.Response{})
	case r.Barrier && p.txns != nil: // an acknowledged transaction may still be an intent here
		p.txns.AfterIntents(func(ok bool) {
			if ok {
				trackAtPrimary(p, r, reply)
			} else {
				reply(&tracking.Response{})
			}
		})
	default:
		trackAtPrimary(p, r, reply)
	}
}

func trackAtPrimary(p *partition, r *tracking.Request, reply func(*tracking.Response)) {
	c, opens := p.caches, r.Operation == tracking.Open
	if c != nil && !c.valid() {
		c = nil
	}
	if opens && (!servesCaches(p) || !p.mayRead(false) || r.Table != p.permits.Table.Name || r.Partitions != p.partitions()) ||
		!opens && c == nil || r.Barrier && !p.mayRead(false) {
		reply(&tracking.Response{})
		return
	}
	// A broadcast reports the expiry of every key that is read, so the primary takes all reads.
	if len(r.Prefixes) > 0 && !p.local.endLeases() {
		p.shard.loop.After(leasePause, func() { serveTracking(p, r, reply) })
		return
	}
	if c == nil {
		c = newClientCaches(p)
	}
	c.Serve(r, p.shard.loop.Now(), reply)
	p.env.TracksExpiry = c.Broadcasts()
}

// clientCaches connects the caches of Redis clients to their primary. A partition has one only while
// a port subscribes to it, and for as long as its basis stays the same.
type clientCaches struct {
	p *partition
	redisport.Caches
	basis     cacheBasis
	flushedAt int64
}

// cacheBasis is the state of a primary whose change can alter its keys without one of its mutations.
type cacheBasis struct {
	reign      int
	partitions int32
	table      string
	defaultTTL uint32
}

func cacheBasisOf(p *partition) cacheBasis {
	return cacheBasis{p.reigns, p.partitions(), p.permits.Table.Name, p.settings.DefaultTTL}
}

// servesCaches is false for a table that denies reads, because another may be replacing it.
func servesCaches(p *partition) bool { return p.mayWrite() && !p.settings.Deny.Reads }

// ruledCacheLife is the time between flushes in a table whose compactions may delete any record.
const ruledCacheLife = time.Minute

func newClientCaches(p *partition) *clientCaches {
	loop := p.shard.loop
	c := &clientCaches{p: p, basis: cacheBasisOf(p), flushedAt: loop.Now()}
	c.Table = tracking.NewTable(&p.permits.Table, p.shard.opts.Limits.memory.Account(membudget.Tracking, p.account.Owner))
	p.caches = c
	loop.After(tracking.Interval, c.sweep)
	return c
}

// valid reports whether this replica still sees all changes of the keys. If not, it ends the
// sessions.
func (c *clientCaches) valid() bool {
	if servesCaches(c.p) && cacheBasisOf(c.p) == c.basis {
		return true
	}
	c.end()
	return false
}

func (c *clientCaches) end() {
	c.p.caches, c.p.env.TracksExpiry = nil, false
	c.Close()
}

func (c *clientCaches) sweep() {
	p := c.p
	if p.caches != c || !c.valid() {
		return
	}
	loop := p.shard.loop
	if p.settings.Rules != nil && loop.Now()-c.flushedAt >= int64(ruledCacheLife) {
		c.flushedAt = loop.Now()
		c.ChangedAll()
	}
	c.Sweep(loop.Now(), c.nowMillis(), p.mayReadAt(false, p.shard.clock()))
	if c.Empty() {
		c.end()
		return
	}
	p.env.TracksExpiry = c.Broadcasts()
	loop.After(tracking.Interval, c.sweep)
}

func (c *clientCaches) nowMillis() int64 { return c.p.shard.loop.WallMicros() / 1e3 }

// changes is Changes, or 0 if c is nil.
func (c *clientCaches) changes() uint64 {
	if c == nil {
		return 0
	}
	return c.Changes()
}

// answered records the keys of a REDIS_READ. since is the result of changes when it began.
func (c *clientCaches) answered(read rrdb.Read, since uint64) {
	if r, ok := read.(interface{ TakeAccess() *redis.Access }); ok {
		if a := r.TakeAccess(); a != nil {
			c.Answered(a, since)
		}
	}
}

// got records the expiry of a record that a GET has found.
func (c *clientCaches) got(raw, stored []byte, env *rrdb.Env) {
	if v, err := engine.ParseValue(env.DataVersion, stored); err == nil && c.Broadcasts() {
		if v.Expire == 0 && env.DefaultTTL != 0 { // a compaction may apply it at any time
			v.Expire = env.NowEpoch + env.DefaultTTL
		}
		c.Got(raw, v)
	}
}

// gate returns the function that delays the reply to a write until the writer's loop has its
// invalidations, or nil if it need not wait. c and a may be nil.
func (c *clientCaches) gate(a *redis.Access) redisport.Gate {
	if c == nil || a == nil || !a.Awaited {
		return nil
	}
	return func(reply func()) { c.AfterDelivery(a.By.Subscription, reply) }
}

// TrackReads implements writepath.Replica.
func (p *partition) TrackReads(a *redis.Access) {
	if c := p.caches; c != nil {
		c.Answered(a, c.Changes())
	}
}
