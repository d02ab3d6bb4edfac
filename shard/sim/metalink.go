package sim

import (
	"cmp"
	"maps"
	"slices"

	"pegasus/consensus"
	"pegasus/consensus/split"
	"pegasus/metasvc/core"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/invariant"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// conn is a connection of a node to a meta. It keeps order and loses nothing: what the network would lose breaks it, and both
// ends hear of that some time later.
type conn struct {
	link     uint64
	n        *node
	life     int
	m        *meta
	metaLife int
	open     bool
	out, in  stream        // of the node
	search   *leaderSearch // that asks on it; nil once it is adopted
	answers  int           // to that search

	metaClock  clustertime.Peer
	waitsUntil int64 // for a confirmed time, on the node's clock; 0: no leader has answered
}

func sortedLinks(conns map[uint64]*conn) []uint64 { return slices.Sorted(maps.Keys(conns)) }

// broken ends the connection.
func (c *conn) broken() {
	if !c.open {
		return
	}
	c.open = false
	c.out.reset()
	c.in.reset()
	s := c.n.s
	s.q.after(s.rng.Int64N(2*second), func() {
		if c.m.up && c.m.life == c.metaLife {
			delete(c.m.conns, c.link)
			c.m.step(core.LinkClosed{Link: c.link})
		}
	})
	life := c.life
	s.q.after(s.rng.Int64N(2*second), func() { c.n.run(life, func() { c.n.link.closed(c) }) })
}

// toMeta carries a frame of the node.
func (c *conn) toMeta(kind proto.PeerKind, seq uint64, body []byte) {
	c.carry(c.n.id, c.m.endpoint(), &c.out, len(body), func() {
		if c.open && c.m.up && c.m.life == c.metaLife {
			c.m.receive(c, kind, seq, body)
		}
	})
}

// toNode carries a frame of the meta.
func (c *conn) toNode(kind proto.PeerKind, seq uint64, body []byte) {
	c.carry(c.m.endpoint(), c.n.id, &c.in, len(body), func() {
		c.n.run(c.life, func() {
			switch l := &c.n.link; {
			case !c.open:
			case l.c == c:
				l.endSearch()
				l.receive(kind, body)
			case c.search != nil:
				c.search.answered(c, body)
			}
		})
	})
}

func (c *conn) carry(from, to int, st *stream, size int, arrive func()) {
	if w := c.n.s.net; c.open {
		w.write(w.link(from, to), st, size > mtu, func() {
			if !w.reliable(from, to, arrive) {
				c.broken()
			}
		})
	}
}

func (m *meta) receive(c *conn, kind proto.PeerKind, seq uint64, body []byte) {
	decode := func(into any) {
		if err := proto.Unmarshal(body, into); err != nil {
			invariant.Assertf(false, "frame of kind %d: %v", kind, err)
		}
	}
	switch kind {
	case proto.PeerHello:
		msg := new(proto.NodeHello)
		decode(msg)
		m.step(core.Hello{Link: c.link, Seq: seq, Msg: msg})
	case proto.PeerBeacon:
		msg := new(proto.NodeBeacon)
		decode(msg)
		m.timekeeping.beacon(c.n, msg)
		m.step(core.Beacon{Link: c.link, Seq: seq, Msg: msg})
	case proto.PeerReport:
		msg := new(proto.NodeReport)
		decode(msg)
		m.step(core.Report{Link: c.link, Msg: msg})
	case proto.PeerUpdateConfig:
		msg := new(proto.UpdateConfig)
		decode(msg)
		link := c.link
		if msg.Type == proto.CTRegisterChild && plantedbug.Is(consensus.OldChild) {
			link = m.forge(msg, link)
		}
		m.step(core.Update{Link: link, Seq: seq, Msg: msg})
	case proto.PeerIntegrityReport:
		msg := new(proto.IntegrityReport)
		decode(msg)
		m.step(core.IntegrityNews{Link: c.link, Msg: msg})
	case proto.PeerBackupState:
		msg := new(proto.BackupState)
		decode(msg)
		m.step(core.BackupNews{Link: c.link, Msg: msg})
	case proto.PeerBarrierState:
		msg := new(proto.BarrierState)
		decode(msg)
		m.step(core.BarrierNews{Link: c.link, Msg: msg})
	case proto.PeerDuplicationState:
		msg := new(proto.DuplicationReport)
		decode(msg)
		m.step(core.DuplicationNews{Link: c.link, Msg: msg})
	}
}

// forge has an old request for a child come from the primary that the parent has now. It returns
// the link of that.
func (m *meta) forge(u *proto.UpdateConfig, link uint64) uint64 {
	parent, _ := split.ParentOf(u.Config.GPID)
	p := m.core.State().Partition(parent)
	if p == nil || p.Ballot < u.Config.Ballot {
		return link
	}
	for _, l := range sortedLinks(m.conns) {
		if m.conns[l].n.name == p.Primary {
			link = l
		}
	}
	u.From, u.Config.Ballot, u.Config.Primary, u.Config.Secondaries = p.Primary, p.Ballot+1, p.Primary, p.Secondaries
	return link
}

// metaLink is the node's side of its one connection to the meta leader, as the shard's is.
type metaLink struct {
	n         *node
	c         *conn
	up        bool          // Hello was accepted
	last      *meta         // of the newest connection
	search    *leaderSearch // nil while the leader answers
	revision  int64
	lastAck   int64 // own clock
	beatAt    int64
	roundTrip int64 // of the last beacon
	overdueAt int64 // when a search starts, unless a frame arrives first; 0: no answer is owed
	seq       uint64
}

// adopt replaces the connection with one to a meta that leads.
func (l *metaLink) adopt(c *conn) {
	l.drop()
	l.c, l.last, l.up, l.lastAck = c, c.m, false, l.n.clock()
	l.send(proto.PeerHello, l.n.hello())
	l.overdueAt = l.n.clock() + helloOverdue
}

func (n *node) hello() *proto.NodeHello {
	hello := &proto.NodeHello{
		Node: n.name, Address: nodeAddress(n.id), Shards: 1, ShardPort: 34900, Incarnation: int64(n.life),
		Cluster: n.cluster, ClusterName: clusterName, Transfer: nodeAddress(n.id), Replicas: []proto.ReplicaReport{},
		ClusterVersion: n.version, MaxClusterVersion: n.maxVersion(), Zone: n.zoneName(),
	}
	for _, r := range n.parts {
		if r != nil {
			hello.Replicas = append(hello.Replicas, r.report())
		}
	}
	return hello
}

func nodeAddress(id int) proto.HostPort { return proto.NewHostPort("127.0.2.1", uint16(34801+id)) }

func (l *metaLink) send(kind proto.PeerKind, body any) {
	if l.c != nil {
		l.seq++
		l.c.toMeta(kind, l.seq, proto.Marshal(nil, body))
	}
}

// closed is told that a connection has ended.
func (l *metaLink) closed(c *conn) {
	if l.c == c {
		l.c = nil
		l.disconnected()
	} else if c.search != nil {
		c.search.redial(c)
	}
}

func (l *metaLink) disconnected() {
	if !l.up { // a search that omits the last meta is not enough any more
		l.endSearch()
	}
	l.up, l.overdueAt = false, 0
	l.startSearch(l.n.s.beaconInterval() / 2)
}

// drop ends the connections, as the death of the process does.
func (l *metaLink) drop() {
	l.endSearch()
	if l.c != nil {
		l.c.broken()
		l.c = nil
	}
}

// hangUp ends the connection because of what the other side says, or does not say.
func (l *metaLink) hangUp() {
	l.c.broken()
	l.c = nil
	l.disconnected()
}

func (l *metaLink) tick() {
	now := l.n.clock()
	if l.overdueAt != 0 && now >= l.overdueAt {
		if l.up {
			l.startSearch(0)
		} else {
			l.startSearch(omitted) // it may be busy with all the other nodes
		}
	}
	switch {
	case l.c == nil:
	case now-l.lastAck > metaSilent:
		l.hangUp()
	case l.up && now >= l.beatAt:
		l.beatAt, l.overdueAt = now+l.n.s.beaconInterval(), cmp.Or(l.overdueAt, now+beaconOverdue+l.roundTrip)
		l.sendBeacon()
		for _, r := range l.n.parts {
			if r != nil {
				l.report(r)
			}
		}
		l.reportIntegrity()
	}
}

func (l *metaLink) sendBeacon() {
	n := l.n
	l.send(proto.PeerBeacon, &proto.NodeBeacon{
		Node: n.name, Incarnation: int64(n.life), SentAt: n.clock(), Revision: l.revision, Links: n.monitor.report(), Clock: l.c.vote(),
		Disk: n.diskSpeed(),
	})
}

func (l *metaLink) receive(kind proto.PeerKind, body []byte) {
	decode := func(into any) {
		if err := proto.Unmarshal(body, into); err != nil {
			invariant.Assertf(false, "frame of kind %d: %v", kind, err)
		}
	}
	switch kind {
	case proto.PeerHelloAck:
		var ack proto.NodeHelloAck
		decode(&ack)
		if ack.Err != proto.ErrOK {
			l.hangUp()
			return
		}
		l.up, l.revision, l.lastAck = true, ack.Revision, l.n.clock()
		l.n.cluster = cmp.Or(l.n.cluster, ack.Cluster)
		l.n.raiseVersion(ack.ClusterVersion)
		l.n.told(ack.Settings)
		l.n.monitor.told(ack.Nodes)
		l.assign(ack.Apps, ack.Partitions, true)
		if l.n.up && l.n.wantsTime() {
			l.sendBeacon()
		}
	case proto.PeerBeaconAck:
		var ack proto.NodeBeaconAck
		decode(&ack)
		if ack.Err != proto.ErrOK {
			l.hangUp()
			return
		}
		l.lastAck, l.roundTrip = l.n.clock(), l.n.clock()-ack.SentAt
		l.c.takeTime(&ack)
		l.n.watchdog.speed.TakeVerdict(l.n.clock(), ack.Disk)
	case proto.PeerAssign:
		var a proto.Assignments
		decode(&a)
		l.revision = max(l.revision, a.Revision)
		l.n.raiseVersion(a.ClusterVersion)
		l.n.told(a.Settings)
		l.n.monitor.told(a.Nodes)
		l.assign(a.Apps, a.Partitions, false)
	case proto.PeerProposal:
		var p proto.Proposal
		decode(&p)
		l.propose(&p)
	case proto.PeerIntegrityOrder:
		var o proto.IntegrityOrder
		decode(&o)
		l.obey(&o)
	case proto.PeerBackupOrder:
		var o proto.BackupOrder
		decode(&o)
		l.n.backUp(&o)
	case proto.PeerBarrierOrder:
		var o proto.BarrierOrder
		decode(&o)
		l.n.barrier(&o)
	case proto.PeerUpdateConfigAck:
		var ack proto.UpdateConfigAck
		decode(&ack)
		l.answered(&ack)
	}
}

func fromRegister(c *proto.PartitionConfig) consensus.Config {
	return consensus.Config{Ballot: c.Ballot, Primary: c.Primary, Secondaries: c.Secondaries}
}

// assign takes what meta says of the table. A complete list names everything that the node serves.
func (l *metaLink) assign(apps []proto.AppInfo, parts []proto.PartitionConfig, complete bool) {
	n := l.n
	for i := range apps {
		if apps[i].AppID == TableID {
			n.dropped, n.localReads = apps[i].Status != proto.AppAvailable, apps[i].LocalReads()
		}
	}
	named := make([]bool, len(n.media))
	for i := range parts {
		if !n.up {
			return // died between two effects
		}
		named[parts[i].GPID.Part] = true
		n.configure(&parts[i])
	}
	for part := range named {
		if !n.up {
			return
		}
		r := n.parts[part]
		// One that learns is in no configuration; its primary decides about it.
		if r != nil && (n.dropped || complete && !named[part] && !r.installing() && r.machine.Role() != consensus.Learner) {
			r.close()
		}
	}
}

func (l *metaLink) propose(p *proto.Proposal) {
	part := int(p.Config.GPID.Part)
	r, n := l.n.parts[part], l.n
	n.s.notePart(part, n, "is proposed a change of type %d about %d", int64(p.Type), int64(n.s.slot(p.Node)))
	switch {
	case p.Type == proto.CTAssignPrimary:
		l.assignPrimary(part, p)
	case r == nil || r.life.Failed():
		if p.Type == proto.CTUpgradeToPrimary {
			n.transfer(part, fromRegister(&p.Config), p.Node)
		}
	case p.Config.Ballot > r.machine.Ballot() && r.life.Open():
		r.ahead = p
	case p.Type == proto.CTAddSecondary:
		r.step(&consensus.Event{Kind: consensus.EventAddLearner, Node: p.Node, Standby: p.Standby})
	case p.Type == proto.CTRemove, p.Type == proto.CTDowngradeToInactive:
		r.step(&consensus.Event{Kind: consensus.EventRemove, Node: p.Node})
	case p.Type == proto.CTUpgradeToPrimary:
		// A proposal to take over changes nothing: a secondary does so by itself once its grace is over, and not before.
		if p.Node != n.name {
			r.step(&consensus.Event{Kind: consensus.EventHandOver, Node: p.Node})
		}
	case p.Type == proto.CTRegisterChild:
		r.beginSplit(p)
	}
}

// assignPrimary has the node ask to become the first primary.
func (l *metaLink) assignPrimary(part int, p *proto.Proposal) {
	n, r := l.n, l.n.parts[part]
	switch {
	case r != nil:
	case p.Config.Ballot != 0 || n.media[part] != nil && n.media[part].ballot > 0:
		return // it has no replica that could be the first one
	default:
		r = n.create(part, p.Config.Partitions)
	}
	next := p.Config
	next.Ballot++
	next.Primary = n.name
	r.asking = &proto.UpdateConfig{Config: next, Type: p.Type, Node: n.name, From: n.name}
	r.askForPrimary()
}

func (r *replica) askForPrimary() {
	if r.alive() && r.life.Open() && r.asking != nil {
		r.n.link.update(*r.asking)
		r.asking = nil
	}
}

func (l *metaLink) update(u proto.UpdateConfig) {
	if l.up {
		l.send(proto.PeerUpdateConfig, &u)
	}
}

func (l *metaLink) answered(ack *proto.UpdateConfigAck) {
	part := int(ack.Config.GPID.Part)
	l.n.s.notePart(part, l.n, "hears from meta: error %d, ballot %d", int64(ack.Err), int64(ack.Config.Ballot))
	switch r := l.n.parts[part]; {
	case ack.Err == proto.ErrOK || ack.Err == proto.ErrInvalidVersion:
		l.n.configure(&ack.Config)
	case r != nil:
		r.step(&consensus.Event{Kind: consensus.EventAskRefused})
	}
	if ack.Err == proto.ErrInvalidState {
		l.n.childRefused(ack.Config.GPID)
	}
}

func (l *metaLink) report(r *replica) {
	if l.up {
		l.send(proto.PeerReport, &proto.NodeReport{Node: l.n.name, Replicas: []proto.ReplicaReport{r.report()}})
	}
}

func (r *replica) report() proto.ReplicaReport {
	rep := r.machine.Report()
	rep.Failure = r.life.Reason()
	return rep
}
