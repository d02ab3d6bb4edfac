package sim

import (
	"time"

	"pegasus/netcore/clusterversion"
	"pegasus/netcore/health/linkhealth"
	"pegasus/netcore/proto"
)

// linkMonitor runs the rules of package linkhealth for one process, as package transport does on a
// server.
type linkMonitor struct {
	*linkhealth.Monitor
	n     *node
	alive map[proto.NodeID]bool // according to the meta leader
}

func newLinkMonitor(n *node) linkMonitor {
	timing := linkhealth.Timing{Tick: time.Duration(nodeTick), Beacon: simTiming.Beacon, Lease: simTiming.Lease, Grace: simTiming.Grace}
	return linkMonitor{Monitor: linkhealth.NewMonitor(n.name, timing), n: n, alive: map[proto.NodeID]bool{}}
}

// sending records a beacon, and makes it a probe if one is due.
func (m *linkMonitor) sending(to proto.NodeID, msg *proto.LeaseMessage) {
	if msg.Ack {
		return
	}
	s := m.n.s
	msg.Probe = m.Sent(to, msg.SentAt) && m.n.version >= clusterversion.LinkProbes
	if peer := s.nodes[s.slot(to)]; peer.name == to && m.CountDue(to, msg.SentAt) {
		st := &s.net.link(m.n.id, peer.id).peer
		m.Transmitted(to, st.segments, st.lost, msg.SentAt)
		st.segments, st.lost = 0, 0
	}
	msg.Losing = m.Losing(to)
}

func (m *linkMonitor) received(from proto.NodeID, msg *proto.LeaseMessage) {
	if msg.Probe && m.n.oldRelease {
		m.n.s.fail("version", -1, "node %d runs the old release and gets a probe", m.n.id)
	}
	if !msg.Ack {
		m.PeerLosing(from, msg.Losing)
	} else if msg.For == uint64(m.n.life) {
		m.Answered(from, msg.Incarnation, msg.SentAt, m.n.clock())
	}
}

// tick redials the silent peers.
func (m *linkMonitor) tick() {
	n := m.n
	if v := n.watchdog.verdict; v.Withdrawn || v.Slow {
		m.Pause(n.clock())
		return
	}
	for _, name := range m.Tick(n.clock(), nil) {
		if peer := n.s.nodes[n.s.slot(name)]; peer.name == name {
			n.s.noteNode(n, "redials %d", int64(peer.id))
			n.redial(peer.id)
		}
	}
}

// told takes the meta leader's news of other nodes.
func (m *linkMonitor) told(nodes []proto.PeerNode) {
	for i := range nodes {
		m.alive[nodes[i].Node] = nodes[i].Alive
	}
}

// report is the part of a beacon to the meta leader that describes the links.
func (m *linkMonitor) report() *proto.LinkReport {
	if m.n.oldRelease {
		return nil
	}
	return m.Report(m.n.clock(), func(name proto.NodeID) bool { return m.alive[name] })
}
