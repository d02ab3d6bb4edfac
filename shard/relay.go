package shard

import (
	"time"

	"pegasus/consensus"
	"pegasus/consensus/split"
	"pegasus/engine/rrdb"
	"pegasus/netcore/access"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/network/relay"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/internal/observability/slowlog"
	"pegasus/shard/internal/request/session"
)

func (sh *Shard) newRelays() *relay.Relays {
	host := relayHost{sh}
	return relay.New(relay.Config{
		Replies: &sh.replies, Find: sh.peers.Node, Identify: host.identify, Intermediaries: host.intermediaries,
		Suspect: host.suspect, Explain: host.explain, SlowAfter: &sh.node.slowAfter,
		Server: sh.node.server, Ledger: sh.ledger, EachSession: featureHost{sh}.EachSession,
		Dial: sh.opts.dialer(), DialTimeout: sh.opts.DialTimeout, MaxWait: sh.opts.Limits.Time.Relay,
	})
}

// relayHost connects the relays of a shard to the server's peers, routes and slow log.
type relayHost struct{ sh *Shard }

// identify finds a server by its advertised address.
func (h relayHost) identify(address string) (proto.NodeID, bool) {
	for _, id := range h.sh.peers.Nodes() {
		if info, ok := h.sh.peers.Node(id); ok && info.Address.String() == address {
			return id, true
		}
	}
	return proto.NodeID{}, false
}

func (h relayHost) intermediaries() (servers []proto.PeerNode) {
	if h.sh.node.cluster.Version() < clusterversion.Detours {
		return nil
	}
	for _, id := range h.sh.peers.Nodes() {
		if info, ok := h.sh.peers.Node(id); ok && info.Alive {
			servers = append(servers, info)
		}
	}
	return servers
}

func (h relayHost) suspect(address string) { h.sh.node.routes.SuspectServer(address, 0) }

func (h relayHost) explain(s relay.Slow) {
	e := slowlog.Entry{
		At: h.sh.node.clock.Now(), GPID: s.GPID, Kind: meter.KindOf(s.Code), Bytes: s.Bytes, Total: s.Unread + s.Nanos,
		Stages: slowlog.Stages{Relay: s.Nanos}, Result: "relayed",
	}
	e.Stages.SeparateStalls(s.Unread, h.sh.loop.Now()-s.Nanos, h.sh.lag.Overlap)
	if e.Stages.Relay >= e.Total/4 {
		e.WaitedFor = s.Server
	}
	if p := h.sh.partitions[s.GPID]; p != nil {
		e.Table = p.app.AppName
	} else {
		e.Table = h.sh.node.routes.NameOf(s.GPID.App)
	}
	if s.Via != "" {
		e.Result += " through " + s.Via
	}
	if s.Result != proto.ErrOK {
		e.Result += ", " + s.Result.String()
	}
	h.sh.node.slow.Add(&e)
}

// avoidRelayLinks has the relays of all shards distrust their connections to a server, because
// another connection to it has stopped delivering. Its replacement can bring the beacons back
// before they are missed, and only a later request would then find a dead relay connection.
func (n *Node) avoidRelayLinks(node proto.NodeID) {
	for _, sh := range n.shards {
		sh.call(func() { sh.relays.Avoid(node) })
	}
}

// forwardDetour passes a request on for a server that cannot reach its target. Like relay, it
// rejects a write that may have waited while the process was paused.
func (sh *Shard) forwardDetour(st *session.State, d session.Dest, req *proto.Request) {
	c := session.Call{Dest: d, To: req.ReplyTo()}
	switch {
	case sh.node.logins() && !sh.node.guard.May(st.Who, proto.NeedMember, access.Table{}):
		sh.replies.Fail(&c, proto.ErrACLDeny)
		sh.auth.AuditDenial(&d, "detour", "")
	case sh.draining, req.Code.IsWrite() && sh.ticks.mayBeOld(sh.clock()):
		sh.replies.Fail(&c, proto.ErrInvalidState)
	default:
		sh.relays.Forward(d, req)
	}
}

// relay forwards a request to the primary because this node is not the primary. It returns false if
// the request must be rejected instead.
//
// A write that may have waited while the process was paused is not forwarded. Its client may have
// given up and written another value through the new primary, which this write would undo.
func (sh *Shard) relay(d session.Dest, req *proto.Request) bool {
	if sh.draining || sh.stopped {
		return false
	}
	p := sh.partitions[req.GPID]
	leads := p != nil && p.life.Open() && p.replica.Role() == consensus.Primary
	if relay.OfRefusedScan(req, leads) {
		return sh.relays.EndsScan(d, req)
	}
	if postponeScan(p, d, req) {
		return true
	}
	// The Go client from before August 2021, which sends no hash, closes connections that it keeps
	// using when it learns of more partitions. So it must get no error that makes it query the meta
	// servers.
	fragile := req.Hash == 0 && p != nil && p.splitAt > 0
	stale := req.Code.IsWrite() && sh.ticks.mayBeOld(sh.clock())
	switch {
	case (leads || stale) && !fragile:
		return false
	case stale, leads && req.Relayed:
		sh.replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, proto.ErrBusy)
		return true
	case leads: // it may be able to serve in a moment
		later := keep(req)
		later.Relayed = true
		sh.serveChild(d, later, sh.loop.Now()+int64(time.Second))
		return true
	case p != nil:
		p.recordCurrentPrimary()
	}
	return sh.refusesScan(d, req) || sh.relays.Pass(d, req, fragile)
}

// refusesScan refuses a scan that would miss the records of a split's other half, and reports
// whether it did.
func (sh *Shard) refusesScan(d session.Dest, req *proto.Request) bool {
	if req.Code != proto.CodeGetScanner {
		return false
	}
	p := sh.partitions[req.GPID]
	splitting := sh.tables[req.GPID.App].Splitting && p != nil && p.partitions() >= p.app.PartitionCount
	return sh.relays.RefusesScan(d, req, splitting, &sh.node.shards[d.Shard].relays.Outdated, sh.clock)
}

// relayToChild forwards a request to the child of a split, for a client that does not know the
// child yet. The child was created on this server; if it has moved, the request is relayed again.
func (p *partition) relayToChild(d session.Dest, req *proto.Request) bool {
	sh, hash := p.shard, req.Hash
	if hash == 0 {
		hash, _ = rrdb.RequestHash(req.Code, req.Args)
	}
	child := proto.GPID{App: p.gpid.App, Part: split.NextHalf(p.gpid.Part, hash)}
	if child == p.gpid || coversPartition(req) {
		return false
	}
	// A client without a hash does not learn of the child and keeps using this server while it leads
	// the parent. So while the lease holds, none of its later writes can have overtaken this one.
	stale := req.Code.IsWrite() && sh.ticks.mayBeOld(sh.clock()) && (req.Hash != 0 || !p.mayRead(false))
	if sh.draining || sh.stopped || req.Relayed || stale {
		if req.Hash != 0 {
			return false
		}
		// That client stops reading its connection at ERR_PARENT_PARTITION_MISUSED, which it cannot parse.
		sh.replies.Fail(&session.Call{Dest: d, To: req.ReplyTo()}, proto.ErrBusy)
		return true
	}
	if sh.tables[p.gpid.App].Splitting {
		d.Known = true // the meta servers still report the old count, so a rejection would not help
	} else if req.Hash != 0 && !sh.relays.RejectedForSplit(d, child) {
		return false // clients without a hash get no rejection, as in relay
	}
	later := keep(req)
	later.GPID = child
	owner := sh.node.owner(child)
	owner.call(func() { owner.serveChild(d, later, owner.loop.Now()+int64(time.Second)) })
	return true
}

// serveChild serves a request for the child of a split as soon as it is the primary, which may have
// been decided only a moment ago.
func (sh *Shard) serveChild(d session.Dest, req *proto.Request, until int64) {
	p := sh.partitions[req.GPID]
	if p != nil && p.life.Open() && p.replica.Role() != consensus.Secondary && !p.mayRead(false) && sh.loop.Now() < until {
		sh.loop.After(splitPause, func() { sh.serveChild(d, req, until) })
		return
	}
	sh.serve(d, req)
}

// recordCurrentPrimary records the current primary of a partition that this node has led, or whose split
// sibling it has led. It is called at each role change, and every second for every replica.
func (p *partition) recordCurrentPrimary() {
	if p.reigns == 0 && p.splitAt == 0 || !p.life.Open() || p.replica.Role() == consensus.Primary {
		return
	}
	if node := p.replica.Primary(); !node.IsZero() && node != p.shard.node.id {
		p.shard.relays.SetSuccessor(p.gpid, node)
	}
}
