package transport

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pegasus/netcore/proto"
)

// A beacon and its answer cost both sides several system calls, so a server in a large cluster
// sends fewer, in two ways. Neither affects the safety of leases: an unsent beacon equals a lost
// one, and an unwatched node is neither granted a lease nor accused.
//
// First, a server watches only its neighbours: the nodes that its replicas look up on the board,
// and the nodes whose replicas need it. So no list of shared partitions has to be maintained. Once
// per round all replicas examine the leases, and nodes that neither side used for a whole round are
// dropped.
//
// Second, with many neighbours it renews leases as rarely as still lets them survive the loss of
// one beacon.

// LargeCluster holds the thresholds at which a cluster counts as large. Zero fields take the
// defaults.
type LargeCluster struct {
	All   int           // with so many other servers, or fewer, all are watched; negative: never
	Brisk int           // with so many neighbours, or fewer, every beacon that is due is sent
	Round time.Duration // much longer than a grace
}

func (c LargeCluster) withDefaults() LargeCluster {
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

// neighbours is the state by which Leases chooses the nodes to watch.
type neighbours struct {
	LargeCluster
	large   atomic.Bool // more servers than Crowd.All
	roundAt int64

	mu      sync.Mutex
	missing []proto.NodeID // asked about, and not watched
}

// SetNodes says which other servers there are.
func (l *Leases) SetNodes(nodes []proto.NodeID) {
	l.near.large.Store(len(nodes) > l.near.All)
	if l.near.large.Load() {
		nodes = slices.DeleteFunc(nodes, func(node proto.NodeID) bool { return l.notice(node) == nil })
		l.rounds.Add(1) // a replica may have asked about a node that was unknown then
	}
	l.watch(nodes)
}

func (l *Leases) watch(nodes []proto.NodeID) {
	l.keeper.Watch(nodes, l.clock())
	l.health.Watch(l.keeper.Nodes())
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

// Welcome starts to watch the unwatched nodes that replicas have asked about.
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
	if !n.prompt && l.keeper.Until(from) == 0 { // it had no link yet to answer our first beacon
		n.prompt = true
		l.keeper.BeaconSoon(from)
	}
}

// endRound stops watching the nodes that were not needed.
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

// idle reports whether no replica of this server needs a node's lease.
func (l *Leases) idle(node proto.NodeID) bool {
	n := l.notice(node)
	return l.near.large.Load() && n != nil && !n.needed && !n.asked.Load()
}

// spared reports whether a due beacon may be skipped.
func (l *Leases) spared(node proto.NodeID, now int64) bool {
	if len(l.keeper.Nodes()) <= l.near.Brisk {
		return false
	}
	// When the next one is due, half of the lease has to be left.
	return l.keeper.Until(node)-now-int64(l.timing.Beacon) >= int64(l.timing.Lease/2)
}

// Watched is how many servers this one exchanges beacons with. It may be called on any loop.
func (l *Leases) Watched() int { return len(l.posted.Load().list) }
