// Package relay forwards requests to the current primary for clients that do not know it yet.
//
// Apache Pegasus rejects such requests, and its Go client handles that badly: it asks the meta
// servers for the new primary, but retries the pending request at the old one until its deadline,
// and fails a scan. So a former primary relays the requests of sessions that it has served to the
// current primary, and relays the replies back.
//
// Likewise, a partition that was split relays the requests that now belong to its child.
//
// One request per session and partition is still rejected, and again every rejectInterval, because
// nothing else makes a client query the meta servers. Scans are not rejected, since that would end
// them, except those that would miss records of a split table; see StaleSessions.
//
// A relayed request is marked and is not relayed again: it would loop while the members disagree
// about the primary.
//
// The same links carry the commands of Redis clients to their primaries, and reads to secondaries
// (localreads.go). They avoid a server that is silent (health.go), and reach it through a third
// server if only the direct path is broken (detour.go).
package relay

import (
	"sync/atomic"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/login"
	"pegasus/netcore/loop"
	"pegasus/netcore/peer"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/request/session"
)

const (
	rejectInterval = 10 * time.Second
	// pipelineGrace is the further wait for the reply to a Redis command. Its time limit starts
	// again whenever another command of its connection is executed.
	pipelineGrace = 5 * time.Second
	idle          = time.Minute // after which a connection is closed
	cancelDelay   = 10 * time.Millisecond
	successorTTL  = 10 * time.Minute
	maxWaiting    = 14000 // pending reads, and writes, per server; see fairshare.Pool
)

// Config holds the parts of a shard that relays use.
type Config struct {
	Replies     *session.Replies
	Ledger      *fairshare.Ledger
	Server      []byte // advertised host:port, as replies carry it
	EachSession func(func(*loop.Session))
	// Find returns the address of a server.
	Find func(proto.NodeID) (proto.PeerNode, bool)
	// Identify returns the server at an address.
	Identify func(address string) (proto.NodeID, bool)
	// Intermediaries returns the other servers that can forward a detour.
	Intermediaries func() []proto.PeerNode
	// Suspect refreshes the routes to a silent server.
	Suspect func(address string)
	// Explain gets the requests that took SlowAfter nanoseconds or more, unless that is 0.
	Explain   func(Slow)
	SlowAfter *atomic.Int64

	Dial        login.Dial
	DialTimeout time.Duration
	MaxWait     time.Duration // timelimit.Limits.Relay
}

// Relays holds the relayed requests of a shard.
type Relays struct {
	Config
	cancelling                 bool // a timer will call sendCancellations
	Outdated                   StaleSessions
	loop                       peer.Host              // nil until Start
	links                      map[string]*link       // by address
	rejectedAt                 map[rejectionKey]int64 // loop time of each session's last rejection
	successors                 map[proto.GPID]successor
	counts                     map[int32]int32 // each table's partition count as clients see it
	refusedScans               uint32          // so far
	free                       []*call
	dialer                     *peer.Dialer // nil until the first link
	ticking, watching, stopped bool

	newConnection func(*link) connection
	watchFunc     func() // the method value, which would be allocated for each timer
}

// successor is the current primary of a partition that this node has led. It outlives the local replica.
type successor struct {
	node proto.NodeID
	seen int64 // loop time
}

type rejectionKey struct {
	ref   loop.Ref
	shard proto.ShardID // owner of the session
	gpid  proto.GPID
	scan  int64 // the rejected scan; 0 for a rejection about the primary
}

// anyScan stands for all scans of a session in a partition.
const anyScan = -1

// New makes the relays of a shard.
func New(c Config) *Relays {
	r := &Relays{Config: c, links: map[string]*link{}, rejectedAt: map[rejectionKey]int64{}, successors: map[proto.GPID]successor{}}
	r.counts = map[int32]int32{}
	r.newConnection, r.watchFunc = r.connect, r.watch
	return r
}

// Start gives the relays their loop.
func (r *Relays) Start(l peer.Host) { r.loop = l }

// SetSuccessor records the current primary of a partition that this node has led.
func (r *Relays) SetSuccessor(g proto.GPID, node proto.NodeID) {
	r.successors[g] = successor{node, r.loop.Now()}
}

// Pass relays a request to the primary of its partition. It returns false if the request must be
// rejected instead. quietly suppresses the rejections that make a client query the meta servers.
func (r *Relays) Pass(d session.Dest, req *proto.Request, quietly bool) bool {
	if !d.Known || d.Trace != 0 || req.Relayed || req.Local || !req.Code.IsWrite() && !req.Code.IsRead() {
		return false
	}
	now := r.loop.Now()
	h, ok := r.successors[req.GPID]
	if !ok {
		return false
	}
	if now-h.seen > int64(successorTTL) {
		delete(r.successors, req.GPID)
		return false
	}
	l := r.to(h.node)
	if l == nil || l.full(req) {
		return false
	}
	switch req.Code {
	case proto.CodeGetScanner, proto.CodeScan, proto.CodeClearScanner:
	default:
		if !quietly && r.dueForRejection(d, req.GPID, now) {
			return false
		}
	}
	l.submit(r.newCall(d, req), req)
	return true
}

// RejectedForSplit reports whether the child of a split may serve a request for its parent, because the
// session has had a rejection and so has queried the meta servers.
func (r *Relays) RejectedForSplit(d session.Dest, child proto.GPID) bool {
	if !d.Known || d.Trace != 0 || r.dueForRejection(d, child, r.loop.Now()) {
		return false
	}
	r.startTicking()
	return true
}

// RejectedScan reports whether a session's scan was rejected before, and records the rejection. For
// the invalid scan ID 0, it only reports whether any scan of the session was rejected recently.
func (r *Relays) RejectedScan(d session.Dest, g proto.GPID, scan int64) bool {
	key, now := rejectionKey{ref: d.Ref, shard: d.Shard, gpid: g, scan: anyScan}, r.loop.Now()
	if scan == 0 {
		at, ok := r.rejectedAt[key]
		return ok && now-at < int64(rejectInterval)
	}
	r.rejectedAt[key] = now
	key.scan = scan
	_, again := r.rejectedAt[key]
	r.rejectedAt[key] = now
	r.startTicking()
	return again
}

// dueForRejection reports whether a session is due for a rejection that makes it look up the primary.
func (r *Relays) dueForRejection(d session.Dest, g proto.GPID, now int64) bool {
	key := rejectionKey{ref: d.Ref, shard: d.Shard, gpid: g}
	if at, ok := r.rejectedAt[key]; ok && now-at < int64(rejectInterval) {
		return false
	}
	r.rejectedAt[key] = now
	return true
}

// Ask relays a request to the server at an address, regardless of which server has its partition.
func (r *Relays) Ask(address string, d session.Dest, req *proto.Request) {
	l := r.at(address)
	if l == nil || l.full(req) {
		r.Replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, proto.ErrBusy)
		return
	}
	l.submit(r.newCall(d, req), req)
}

// Call sends a request of this server to the server at an address, after the earlier ones. done
// gets the result, which is valid during the call, or nil after an error or a timeout. If the other
// server is believed to be alive, a connection is tried at once.
func (r *Relays) Call(address string, alive bool, req *proto.Request, done func(result []byte)) {
	r.CallWithPrefix(address, alive, nil, req, done)
}

// CallWithPrefix is Call for arguments in two pieces, so that a large req.Args needs no copy. It
// retains the prefix.
func (r *Relays) CallWithPrefix(address string, alive bool, prefix []byte, req *proto.Request, done func(result []byte)) {
	l := r.at(address)
	if l == nil || l.full(req) {
		done(nil)
		return
	}
	c := &call{done: func(result []byte, _ proto.ErrCode) { done(result) }, background: !alive || req.Code == proto.CodeRedisTrack}
	c.Who, c.prefix = member, prefix
	l.submit(c, req)
	if alive {
		l.conn.Hurry()
	}
}

var member = &access.Principal{Member: true}

// to returns the link to a node, or nil if its address is unknown.
func (r *Relays) to(node proto.NodeID) *link {
	info, ok := r.Find(node)
	if !ok {
		return nil
	}
	return r.at(info.Address.String())
}

// at returns the link to an address, or nil after Stop.
func (r *Relays) at(address string) *link {
	if l := r.links[address]; l != nil || r.stopped {
		return l
	}
	l := &link{relays: r, address: address, used: r.loop.Now()}
	l.local.refusals = map[proto.GPID]refusals{}
	l.conn = r.newConnection(l)
	r.links[address] = l
	l.conn.Start()
	r.startTicking()
	return l
}

func (r *Relays) startTicking() {
	if !r.ticking {
		r.ticking = true
		r.loop.After(time.Second, r.tick)
	}
}

// tick drops expired requests, rejections and idle links.
func (r *Relays) tick() {
	now := r.loop.Now()
	for address, l := range r.links {
		l.expire(now)
		if l.calls.len+len(l.queue) == 0 && now-l.used > int64(idle) {
			l.conn.Stop()
			l.up = false // it may be the detour of another link
			delete(r.links, address)
		}
	}
	for key, at := range r.rejectedAt {
		if now-at >= int64(rejectInterval) {
			delete(r.rejectedAt, key)
		}
	}
	r.ticking = false
	if len(r.links)+len(r.rejectedAt) > 0 {
		r.startTicking()
	}
}

// Waiting reports whether any request is pending that a stopping server should wait for.
func (r *Relays) Waiting() bool {
	for _, l := range r.links {
		if l.reads.Used()+l.writes.Used() > 0 {
			return true
		}
	}
	return false
}

// Stop fails the pending requests and closes the connections.
func (r *Relays) Stop() {
	r.stopped = true
	for _, l := range r.links {
		l.failSent(all)
		l.rejectQueued(all)
		l.conn.Stop()
	}
	clear(r.links)
	if r.dialer != nil {
		go r.dialer.Close() // it waits for attempts that may be waiting for this loop
	}
}

// Close ends the dialer after the loop has ended, which it may have without Stop.
func (r *Relays) Close() {
	if r.dialer != nil {
		r.dialer.Close()
	}
}
