package core

import (
	"fmt"
	"slices"

	"pegasus/metasvc/core/recovery"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/health/loadreport"
	"pegasus/netcore/proto"
)

// simServer is a replica server as the leader sees it: it sends Hellos, beacons and load reports,
// and carries out proposals at once or after the duration of a copy.
type simServer struct {
	id       proto.NodeID
	link     uint64 // 0: none
	up       bool   // it was welcomed
	dead     bool
	beats    bool // it sends beacons
	tries    int  // hellos without an answer
	revision int64
	status   *proto.NodeStatusReport
	links    *proto.LinkReport
	teller   loadreport.DeltaEncoder

	held, written map[proto.GPID]bool           // partitions whose backup it has paused, or that it has loaded
	tables        map[int32]proto.TableSettings // that are duplicated
}

const (
	beaconPeriod = simSecond
	statusPeriod = 3 * simSecond
	// What shard/internal/network/metalink does when there is no answer: it hangs up, the later the
	// more often that has happened, and comes again.
	helloPatience, helloPause = 3 * simSecond, simSecond / 2
	patienceGrows             = 4
	// leaseTime is how long the members of a group wait for one that died.
	leaseTime = 1500 * simMilli
	racks     = 20
)

func simID(n int) proto.NodeID { return proto.NodeID{0: byte(n >> 8), 1: byte(n), 15: 1} }

func simNode(n int) state.Node {
	host := fmt.Sprintf("127.1.%d.%d", n>>8, n&255)
	hello := &proto.NodeHello{Address: proto.NewHostPort(host, 34801)}
	resolveIP(hello)
	return state.Node{
		ID: simID(n), Address: hello.Address, IP: hello.IP, Incarnation: 1, Shards: 8, ShardPort: 34810,
		Transfer: host + ":34820", Zone: fmt.Sprint("rack", n%racks), Version: "1.0.0",
	}
}

func (s *scaleSim) addServer(n int) *simServer {
	x := &simServer{id: simID(n), held: map[proto.GPID]bool{}, written: map[proto.GPID]bool{}}
	s.servers = append(s.servers, x)
	s.byID[x.id] = x
	return x
}

func everyMember(p *state.Partition, f func(proto.NodeID)) {
	if !p.Primary.IsZero() {
		f(p.Primary)
	}
	for _, id := range p.Secondaries {
		f(id)
	}
}

// roleIn is the role that a member reports.
func roleIn(p *state.Partition, id proto.NodeID) int32 {
	if p.Primary == id {
		return recovery.RolePrimary
	}
	return recovery.RolePrimary + 1
}

// hellos are what all servers say of themselves, by the registers.
func (s *scaleSim) hellos() map[proto.NodeID]*proto.NodeHello {
	all := map[proto.NodeID]*proto.NodeHello{}
	for i, x := range s.servers {
		n := simNode(i)
		m := &proto.NodeHello{
			Node: x.id, Address: n.Address, IP: n.IP, Shards: n.Shards, ShardPort: n.ShardPort, Incarnation: 1, Zone: n.Zone, Version: n.Version,
			Loads: true, Sparse: true, MaxClusterVersion: clusterversion.Latest,
		}
		m.Transfer, _ = proto.ParseHostPort(n.Transfer)
		all[x.id] = m
	}
	for _, a := range s.c.st.Tables() {
		for i := range a.Partitions {
			p, g := &a.Partitions[i], proto.GPID{App: a.Info.AppID, Part: int32(i)}
			everyMember(p, func(id proto.NodeID) {
				m := all[id]
				m.Replicas = append(m.Replicas, proto.ReplicaReport{
					GPID: g, Ballot: p.Ballot, Role: roleIn(p, id), Prepared: 1000, Committed: 1000, Durable: 900, DiskTag: "ssd1",
				})
				if last := len(m.Apps) - 1; last < 0 || m.Apps[last].AppID != g.App {
					m.Apps = append(m.Apps, a.Info)
				}
			})
		}
	}
	return all
}

// measure has every server compute its loads.
func (s *scaleSim) measure() {
	for _, x := range s.servers {
		x.status = &proto.NodeStatusReport{Node: x.id, Disks: []proto.DiskStatus{{Tag: "ssd1", Dir: "/data1", CapacityMB: 4 << 20, AvailableMB: 2 << 20}}}
	}
	for _, a := range s.c.st.Tables() {
		for i := range a.Partitions {
			g := proto.GPID{App: a.Info.AppID, Part: int32(i)}
			everyMember(&a.Partitions[i], func(id proto.NodeID) {
				m := s.byID[id].status
				m.Replicas = append(m.Replicas, proto.ReplicaLoad{
					GPID: g, DiskTag: "ssd1", Bytes: 5 << 30, ReadsPerSec: 40, WritesPerSec: 20, ReadBytesPerS: 4000, WriteBytesPerS: 2000,
					ReadP50: 90, ReadP99: 300, WriteP50: 400, WriteP99: 900,
				})
			})
		}
	}
}

// connect has a server come to the leader, again and again until it is welcome.
func (s *scaleSim) connect(x *simServer, hello *proto.NodeHello, at int64) {
	s.at(at, func() {
		s.links++
		link := s.links
		x.link, x.up, x.teller = link, false, loadreport.DeltaEncoder{}
		s.byLink[link] = x
		s.step(Hello{Link: link, Seq: 1, Msg: read(s, hello)})
		patience := helloPatience << min(x.tries, patienceGrows)
		s.at(at+patience, func() {
			if x.up || x.link != link {
				return
			}
			x.tries++
			x.link = 0
			delete(s.byLink, link)
			s.step(LinkClosed{Link: link})
			s.connect(x, hello, s.clock+helloPause)
		})
	})
}

func (s *scaleSim) beacon(x *simServer, at int64) {
	s.at(at, func() {
		if x.dead {
			return
		}
		s.late = max(s.late, s.clock-at)
		s.step(Beacon{Link: x.link, Msg: read(s, &proto.NodeBeacon{Node: x.id, Incarnation: 1, SentAt: at, Revision: x.revision, Links: x.links})})
		s.beacon(x, at+beaconPeriod)
	})
}

func (s *scaleSim) tellStatus(x *simServer, at int64) {
	s.at(at, func() {
		if x.dead {
			return
		}
		m := *x.status
		x.teller.Encode(&m)
		s.step(Status{Link: x.link, Msg: read(s, &m)})
		s.tellStatus(x, max(at+statusPeriod, s.clock))
	})
}

// follow keeps count of partitions that lack something, and has members report the new ballot.
func (s *scaleSim) follow() {
	for _, ch := range s.c.delta.Parts {
		p, before := s.c.st.Partition(ch.GPID), 0
		if !ch.OldPrimary.IsZero() {
			before = 1 + len(ch.OldSecondaries)
		}
		switch now := p.Members(); {
		case s.c.st.App(ch.GPID.App).Info.MaxReplicaCount < 3:
		case p.Ballot == 0, before >= 3 && now < 3:
			s.lacking++
		case before < 3 && now >= 3:
			s.lacking--
		}
		if x := s.byID[p.Primary]; x != nil && !x.dead {
			delete(s.headless, ch.GPID)
		}
		s.learners[ch.GPID] = slices.DeleteFunc(s.learners[ch.GPID], p.IsMember)
		if p.Primary != ch.OldPrimary || len(s.learners[ch.GPID]) == 0 {
			delete(s.learners, ch.GPID)
		}
		everyMember(p, func(id proto.NodeID) { s.report(s.byID[id], ch.GPID) })
	}
}

// report has a server tell of a replica, as it does whenever its role or ballot changes, and as a
// primary whenever a learner comes or goes.
func (s *scaleSim) report(x *simServer, g proto.GPID) {
	p := s.c.st.Partition(g)
	r := proto.ReplicaReport{GPID: g, Ballot: p.Ballot, Role: roleIn(p, x.id), DiskTag: "ssd1"}
	if p.Primary == x.id {
		r.Learners = slices.Clone(s.learners[g])
	}
	s.in(simMilli, func() {
		if !x.dead {
			s.step(Report{Link: x.link, Msg: read(s, &proto.NodeReport{Node: x.id, Replicas: []proto.ReplicaReport{r}})})
		}
	})
}

// deliver has a server act on a frame.
func (s *scaleSim) deliver(f *Send) {
	x := s.byLink[f.Link]
	if x == nil || x.dead {
		return
	}
	switch m := f.Msg.(type) {
	case *proto.NodeHelloAck:
		x.revision, x.up, x.tries = m.Revision, m.Err == proto.ErrOK, 0
		if !x.beats {
			x.beats = true
			s.beacon(x, s.clock+beaconPeriod)
		}
	case *proto.NodeBeaconAck:
		if m.WholeStatus {
			x.teller = loadreport.DeltaEncoder{}
		}
	case *proto.Assignments:
		x.revision = max(x.revision, m.Revision)
		for i := range m.Settings {
			if t, old := m.Settings[i], x.tables[m.Settings[i].AppID]; len(t.Duplications) > 0 {
				x.tables = map[int32]proto.TableSettings{t.AppID: t.After(&old)}
			}
		}
	case *proto.BackupOrder:
		s.backUp(x, m)
	case *proto.BarrierOrder:
		s.barriers++
		s.in(simMilli, func() {
			s.step(BarrierNews{Link: x.link, Msg: read(s, &proto.BarrierState{Barrier: m.Barrier, Passed: int32(len(m.Parts))})})
		})
	case *proto.LoadOrder:
		s.load(x, m)
	case *proto.Proposal:
		s.obey(x, m)
	case *proto.UpdateConfigAck:
		if m.Err == proto.ErrBusy || m.Err == proto.ErrTimeout { // as a replica does: after 0.5, 1, 2, 4, 4, .. s
			g := m.Config.GPID
			s.waits[g] = min(max(2*s.waits[g], 500*simMilli), 4*simSecond)
			s.in(s.waits[g], func() { s.accuse(g) })
		}
	}
}

func (s *scaleSim) obey(x *simServer, m *proto.Proposal) {
	u := proto.UpdateConfig{Config: m.Config, Type: m.Type, Node: m.Node, From: x.id}
	u.Config.Ballot++
	g, took := m.Config.GPID, simMilli
	switch u.Type {
	case proto.CTRegisterChild:
		s.splits++ // and gets no further
		return
	case proto.CTAddSecondary:
		if m.Standby {
			return // it is invited again and again, which costs the leader more than a standby that follows
		}
		u.Type = proto.CTUpgradeToSecondary
		took += s.copying
		if !slices.Contains(s.learners[g], m.Node) {
			s.learners[g] = append(s.learners[g], m.Node)
			s.report(x, g)
			s.report(s.byID[m.Node], g)
		}
	}
	s.in(took, func() { s.ask(x, u) })
}

func (s *scaleSim) ask(x *simServer, u proto.UpdateConfig) {
	if !x.dead {
		s.step(Update{Link: x.link, Seq: 1, Msg: read(s, &u)})
	}
}

// accuse has the members of a group remove a dead member, if there is one.
func (s *scaleSim) accuse(g proto.GPID) {
	a, p := s.c.st.App(g.App), s.c.st.Partition(g)
	u := proto.UpdateConfig{Config: a.Config(g.Part), Type: proto.CTRemove, From: p.Primary}
	u.Config.Ballot++
	if primary := s.byID[p.Primary]; primary == nil || primary.dead {
		u.Type, u.From = proto.CTUpgradeToPrimary, proto.NodeID{}
	}
	for _, id := range p.Secondaries {
		if dead := s.byID[id].dead; dead != (u.Type == proto.CTRemove) {
			continue
		}
		u.Node = id
		if u.From.IsZero() {
			u.From = id
		}
		s.ask(s.byID[u.From], u)
		return
	}
}
