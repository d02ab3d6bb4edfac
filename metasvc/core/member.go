package core

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/core/recovery"
	"pegasus/metasvc/core/versiongate"
	"pegasus/metasvc/state"
	"pegasus/netcore/health/loadreport"
	"pegasus/netcore/proto"
)

// member is what the leader knows of a registered node beyond the register.
type member struct {
	id    proto.NodeID
	link  uint64 // connection on which it said Hello; 0: none
	alive bool   // heard of within the grace
	heard int64  // monotonic time of the last sign of life
	// relevant is the newest revision pushed over link; pushed is when that was.
	relevant int64
	pushed   int64
	// apps holds, per table, the revision of the description that was sent over link.
	apps    map[int32]int64
	reports reports // changed by reported and unreported only
	failed  int     // of the reports, how many have a failure
	near    nodePartitions
	marked  int64 // see node_index.go
	open    int   // place in openings

	// load counts the partitions that this node serves or has been asked to serve, in all and per table.
	load
	perApp   map[int32]*load // of tables of which it has any, see of
	lastApp  int32           // the table that was counted last
	last     *load           // and its entry there; nil: none
	assigns  int             // primaries asked for and not taken yet; at most maxAssignsPerNode
	restores int             // those of them that take their data out of a backup first
	learning int             // secondaries asked for and not added yet; maxAddsPerNode unless an operator wanted more
	shunned  int64           // until then it is the last choice, because it did not act on a proposal

	metas      []string // the meta group as it was told
	book       int64    // revision of the access.Snapshot that it was sent
	welcomed   int64    // monotonic time of its Hello
	statusAt   int64    // and of its last status; 0: none yet
	disks      []proto.DiskStatus
	loads      loadreport.List
	takesLoads bool                 // and orders of bulk loads
	takesSome  bool                 // and proto.TableDuplication.Some
	unsure     bool                 // they may not be as the node told them, so that it is to tell all of them again
	sifted     int64                // when its reports were compared with them
	closed     map[proto.GPID]idle  // replicas on its disks that are not open
	cleared    map[proto.GPID]int64 // when it was told to throw aside what does not fit

	maxVersion proto.ClusterVersion // the newest that it supports

	redis redisOffer

	settings      map[string]string // NodeHello.Settings
	fileDatabases []string          // NodeHello.Databases
	sentDatabases []string          // the cluster's list as it was last sent

	stall   proto.DiskStall // its last report of stalled disks, see stall.go
	stallAt int64           // monotonic time of that report; 0: none

	// See network.go.
	vouched     int64 // monotonic time at which another server last reported an answer from it
	cutOff      bool  // it is alive only by the word of other servers
	probation   bool
	incarnation int64 // of its last Hello

	short map[string]shortage   // disks without room, by tag
	left  map[proto.GPID]string // for which of them it was removed from a group
}

// load is a number of partitions: those served as primary, and all.
type load struct{ primaries, replicas int }

func (m *member) usable() bool { return m.alive && m.link != 0 && !m.cutOff && !m.stall.Withdrawn }

func compareIDs(a, b proto.NodeID) int { return slices.Compare(a[:], b[:]) }

func (c *Core) addMember(id proto.NodeID, now Now) *member {
	m := &member{
		id: id, alive: true, heard: now.Mono,
		apps: make(map[int32]int64), reports: make(reports), perApp: make(map[int32]*load),
		near: nodePartitions{limit: fewNear},
	}
	i, _ := slices.BinarySearchFunc(c.members, id, func(m *member, id proto.NodeID) int { return compareIDs(m.id, id) })
	c.members, c.directory = slices.Insert(c.members, i, m), nil
	c.byID[id] = m
	c.counts = census{}
	c.lives++
	return m
}

func (c *Core) removeMember(m *member) {
	c.abandon(m)
	c.unreportedAll(m)
	c.counts = census{}
	c.lives++
	c.identities.Forget(m.id)
	c.network.Restarted(m.id)
	delete(c.byID, m.id)
	delete(c.byLink, m.link)
	c.members, c.directory = slices.DeleteFunc(c.members, func(x *member) bool { return x == m }), nil
}

// count books primaries and replicas of a table on a node.
func (c *Core) count(app int32, id proto.NodeID, primaries, replicas int) {
	m := c.byID[id]
	if m == nil {
		return
	}
	m.primaries += primaries
	if m.replicas += replicas; !m.alive && (m.replicas == 0 || m.replicas == replicas) {
		c.counts = census{} // it may be one that nobody expects back, or was
	}
	l := m.last
	if l == nil || m.lastApp != app {
		if l = m.perApp[app]; l == nil {
			l = &load{}
			m.perApp[app] = l
		}
		m.lastApp, m.last = app, l
	}
	l.primaries += primaries
	l.replicas += replicas
	if c.open.tally(m, app, *l); *l == (load{}) {
		delete(m.perApp, app)
		m.last = nil
	}
}

// of is what the node has of a table.
func (m *member) of(app int32) load {
	if l := m.perApp[app]; l != nil {
		return *l
	}
	return load{}
}

// countAll books what the members of a partition have become.
func (c *Core) countAll(m *move) {
	app := m.GPID.App
	if m.OldPrimary != m.primary {
		c.count(app, m.OldPrimary, -1, -1)
		c.count(app, m.primary, 1, 1)
	}
	for _, n := range m.OldSecondaries {
		if !slices.Contains(m.secondaries, n) {
			c.count(app, n, 0, -1)
		}
	}
	for _, n := range m.secondaries {
		if !slices.Contains(m.OldSecondaries, n) {
			c.count(app, n, 0, 1)
		}
	}
}

// setAlive notes that a node died or lives again, for the others to be told.
func (c *Core) setAlive(m *member, alive bool) {
	if m.alive != alive {
		m.alive, c.directory = alive, nil
		c.lives++
		c.counts, c.open = census{}, candidateCache{}
		c.news = append(c.news, m.id)
	}
}

// hello takes a node in when its turn comes.
func (c *Core) hello(now Now, e Hello, out *Effects) {
	if c.role == Leading && c.recovering() {
		resolveIP(e.Msg)
		c.recoverer.Remember(now, e.Msg)
	}
	if err := c.refusal(); err != proto.ErrOK {
		c.sendHelloErr(e.Link, e.Seq, err, out)
		return
	}
	if c.mustWait(now, e.Msg) {
		c.wait(e, out)
		return
	}
	c.takeIn(now, e, out)
}

// takeIn welcomes a node. One whose description is new is registered first: what others are told of
// it must survive this leader.
func (c *Core) takeIn(now Now, e Hello, out *Effects) {
	resolveIP(e.Msg)
	n := control.NodeOf(e.Msg)
	old := c.st.Node(n.ID)
	if old != nil {
		n.Mode = old.Mode
	}
	if n.ID.IsZero() || !n.Address.IsValid() || len(n.Address.Host) > state.MaxNameLen ||
		len(n.Transfer) > state.MaxNameLen || len(n.Zone) > state.MaxNameLen || len(n.Version) > state.MaxNameLen {
		c.sendHelloErr(e.Link, e.Seq, proto.ErrInvalidParameters, out)
		return
	}
	if why := c.identities.Admit(now, e.Link, e.Msg, out); why != nil {
		c.refuseHello(e.Link, e.Seq, why, out)
		return
	}
	if len(c.members) == 0 || !e.Msg.Cluster.IsZero() {
		c.identities.AssignClusterUUID(now, e.Msg.Cluster, out)
	}
	c.identities.AdoptTableUUIDs(e.Msg.Tables, out)
	raised := versiongate.Adopt(leaderView{c}, e.Msg, len(c.members) == 0, out)
	followDatabaseFiles(c, e.Msg, out)
	// The welcome follows the registration in the journal, and so the version and the reservation too.
	if c.identities.ReserveNumbers(e.Msg.Tables, out) || raised || old == nil || *old != n {
		c.propose(&state.RegisterNode{Node: n}, waiter{link: e.Link, seq: e.Seq, args: e.Msg}, out)
		return
	}
	c.welcome(now, e.Link, e.Seq, e.Msg, out)
	c.guard(now, looksPerEvent, out)
}

// resolveIP fills in the address that Apache clients need, when the node gave a numeric one only.
func resolveIP(m *proto.NodeHello) {
	if !m.IP.IsValid() {
		if ip, err := netip.ParseAddr(m.Address.Host); err == nil {
			m.IP = proto.NewRPCAddress(netip.AddrPortFrom(ip, m.Address.Port))
		}
	}
}

func (c *Core) sendHelloErr(link, seq uint64, err proto.ErrCode, out *Effects) {
	ack := &proto.NodeHelloAck{Err: err, ClusterName: c.opt.ClusterName}
	if err == proto.ErrForwardToOthers {
		ack.Leader = c.leader.Address
	}
	out.Send = append(out.Send, Send{Link: link, Kind: proto.PeerHelloAck, Seq: seq, Msg: ack})
}

// welcome starts a node's session: what was known of the former one no longer counts.
func (c *Core) welcome(now Now, link, seq uint64, msg *proto.NodeHello, out *Effects) {
	m := c.byID[msg.Node]
	if m == nil || c.st.Node(msg.Node).Incarnation != msg.Incarnation {
		// Another process registered under the id while this one's registration was on its way.
		c.sendHelloErr(link, seq, proto.ErrInvalidState, out)
		return
	}
	if tables := c.identities.ConflictingTables(msg); len(tables) > 0 {
		reason := "it has replicas of other tables under the numbers of ours, which it must quarantine first"
		c.refuseHello(link, seq, &proto.HelloRefusal{Reason: reason, Tables: tables}, out)
		return
	}
	if other := c.byLink[link]; other != nil && other != m {
		other.link = 0
		c.abandon(other)
	}
	c.abandon(m)
	delete(c.byLink, m.link)
	m.link, m.heard, m.shunned = link, now.Mono, 0
	c.setAlive(m, true)
	c.network.setCutOff(m, false)
	if m.incarnation != 0 && m.incarnation != msg.Incarnation {
		c.network.Restarted(m.id)
	}
	m.incarnation = msg.Incarnation
	c.byLink[link] = m
	m.apps = make(map[int32]int64, len(m.perApp))
	c.unreportedAll(m)
	m.metas, m.book = c.opt.Metas, 0
	m.welcomed, m.statusAt, m.disks, m.loads, m.unsure, m.closed, m.cleared = now.Mono, 0, nil, loadreport.List{}, false, nil, nil
	m.takesLoads, m.takesSome, m.maxVersion = msg.Loads, msg.Sparse, msg.MaxClusterVersion
	m.settings, m.fileDatabases, m.sentDatabases = msg.Settings, msg.Databases, c.st.Databases().Tables
	followDatabaseFiles(c, msg, out) // the version may have risen, and other servers may have joined
	c.identities.Welcomed(m.id)
	if len(m.reports) == 0 {
		m.reports = make(reports, min(len(msg.Replicas), state.MaxPartitions))
	}
	c.warm(msg.Replicas)
	c.note(m, msg.Replicas)
	apps, parts := c.collect(m, -1)
	m.relevant, m.pushed = c.st.Revision(), now.Mono
	out.Send = append(out.Send, Send{Link: link, Kind: proto.PeerHelloAck, Seq: seq, Msg: &proto.NodeHelloAck{
		ClusterName: c.opt.ClusterName, Leader: c.opt.Self, Revision: c.st.Revision(), Apps: apps, Partitions: parts,
		Nodes: c.peers(), Settings: c.settingsOf(m, apps, parts), Metas: c.opt.Metas, Access: c.aclUpdateFor(m), StatusChanges: true, Integrity: true,
		Cluster: c.st.ClusterUUID(), ClusterVersion: c.st.ClusterVersion(), Databases: m.sentDatabases,
	}})
}

func (c *Core) beacon(now Now, e Beacon, out *Effects) {
	ack := &proto.NodeBeaconAck{Err: c.refusal(), SentAt: e.Msg.SentAt, Revision: c.st.Revision()}
	m := c.byLink[e.Link]
	switch {
	case ack.Err == proto.ErrForwardToOthers:
		ack.Leader = c.leader.Address
	case ack.Err != proto.ErrOK:
	case m == nil || m.id != e.Msg.Node || c.st.Node(m.id).Incarnation != e.Msg.Incarnation:
		ack.Err = proto.ErrObjectNotFound // say Hello
	case !versiongate.Supports(m.maxVersion, c.st): // it was admitted while the version rose
		ack.Err = proto.ErrObjectNotFound
	default:
		m.heard = now.Mono
		c.setAlive(m, true)
		c.network.setCutOff(m, false)
		c.network.report(now, m, e.Msg.Links)
		if e.Msg.Disk != nil {
			ack.Disk = c.network.ReportDisk(now.Mono, m.id, *e.Msg.Disk)
		}
		c.expireStall(now, m)
		if m.redis.update(e.Msg.Incarnation, e.Msg.Redis) {
			c.offers = append(c.offers, m.id)
		}
		ack.WholeStatus = m.unsure
	}
	out.Send = append(out.Send, Send{Link: e.Link, Kind: proto.PeerBeaconAck, Seq: e.Seq, Msg: ack})
	if ack.Err != proto.ErrOK {
		return
	}
	if e.Msg.Revision < m.relevant && now.Mono-m.pushed >= int64(resendAfter) {
		if e.Msg.Revision < m.book {
			m.book = 0
		}
		apps, parts := c.collect(m, e.Msg.Revision)
		c.sendAssign(now, m, apps, parts, c.peers(), out)
	}
}

func (c *Core) report(e Report) {
	m := c.byLink[e.Link]
	if m == nil || m.id != e.Msg.Node {
		return
	}
	c.note(m, e.Msg.Replicas)
}

// note keeps what the node says of its replicas, as far as there can be partitions.
func (c *Core) note(m *member, replicas []proto.ReplicaReport) {
	for i := range replicas {
		r := &replicas[i]
		if len(m.reports) >= state.MaxPartitions && m.reports[r.GPID] == nil {
			continue
		}
		p := c.st.Partition(r.GPID)
		c.reported(m, r, p)
		c.identities.NoteReplica(m.id, r)
		if p == nil || p.Unborn() {
			continue
		}
		if recovery.IsAhead(m.id, r, p) && c.st.App(r.GPID.App).Available() {
			c.ahead[r.GPID] = true
		}
		if r.Failure != "" && p.IsMember(m.id) || c.ahead[r.GPID] || p.Orphan() {
			c.watch(r.GPID)
		}
	}
}

// linkClosed forgets a connection and whoever waits on it. The node counts as alive until its grace is over: it may come
// back at once.
func (c *Core) linkClosed(now Now, link uint64, out *Effects) {
	maps.DeleteFunc(c.waiting, func(_ uint64, w waiter) bool { return w.link == link })
	c.dequeueHello(link)
	m := c.byLink[link]
	if m == nil {
		return
	}
	delete(c.byLink, link)
	m.link = 0
	c.abandon(m)
	c.guard(now, looksPerEvent, out)
}

// update passes a change of configuration to the register.
func (c *Core) update(now Now, e Update, out *Effects) {
	w := waiter{link: e.Link, seq: e.Seq, args: e.Msg}
	if err := c.refusal(); err != proto.ErrOK {
		c.answerErr(w, err, out)
		return
	}
	m := c.byLink[e.Link]
	switch {
	case m == nil:
		c.answerErr(w, proto.ErrObjectNotFound, out)
	case !e.Msg.From.IsZero() && e.Msg.From != m.id: // nobody speaks for another node
		c.answerErr(w, proto.ErrInvalidParameters, out)
	case c.frozenFor(e.Msg.Type):
		c.answerErr(w, proto.ErrStateFreezed, out)
	default:
		e.Msg.From = m.id
		g, child := e.Msg.Config.GPID, e.Msg.Type == proto.CTRegisterChild
		var cmd state.Body = &state.Reconfigure{Update: *e.Msg}
		if child {
			cmd = &state.RegisterChild{Update: *e.Msg, Now: now.Unix}
		}
		switch res, done := c.st.Check(cmd); {
		case done && !(child && c.changing[g] != 0): // while a child is in the journal nothing can be said
			c.answerResult(w, res, out)
		case c.changing[g] != 0, e.Msg.Type == proto.CTRemove && len(c.waiting) >= maxWaiting/2:
			c.answerErr(w, proto.ErrBusy, out) // the other half is for new primaries
		case !child && c.recoverer.MustDefer(now, m, e.Msg):
			c.answerErr(w, proto.ErrBusy, out)
		case !child && c.recoverer.LeavesAlone(e.Msg):
			ballot := c.st.Partition(g).Ballot
			c.appoint(&state.Appoint{GPID: g, Ballot: ballot, Next: recovery.SkipBallots(ballot, now), Node: m.id}, waiter{}, out)
			c.answerErr(w, proto.ErrBusy, out) // the new configuration is pushed
		default:
			if seq := c.propose(cmd, w, out); seq != 0 {
				c.changing[g] = seq
			}
		}
	}
}

// tell sends what c.delta changed to the nodes that it concerns, but for what chores send.
func (c *Core) tell(now Now, out *Effects) {
	if c.late == 0 {
		c.push(now, c.delta.Parts, c.delta.Apps, out)
		return
	}
	for _, id := range c.delta.Apps {
		if a := c.st.App(id); a != nil && !c.delta.Covers(a) {
			c.push(now, nil, []int32{id}, out)
		}
	}
}

// push sends changed partitions and tables to the connected nodes that they concern.
func (c *Core) push(now Now, parts []state.PartitionChange, tables []int32, out *Effects) {
	if len(tables) == 0 && len(parts) < 2 {
		if len(parts) == 1 {
			c.pushOne(now, parts[0].GPID, out)
		}
		return
	}
	type news struct {
		parts []proto.PartitionConfig
		want  map[int32]bool // descriptions of tables
	}
	all := make(map[*member]*news)
	of := func(m *member) *news {
		n := all[m]
		if n == nil {
			n = &news{want: make(map[int32]bool)}
			all[m] = n
		}
		return n
	}
	for _, ch := range parts {
		a := c.st.App(ch.GPID.App)
		config := a.Config(ch.GPID.Part)
		c.eachNodeOfPartition(ch.GPID, &a.Partitions[ch.GPID.Part], func(m *member) {
			n := of(m)
			last := len(n.parts) - 1
			if last >= 0 && n.parts[last].GPID == ch.GPID {
				return
			}
			if last < 0 || n.parts[last].GPID.App != ch.GPID.App {
				n.want[ch.GPID.App] = m.apps[ch.GPID.App] < a.Revision
			}
			n.parts = append(n.parts, config)
		})
	}
	for _, id := range tables {
		if a := c.st.App(id); a != nil && a.Available() && len(a.Partitions) > control.PieceSize {
			c.describeLater(now, a, out)
		} else if a != nil {
			c.eachNodeOfTable(a, func(m *member) { of(m).want[id] = true })
		}
	}
	for _, m := range slices.SortedFunc(maps.Keys(all), func(a, b *member) int { return compareIDs(a.id, b.id) }) {
		n := all[m]
		var apps []proto.AppInfo
		for _, id := range sortedKeys(n.want) {
			if n.want[id] {
				apps = append(apps, c.st.App(id).Info)
			}
		}
		if len(n.parts) > 0 || len(apps) > 0 {
			c.sendAssign(now, m, apps, n.parts, nil, out)
		}
	}
}

// describeLater tells the nodes of a large table what that has become, one after the other. If it
// changes again meanwhile, all of them are told once more afterwards.
func (c *Core) describeLater(now Now, a *state.App, out *Effects) {
	if c.describing[a] {
		return
	}
	c.describing[a] = true
	revision, seen := a.Revision, make(map[*member]bool)
	c.start(now, c.sweeper.OverTables([]*state.App{a}, func(now Now, a *state.App, i int32, out *Effects) {
		c.eachNodeOfPartition(proto.GPID{App: a.Info.AppID, Part: i}, &a.Partitions[i], func(m *member) {
			if !seen[m] {
				seen[m] = true
				c.sendAssign(now, m, []proto.AppInfo{a.Info}, nil, nil, out)
			}
		})
	}), func(now Now, _ bool, out *Effects) {
		if delete(c.describing, a); a.Revision != revision && a.Available() {
			c.describeLater(now, a, out)
		}
	}, out)
}

// pushOne is push for one partition, which is what most commands change.
func (c *Core) pushOne(now Now, g proto.GPID, out *Effects) {
	a := c.st.App(g.App)
	all := make([]*member, 0, 8)
	c.eachNodeOfPartition(g, &a.Partitions[g.Part], func(m *member) {
		if !slices.Contains(all, m) {
			all = append(all, m)
		}
	})
	slices.SortFunc(all, func(a, b *member) int { return compareIDs(a.id, b.id) })
	parts := []proto.PartitionConfig{a.Config(g.Part)}
	for _, m := range all {
		var apps []proto.AppInfo
		if m.apps[g.App] < a.Revision {
			apps = []proto.AppInfo{a.Info}
		}
		c.sendAssign(now, m, apps, parts, nil, out)
	}
}

// spread tells every connected node of the nodes that changed.
func (c *Core) spread(now Now, out *Effects) {
	if len(c.news) == 0 {
		return
	}
	slices.SortFunc(c.news, compareIDs)
	var nodes []proto.PeerNode
	for _, id := range slices.Compact(c.news) {
		nodes = append(nodes, c.peer(id))
	}
	c.news = c.news[:0]
	c.visit(len(c.members))
	for _, m := range c.members {
		if m.link != 0 {
			c.sendAssign(now, m, nil, nil, nodes, out)
		}
	}
}

// peer describes a node to the others. One that is forgotten has no address.
func (c *Core) peer(id proto.NodeID) proto.PeerNode {
	n := c.st.Node(id)
	if n == nil {
		return proto.PeerNode{Node: id}
	}
	p := proto.PeerNode{Node: id, Address: n.Address, Shards: n.Shards, ShardPort: n.ShardPort, Alive: c.byID[id].alive,
		Incarnation: n.Incarnation, Draining: n.Mode != state.NodeInService, Redis: c.byID[id].redis.of(n.Incarnation)}
	p.Transfer, _ = proto.ParseAddress(n.Transfer)
	return p
}

// peers describes all nodes. The list is made anew when one of them has changed.
func (c *Core) peers() []proto.PeerNode {
	if c.directory == nil {
		c.directory = make([]proto.PeerNode, 0, len(c.members))
		c.visit(len(c.members))
		for _, m := range c.members {
			c.directory = append(c.directory, c.peer(m.id))
		}
	}
	return c.directory
}

// settingsOf are those of the tables that a node is told of, and of those whose duplications it has
// to know for some partitions.
func (c *Core) settingsOf(m *member, apps []proto.AppInfo, parts []proto.PartitionConfig) []proto.TableSettings {
	out := c.scratch.settings.take(len(apps))
	var near []proto.GPID
	for i := range apps {
		a := c.st.App(apps[i].AppID)
		if near == nil && m.sparse(a) {
			near = c.partitionsOfNode(m)
		}
		out = append(out, c.settingsFor(m, a, near...))
	}
	var a *state.App
	var described *proto.TableSettings // of a; nil: it is not sparse
	for i := range parts {
		g := parts[i].GPID
		if a == nil || a.Info.AppID != g.App {
			if a, described = c.st.App(g.App), nil; m.sparse(a) {
				at := slices.IndexFunc(out, func(t proto.TableSettings) bool { return t.AppID == g.App })
				if at < 0 {
					at, out = len(out), append(slices.Clip(out), c.settingsFor(m, a))
				}
				described = &out[at]
			}
		}
		if described != nil {
			addProgress(described, a, g.Part)
		}
	}
	return out
}

func (c *Core) sendAssign(now Now, m *member, apps []proto.AppInfo, parts []proto.PartitionConfig, nodes []proto.PeerNode,
	out *Effects) {
	for i := range apps {
		m.apps[apps[i].AppID] = c.st.Revision()
	}
	m.relevant, m.pushed = c.st.Revision(), now.Mono
	out.Send = append(out.Send, Send{Link: m.link, Kind: proto.PeerAssign, Msg: &proto.Assignments{
		Revision: c.st.Revision(), Apps: apps, Partitions: parts, Nodes: nodes, Settings: c.settingsOf(m, apps, parts),
		Metas: unsaid(&m.metas, c.opt.Metas), Access: c.aclUpdateFor(m), Cluster: c.st.ClusterUUID(), ClusterVersion: c.st.ClusterVersion(),
		Databases: unsaid(&m.sentDatabases, c.st.Databases().Tables),
	}})
}

// unsaid returns a list unless it is the one that a node was last sent, and records it as sent.
func unsaid(sent *[]string, list []string) []string {
	if slices.Equal(*sent, list) {
		return nil
	}
	*sent = list
	return list
}

// collect lists what concerns the node and changed after a revision; with -1 everything that concerns it. A table is
// always listed with its partitions.
func (c *Core) collect(m *member, after int64) (apps []proto.AppInfo, parts []proto.PartitionConfig) {
	near := c.partitionsOfNode(m)
	if after < 0 && len(near) > 0 {
		apps, parts = c.scratch.apps.take(len(m.perApp)), c.scratch.parts.take(len(near))
	}
	for len(near) > 0 {
		a := c.st.App(near[0].App)
		first := len(parts)
		for len(near) > 0 && near[0].App == a.Info.AppID {
			if i := near[0].Part; a.Partitions[i].Revision > after {
				parts = append(parts, a.Config(i))
			}
			near = near[1:]
		}
		if a.Revision > after || len(parts) > first {
			apps = append(apps, a.Info)
			m.apps[a.Info.AppID] = a.Revision
		}
	}
	return apps, parts
}

// concerns tells whether a node must hear of a partition: it is or was a member, or it holds a replica.
func (c *Core) concerns(m *member, g proto.GPID, p *state.Partition) bool {
	if p.Concerns(m.id) {
		return true
	}
	_, holds := m.reports[g]
	return holds
}

// listed returns the members that have an address, in the order of the addresses.
func (c *Core) listed() []*member {
	out := slices.DeleteFunc(slices.Clone(c.members), func(m *member) bool { return !c.st.Node(m.id).Address.IsValid() })
	slices.SortStableFunc(out, func(a, b *member) int {
		x, y := c.st.Node(a.id), c.st.Node(b.id)
		return cmp.Or(cmp.Compare(x.IP, y.IP), cmp.Compare(x.Address.Host, y.Address.Host),
			cmp.Compare(x.Address.Port, y.Address.Port))
	})
	return out
}

func (c *Core) refuseHello(link, seq uint64, why *proto.HelloRefusal, out *Effects) {
	out.Send = append(out.Send, Send{Link: link, Kind: proto.PeerHelloAck, Seq: seq, Msg: &proto.NodeHelloAck{
		Err: proto.ErrInvalidState, ClusterName: c.opt.ClusterName, Cluster: c.st.ClusterUUID(), Refusal: why,
	}})
}

func (c *Core) announceIdentity(now Now, out *Effects) {
	c.visit(len(c.members))
	for _, m := range c.members {
		if m.link != 0 {
			c.sendAssign(now, m, nil, nil, nil, out)
		}
	}
}

func (c *Core) well(n proto.NodeID, g proto.GPID) bool {
	m := c.byID[n]
	return m != nil && m.alive && m.failure(g) == ""
}

// Removed reports whether a node was decommissioned and then stopped: nobody expects it back.
func (c *Core) Removed(id proto.NodeID) bool {
	m := c.byID[id]
	return m != nil && !m.alive && m.replicas == 0 && c.st.Node(id).Mode == state.NodeLeaving
}

// name is how people know a node: its address.
func (c *Core) name(id proto.NodeID) string { return c.st.NodeName(id) }

// NodeOn tells which node said Hello on a link.
func (c *Core) NodeOn(link uint64) (id proto.NodeID, ok bool) {
	m := c.byLink[link]
	if m == nil {
		return id, false
	}
	return m.id, true
}

// Lives counts how often a node came, went, died, lived again or had a probation begin or end.
// Until it does, EachAlive says the same.
func (c *Core) Lives() int64 { return c.lives }
