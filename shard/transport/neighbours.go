package transport

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/netcore/proto"
)

// A beacon and its answers cost both sides some system calls, so a server of a large cluster sends
// fewer. Neither way touches what makes leases safe: a beacon that is not sent is one that was
// lost, and a node that is not watched is granted nothing and accused of nothing.
//
// It watches only its neighbours: nodes that one of its replicas asks the board about, and nodes
// whose replicas need it. So no list of who shares what has to be kept right. Once in a round all
// replicas look at the leases, and who was of use to neither side in a whole round is let go.
//
// With many neighbours all the same, it renews leases as seldom as lets them survive the loss of
// one beacon.

// Crowd says from when on a cluster is large. Zero fields are the defaults.
type Crowd struct {
	All   int           // with so many other servers, or fewer, all are watched; negative: never
	Brisk int           // with so many neighbours, or fewer, every beacon that is due is sent
	Round time.Duration // much longer than a grace
}

func (c Crowd) withDefaults() Crowd {
	if c.All == 0 {
		c.All = 32
	}
	if c.Brisk == 0 {
		c.Brisk = 128
	}
	if c.Round == 0 {
		c.Round = time.Minute
	}
	return c
}

// neighbours is what Leases know to choose them.
type neighbours struct {
	Crowd
	large   atomic.Bool // more servers than Crowd.All
	roundAt int64

	mu      sync.Mutex
	missing []proto.NodeID // asked about, and not watched
}

// SetNodes says which other servers there are.
func (l *Leases) SetNodes(nodes []proto.NodeID) {
	if l.near.large.Store(len(nodes) > l.near.All); l.near.large.Load() {
		nodes = slices.DeleteFunc(nodes, func(node proto.NodeID) bool { return l.notice(node) == nil })
		l.rounds.Add(1) // a replica may have asked about one that nobody knew then
	}
	l.watch(nodes)
}

func (l *Leases) watch(nodes []proto.NodeID) {
	l.keeper.Watch(nodes, l.clock())
	l.show(l.keeper, proto.NodeID{})
}

// miss notes that a replica needs a node. It may be called on any loop.
func (l *Leases) miss(node proto.NodeID) {
	n := &l.near
	if !n.large.Load() { // it is watched as soon as the metas name it
		return
	}
	n.mu.Lock()
	first := len(n.missing) == 0
	if !slices.Contains(n.missing, node) {
		n.missing = append(n.missing, node)
	}
	n.mu.Unlock()
	if first {
		l.server.LeasesWanted()
	}
}

// Welcome begins to watch the nodes that replicas have asked about in vain.
func (l *Leases) Welcome() {
	l.near.mu.Lock()
	nodes := l.near.missing
	l.near.missing = nil
	l.near.mu.Unlock()
	if nodes = l.add(nodes...); len(nodes) == 0 {
		return
	}
	for _, node := range nodes {
		l.notice(node).asked.Store(true)
	}
	l.Ask()
}

// add watches more nodes, as far as they are servers of the cluster, and returns those that are
// new.
func (l *Leases) add(nodes ...proto.NodeID) []proto.NodeID {
	nodes = slices.DeleteFunc(nodes, func(node proto.NodeID) bool {
		_, known := l.links.nodes[node]
		return !known || l.notice(node) != nil
	})
	if len(nodes) > 0 {
		l.watch(slices.Concat(l.keeper.Nodes(), nodes))
	}
	return nodes
}

// heard notes a beacon of a node, before the keeper gets it.
func (l *Leases) heard(from proto.NodeID, m *proto.LeaseMessage) {
	if !m.Idle && l.notice(from) == nil {
		l.add(from)
	}
	n := l.notice(from)
	if n == nil {
		return
	}
	n.wanted = n.wanted || !m.Idle
	if !n.prompt && l.keeper.Until(from) == 0 { // it had no way yet to answer our first one
		n.prompt = true
		l.keeper.BeaconSoon(from)
	}
}

// endRound lets go of the nodes that nobody has needed.
func (l *Leases) endRound(now int64) {
	if !l.near.large.Load() || l.near.roundAt == 0 {
		l.near.roundAt = now + int64(l.near.Round)
	}
	if now < l.near.roundAt {
		return
	}
	l.near.roundAt = now + int64(l.near.Round)
	var kept []proto.NodeID
	for _, node := range l.keeper.Nodes() {
		n := l.notice(node)
		was := n.needed
		if n.needed = n.asked.Swap(false); was || n.needed || n.wanted {
			kept = append(kept, node)
		}
		n.wanted = false
	}
	l.watch(kept)
	l.rounds.Add(1)
}

// idle tells whether no replica of this server has a use for the lease of a node.
func (l *Leases) idle(node proto.NodeID) bool {
	n := l.notice(node)
	return l.near.large.Load() && n != nil && !n.needed && !n.asked.Load()
}

// spared tells whether a beacon that is due may be left out.
func (l *Leases) spared(node proto.NodeID, now int64) bool {
	if len(l.keeper.Nodes()) <= l.near.Brisk {
		return false
	}
	// When the next one is due, half of the lease has to be left.
	return l.keeper.Until(node)-now-int64(l.timing.Beacon) >= int64(l.timing.Lease/2)
}

// Watched is how many servers this one exchanges beacons with. It may be called on any loop.
func (l *Leases) Watched() int { return len(l.posted.Load().list) }
