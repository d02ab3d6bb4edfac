package sim

import "slices"

// Partial faults leave every process running. Each strikes in a storm like any other fault, and
// alone in a scenario, where the cluster must stay available while it lasts.

// The figures of the partial faults.
const (
	slowServerDelay = 200 * millisecond
	lossPercent     = 10
	hiccup          = 300 * millisecond // each second
	farZoneDelay    = 3 * millisecond
	flaps           = 5
	// raftTimeout is when the other metas begin to replace a silent leader. With the election that
	// takes two seconds on average, as on real servers.
	raftTimeout = 2*second - electionTime
)

// incident is a partial fault that has struck.
type incident struct {
	// unsound are the nodes that no partition can count on; of a broken link, one end.
	unsound []*node
	end     func()
}

// during makes a storm's strike of a partial fault.
func during(strike func(*Sim) incident) func(*Sim) {
	return func(s *Sim) { s.later(s.duration(second, 30*second), strike(s).end) }
}

// zone is the zone of an endpoint. Nodes and metas are dealt out in turn; clients are in none.
func (s *Sim) zone(endpoint int) int {
	zones := max(s.o.Zones, 1)
	switch {
	case endpoint < s.o.Nodes:
		return endpoint % zones
	case endpoint < s.clientEndpoint():
		return (endpoint - s.o.Nodes) % zones
	}
	return -1
}

// zoneName is the zone that a node announces.
func (n *node) zoneName() string {
	if n.s.o.Zones == 0 {
		return ""
	}
	return string(rune('a' + n.s.zone(n.id)))
}

func (s *Sim) nodesIn(zone int) []*node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return s.zone(n.id) != zone })
}

// someNodes draws count different nodes.
func (s *Sim) someNodes(count int) (nodes []*node) {
	for _, i := range s.rng.Perm(len(s.nodes))[:count] {
		nodes = append(nodes, s.nodes[i])
	}
	return nodes
}

func (s *Sim) zoneBorder(zone int) func(from, to int) bool {
	return func(from, to int) bool { return (s.zone(from) == zone) != (s.zone(to) == zone) }
}

func between(a, b int) func(from, to int) bool {
	return func(from, to int) bool { return from == a && to == b || from == b && to == a }
}

func touching(nodes ...*node) func(from, to int) bool {
	return func(from, to int) bool {
		return slices.ContainsFunc(nodes, func(n *node) bool { return n.id == from || n.id == to })
	}
}

func leaving(nodes []*node) func(from, to int) bool {
	return func(from, _ int) bool { return slices.ContainsFunc(nodes, func(n *node) bool { return n.id == from }) }
}

func (s *Sim) loseZone() incident { return s.cutOffZone(s.zone(s.anyNode().id)) }

func (s *Sim) loseLargestZone() incident { return s.cutOffZone(0) }

// cutOffZone cuts a zone off with its nodes and metas.
func (s *Sim) cutOffZone(zone int) incident {
	s.note("zone %d is cut off", int64(zone))
	end := s.net.impair(path{cut: true}, s.zoneBorder(zone))
	s.q.after(raftTimeout, func() {
		s.metas.checkQuorum()
		s.metas.elect()
	})
	return incident{s.nodesIn(zone), func() {
		end()
		s.metas.elect()
	}}
}

// vanish drops all packets of a host, so that no connection is reset.
func (s *Sim) vanish() incident {
	n := s.anyNode()
	s.noteNode(n, "vanishes")
	return incident{[]*node{n}, s.net.impair(path{cut: true}, touching(n))}
}

func (s *Sim) delayServers(count int) incident {
	nodes := s.someNodes(count)
	for _, n := range nodes {
		s.noteNode(n, "sends with a delay")
	}
	return incident{nodes, s.net.impair(path{delay: slowServerDelay}, leaving(nodes))}
}

func (s *Sim) delayServer() incident { return s.delayServers(1) }

// delaySeveral slows down two or more servers, but not all.
func (s *Sim) delaySeveral() incident { return s.delayServers(2 + s.rng.IntN(len(s.nodes)-2)) }

func (s *Sim) delayAll() incident { return s.delayServers(len(s.nodes)) }

// losePackets has every loss wait for the retransmission timer, as on an idle connection.
func (s *Sim) losePackets() incident { return s.dropPackets(path{loss: lossPercent}) }

// losePacketsUnderTraffic has later packets reveal most losses, so that few beacons are late.
func (s *Sim) losePacketsUnderTraffic() incident {
	return s.dropPackets(path{loss: lossPercent, repaired: 90})
}

func (s *Sim) dropPackets(p path) incident {
	n := s.anyNode()
	s.noteNode(n, "loses packets")
	return incident{[]*node{n}, s.net.impair(p, touching(n))}
}

func (s *Sim) loseLargePackets() incident { return s.dropLargePackets(s.someNodes(1)) }

func (s *Sim) halfLoseLargePackets() incident {
	return s.dropLargePackets(s.someNodes((len(s.nodes) + 1) / 2))
}

func (s *Sim) dropLargePackets(nodes []*node) incident {
	for _, n := range nodes {
		s.noteNode(n, "loses large packets")
	}
	return incident{nodes, s.net.impair(path{dropsLarge: true}, touching(nodes...))}
}

// stutter pauses a process briefly every second.
func (s *Sim) stutter() incident {
	nodes := s.someNodes(1)
	return incident{nodes, s.pauseRepeatedly(nodes, hiccup, second)}
}

// pauseAll stops all processes together, as their common host would, for longer than it takes to
// redial a silent peer. A delay sees to it that beacons are under way then.
func (s *Sim) pauseAll() incident {
	delayed := s.delayAll()
	endPauses := s.pauseRepeatedly(s.nodes, 4*hiccup, 4*second)
	return incident{end: func() {
		delayed.end()
		endPauses()
	}}
}

func (s *Sim) pauseRepeatedly(nodes []*node, length, period int64) (end func()) {
	ended := false
	var pause func()
	pause = func() {
		if ended {
			return
		}
		for _, n := range nodes {
			n.pause(length, false)
		}
		s.later(period, pause)
	}
	pause()
	return func() { ended = true }
}

// forgetConnections has a firewall drop the established connections of one server, or of all. New
// connections work.
func (s *Sim) forgetConnections() incident {
	nodes := s.nodes
	if s.rng.IntN(2) == 0 {
		nodes = s.someNodes(1)
	}
	for _, n := range nodes {
		s.noteNode(n, "has dead connections")
		for _, o := range s.nodes {
			for _, l := range []*link{s.net.link(n.id, o.id), s.net.link(o.id, n.id)} {
				l.peer.forgotten = !l.dialing
			}
		}
		if c := n.link.c; c != nil {
			c.out.forgotten, c.in.forgotten = true, true
		}
	}
	return incident{end: func() {}}
}

// replicationLink draws the ends of a link, if possible one that a partition uses.
func (s *Sim) replicationLink() (a, b *node) {
	c := s.registers.parts[s.rng.IntN(s.o.Partitions)].now
	if len(c.Secondaries) == 0 {
		ends := s.someNodes(2)
		return ends[0], ends[1]
	}
	return s.nodes[s.slot(c.Primary)], s.nodes[s.slot(c.Secondaries[s.rng.IntN(len(c.Secondaries))])]
}

func (s *Sim) breakLink() incident {
	a, b := s.replicationLink()
	s.noteNode(a, "has a broken link to %d", int64(b.id))
	return incident{[]*node{b}, s.net.impair(path{cut: true}, between(a.id, b.id))}
}

func (s *Sim) delayLink() incident {
	a, b := s.replicationLink()
	s.noteNode(a, "has a delayed link to %d", int64(b.id))
	return incident{[]*node{b}, s.net.impair(path{delay: slowServerDelay / 2}, between(a.id, b.id))}
}

func (s *Sim) flapLink() incident {
	a, b := s.replicationLink()
	s.noteNode(a, "has a flapping link to %d", int64(b.id))
	return incident{[]*node{b}, s.flapPaths(between(a.id, b.id))}
}

func (s *Sim) flapServer() incident {
	n := s.anyNode()
	s.noteNode(n, "flaps")
	return incident{[]*node{n}, s.flapPaths(touching(n))}
}

// flapPaths cuts paths several times, each time for longer than a grace, and restores them for
// long enough to connect again.
func (s *Sim) flapPaths(affects func(from, to int) bool) (end func()) {
	down, up := 3*second+s.rng.Int64N(second), dialTimeout+maxDialPause+s.rng.Int64N(2*second)
	ended := false
	for i := range int64(flaps) {
		s.later(i*(down+up), func() {
			if !ended {
				s.note("the flapping paths go down for %d ms", down/millisecond)
				s.later(down, s.net.impair(path{cut: true}, affects))
			}
		})
	}
	return func() { ended = true }
}

// cutFromLeader cuts a server off from the meta leader and from nothing else.
func (s *Sim) cutFromLeader() incident { return incident{end: s.cutLeaderLink(s.anyNode())} }

func (s *Sim) cutLeaderLink(n *node) (end func()) {
	leader := s.metas.metas[max(s.metas.leader, 0)]
	s.noteNode(n, "is cut off from meta %d", int64(leader.id))
	return s.net.impair(path{cut: true}, between(n.id, leader.endpoint()))
}

// delayAndCutFromLeader delays a server that cannot be told to hand over its primaries.
func (s *Sim) delayAndCutFromLeader() incident {
	delayed := s.delayServer()
	reconnect := s.cutLeaderLink(delayed.unsound[0])
	return incident{delayed.unsound, func() {
		delayed.end()
		reconnect()
	}}
}

// distanceZone puts a zone a few milliseconds away, which is no fault.
func (s *Sim) distanceZone() incident {
	zone := s.zone(s.anyNode().id)
	s.note("zone %d is far away", int64(zone))
	return incident{end: s.net.impair(path{delay: farZoneDelay}, s.zoneBorder(zone))}
}
