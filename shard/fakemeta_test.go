package shard

import (
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"pegasus/netcore/access"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/login"
	"pegasus/netcore/proto"
)

// testSecret is what servers of a test's cluster know each other by, if they want to.
const testSecret = "known to the servers of a test"

// fakeMeta is a meta server of one process's imagination: a register with compare-and-swap on ballots, spoken to in peer
// frames. Its fields may be changed under mu.
type fakeMeta struct {
	t       testing.TB
	ln      net.Listener
	done    sync.WaitGroup
	cluster string

	mu         sync.Mutex
	apps       map[int32]proto.AppInfo
	parts      map[proto.GPID]proto.PartitionConfig
	conns      map[net.Conn]*metaSession
	reports    map[proto.GPID]proto.ReplicaReport // newest of each replica
	statuses   map[proto.NodeID][]proto.NodeStatusReport
	backups    map[proto.GPID]proto.BackupState  // newest of each partition
	barrier    proto.BarrierState                // the newest
	restores   map[proto.GPID]proto.RestoreState // newest of each replica
	duplicated map[proto.GPID]proto.DuplicationReport
	loads      map[loadAt]proto.LoadState    // newest of each replica
	group      *groupMeta                    // nil for tables of one replica on one node
	proposed   map[proto.GPID]proto.Proposal // that no node has acted on yet, of tables without groups
	hellos     int
	beacons    int
	node       proto.NodeID
	hello      proto.NodeHello // the newest

	silent   bool           // read everything, answer nothing
	deaf     bool           // answer Hello, no beacons
	redirect proto.HostPort // answer Hello with ErrForwardToOthers and this leader
	holdAcks bool           // do not answer UpdateConfig
	access   []byte         // the book of users, as in NodeHelloAck
}

type metaSession struct {
	mu   sync.Mutex
	conn net.Conn
	seq  uint64

	greeted bool // guarded by fakeMeta.mu
}

func newFakeMeta(t testing.TB) *fakeMeta {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	door, err := login.NewAuthenticator(login.Settings{Mode: access.Allowed, Secret: testSecret})
	if err != nil {
		t.Fatal(err)
	}
	m := &fakeMeta{
		t: t, ln: door.Listen(ln, func(text string) []byte { return []byte(text) }), cluster: "test", apps: map[int32]proto.AppInfo{}, parts: map[proto.GPID]proto.PartitionConfig{},
		conns: map[net.Conn]*metaSession{}, reports: map[proto.GPID]proto.ReplicaReport{},
		statuses: map[proto.NodeID][]proto.NodeStatusReport{},
		backups:  map[proto.GPID]proto.BackupState{}, restores: map[proto.GPID]proto.RestoreState{}, duplicated: map[proto.GPID]proto.DuplicationReport{},
		proposed: map[proto.GPID]proto.Proposal{}, loads: map[loadAt]proto.LoadState{},
	}
	m.done.Add(1)
	go m.accept()
	t.Cleanup(m.close)
	return m
}

func (m *fakeMeta) addr() string { return m.ln.Addr().String() }

func (m *fakeMeta) close() {
	m.ln.Close()
	m.hangUp()
	m.done.Wait()
}

// hangUp ends every connection.
func (m *fakeMeta) hangUp() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for c := range m.conns {
		c.Close()
	}
}

func (m *fakeMeta) accept() {
	defer m.done.Done()
	for {
		c, err := m.ln.Accept()
		if err != nil {
			return
		}
		s := &metaSession{conn: c}
		m.mu.Lock()
		m.conns[c] = s
		m.mu.Unlock()
		m.done.Add(1)
		go m.serve(s)
	}
}

func (m *fakeMeta) serve(s *metaSession) {
	defer func() {
		m.mu.Lock()
		delete(m.conns, s.conn)
		m.mu.Unlock()
		s.conn.Close()
		m.done.Done()
	}()
	var in []byte
	buf := make([]byte, 64<<10)
	for {
		var f proto.PeerFrame
		n, _, err := proto.ParsePeer(in, 64<<20, &f)
		if err != nil {
			m.t.Errorf("fake meta: %v", err)
			return
		}
		if n > 0 {
			m.take(s, &f)
			in = in[n:]
			continue
		}
		got, err := s.conn.Read(buf)
		if err != nil {
			return
		}
		in = append(in, buf[:got]...)
	}
}

// loadAt is a replica that takes part in a bulk load.
type loadAt struct {
	part proto.GPID
	node proto.NodeID
}

func (m *fakeMeta) nodeOf(s *metaSession) proto.NodeID {
	if m.group != nil {
		for node, session := range m.group.sessions {
			if session == s {
				return node
			}
		}
	}
	return m.node
}

func (s *metaSession) send(kind proto.PeerKind, body any) {
	switch msg := body.(type) {
	case *proto.NodeHelloAck:
		msg.ClusterVersion = clusterversion.Latest
	case *proto.Assignments:
		versioned := *msg // several sessions may send it
		versioned.ClusterVersion, body = clusterversion.Latest, &versioned
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seq++
	buf, mark := proto.AppendPeerFrame(nil, kind, 0, s.seq)
	s.conn.Write(proto.FinishPeerFrame(proto.Marshal(buf, body), mark))
}

// confirmClock answers a vote with the machine's time.
func confirmClock(vote *proto.ClockReport) *proto.ClockReport {
	now := time.Now().UnixMicro()
	return &proto.ClockReport{Wall: now, Time: now, Status: proto.ClockConfirmed, Mono: now, Echo: vote.Mono}
}

func (m *fakeMeta) take(s *metaSession, f *proto.PeerFrame) {
	m.mu.Lock()
	defer m.mu.Unlock()
	unmarshal := func(v any) {
		if err := proto.Unmarshal(f.Body, v); err != nil {
			m.t.Errorf("fake meta: frame of kind %d: %v", f.Kind, err)
		}
	}
	switch f.Kind {
	case proto.PeerHello:
		var h proto.NodeHello
		unmarshal(&h)
		m.hellos++
		s.greeted = true
		m.node, m.hello = h.Node, h
		for _, r := range h.Replicas {
			m.reports[r.GPID] = r
			m.noteFailure(h.Node, &r)
		}
		switch {
		case m.silent:
		case m.redirect.IsValid():
			s.send(proto.PeerHelloAck, &proto.NodeHelloAck{Err: proto.ErrForwardToOthers, Leader: m.redirect})
		default:
			ack := proto.NodeHelloAck{
				ClusterName: m.cluster, Revision: 1, Access: m.access, Apps: slices.Collect(maps.Values(m.apps)),
				Partitions: slices.Collect(maps.Values(m.parts)),
			}
			if m.group != nil {
				m.joined(s, &h)
				ack.Nodes = slices.Collect(maps.Values(m.group.nodes))
				ack.Settings = slices.Collect(maps.Values(m.group.settings))
				ack.Partitions = slices.DeleteFunc(ack.Partitions, func(c proto.PartitionConfig) bool { return !holds(&c, h.Node) })
			}
			s.send(proto.PeerHelloAck, &ack)
			for _, p := range m.proposed { // they may have been lost with the last connection
				s.send(proto.PeerProposal, &p)
			}
		}
	case proto.PeerBeacon:
		var b proto.NodeBeacon
		unmarshal(&b)
		if !s.greeted { // the node looks for the leader
			ack := proto.NodeBeaconAck{Err: proto.ErrObjectNotFound, Clock: confirmClock(b.Clock)}
			if m.redirect.IsValid() {
				ack = proto.NodeBeaconAck{Err: proto.ErrForwardToOthers, Leader: m.redirect}
			}
			s.send(proto.PeerBeaconAck, &ack)
			return
		}
		m.beacons++
		if !m.deaf && !m.silent {
			s.send(proto.PeerBeaconAck, &proto.NodeBeaconAck{SentAt: b.SentAt, Clock: confirmClock(b.Clock)})
		}
		if m.group != nil {
			m.guard()
		}
	case proto.PeerUpdateConfig:
		var u proto.UpdateConfig
		unmarshal(&u)
		delete(m.proposed, u.Config.GPID)
		if m.holdAcks {
			return
		}
		if m.group != nil {
			ack := m.reconfigure(&u)
			s.send(proto.PeerUpdateConfigAck, &ack)
			return
		}
		ack := proto.UpdateConfigAck{Config: u.Config}
		if now := m.parts[u.Config.GPID]; now.Ballot+1 != u.Config.Ballot {
			ack = proto.UpdateConfigAck{Err: proto.ErrInvalidVersion, Config: now}
		} else {
			m.parts[u.Config.GPID] = u.Config
		}
		s.send(proto.PeerUpdateConfigAck, &ack)
	case proto.PeerReport:
		var r proto.NodeReport
		unmarshal(&r)
		for _, rep := range r.Replicas {
			m.reports[rep.GPID] = rep
			m.noteFailure(r.Node, &rep)
		}
	case proto.PeerStatus:
		var r proto.NodeStatusReport
		unmarshal(&r)
		m.statuses[r.Node] = append(m.statuses[r.Node], r)
	case proto.PeerBackupState:
		var b proto.BackupState
		unmarshal(&b)
		m.backups[b.GPID] = b
	case proto.PeerBarrierState:
		m.barrier = proto.BarrierState{}
		unmarshal(&m.barrier)
	case proto.PeerLoadState:
		var l proto.LoadState
		unmarshal(&l)
		m.loads[loadAt{l.GPID, m.nodeOf(s)}] = l
	case proto.PeerDuplicationState:
		var r proto.DuplicationReport
		unmarshal(&r)
		m.duplicated[r.GPID] = r
	case proto.PeerRestoreState:
		var r proto.RestoreState
		unmarshal(&r)
		m.restores[r.GPID] = r
	case proto.PeerDiskStall:
		unmarshal(new(proto.DiskStall))
	default:
		m.t.Errorf("fake meta: frame of kind %d", f.Kind)
	}
}

// greetedSessions yields the connections on which a node has said Hello.
func (m *fakeMeta) greetedSessions(yield func(*metaSession) bool) {
	for _, s := range m.conns {
		if s.greeted && !yield(s) {
			return
		}
	}
}

// push sends to every connection.
func (m *fakeMeta) push(kind proto.PeerKind, body any) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for s := range m.greetedSessions {
		s.send(kind, body)
	}
}

func (m *fakeMeta) with(fn func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	fn()
}

// get reads a value under the lock.
func get[T any](m *fakeMeta, fn func() T) T {
	m.mu.Lock()
	defer m.mu.Unlock()
	return fn()
}

func (m *fakeMeta) report(g proto.GPID) proto.ReplicaReport {
	return get(m, func() proto.ReplicaReport { return m.reports[g] })
}

// table describes a table and proposes its partitions to the node.
func (m *fakeMeta) table(id int32, partitions int32, envs map[string]string) {
	app := proto.AppInfo{
		Status: proto.AppAvailable, AppType: "pegasus", AppName: "t", AppID: id, PartitionCount: partitions, Envs: envs,
		IsStateful: true, MaxReplicaCount: 1,
	}
	m.mu.Lock()
	m.apps[id] = app
	node := m.node
	for i := range partitions {
		g := proto.GPID{App: id, Part: i}
		m.parts[g] = proto.PartitionConfig{GPID: g}
		p := proto.Proposal{App: app, Config: m.parts[g], Type: proto.CTAssignPrimary, Node: node}
		m.proposed[g] = p
		for s := range m.greetedSessions {
			s.send(proto.PeerProposal, &p)
		}
	}
	m.mu.Unlock()
}

// setEnvs changes the environment of a table and tells the node.
func (m *fakeMeta) setEnvs(id int32, envs map[string]string) {
	m.mu.Lock()
	app := m.apps[id]
	app.Envs = envs
	m.apps[id] = app
	m.mu.Unlock()
	m.push(proto.PeerAssign, &proto.Assignments{Revision: 2, Apps: []proto.AppInfo{app}})
}

// setStatus drops or recalls a table and tells the node.
func (m *fakeMeta) setStatus(id int32, status proto.AppStatus) {
	m.mu.Lock()
	app := m.apps[id]
	app.Status = status
	m.apps[id] = app
	a := &proto.Assignments{Revision: 3, Apps: []proto.AppInfo{app}}
	for g, c := range m.parts {
		if g.App == id {
			a.Partitions = append(a.Partitions, c)
		}
	}
	m.mu.Unlock()
	m.push(proto.PeerAssign, a)
}

func (m *fakeMeta) greeted() int { return get(m, func() int { return m.hellos }) }

func (m *fakeMeta) beaconed() int { return get(m, func() int { return m.beacons }) }
