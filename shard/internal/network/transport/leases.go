package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/netcore/health/linkhealth"
	"pegasus/netcore/proto"
)

// Leases holds the leases between this server and the others. Shard 0 owns the keeper; the other
// shards read its board, so the read path takes no lock.
//
// The board may be slightly stale. That is safe in both directions: a lease carries its own expiry
// time, and a grace period that has run out on a stale board belongs to a lease that has lapsed on
// the other side, which must therefore confirm every partition again before it serves (see
// consensus.Leases).
//
// Leases implements consensus.LeaseView for the replicas of all shards. The other methods belong to
// the loop of shard 0, except Awake and Standing.
type Leases struct {
	board
	keeper *consensus.Leases
	health *linkhealth.Monitor
	clock  func() int64
	timing consensus.Timing
	server Server
	links  *Links // of shard 0
	ended  bool
	near   neighbours
	out    []consensus.LeaseSend
	// redials counts the calls of Server.Silent.
	redials uint64
	// standing is the keeper's Standing when the shards were last notified.
	standing uint64
	looked   atomic.Int64 // when the keeper last checked for due beacons

	dropMu    sync.Mutex
	mayDropAt map[proto.NodeID]int64
}

// Server is the interface of the leases to their server.
type Server interface {
	// Mute reports whether the server must neither send nor answer beacons, because it cannot serve
	// as a member.
	Mute(now int64) bool
	// DiskSpeed reports whether a disk operation is overdue, and the delay that is sent with every
	// message; see package stall.
	DiskSpeed() (slow bool, delay time.Duration)
	// DiskFull is sent with every lease message.
	DiskFull() (full, takesDeletes bool)
	// LeasesChanged makes all replicas examine the leases now instead of with their next tick,
	// which shortens a fail-over.
	LeasesChanged()
	// LeasesWanted schedules a call of Welcome. It may be called on any loop.
	LeasesWanted()
	// Silent has all shards redial a peer that does not answer beacons. It is repeated with a
	// back-off.
	Silent(node proto.NodeID)
	// ClusterVersion decides whether probes may be sent.
	ClusterVersion() proto.ClusterVersion
}

// NewLeases makes the leases of a server. The clock counts nanoseconds, never goes back, and runs
// while the machine is suspended. Use follows before anything is sent or received.
func NewLeases(self proto.NodeID, incarnation int64, timing consensus.Timing, crowd LargeCluster, clock func() int64, server Server) *Leases {
	l := &Leases{clock: clock, timing: timing, server: server, health: newMonitor(self, timing), mayDropAt: map[proto.NodeID]int64{}}
	l.near.LargeCluster, l.missed = crowd.withDefaults(), l.miss
	l.looked.Store(clock())
	l.keeper = consensus.NewLeases(self, uint64(incarnation), timing, clock())
	l.show(l.keeper, proto.NodeID{})
	return l
}

// Use gives the leases the links of shard 0.
func (l *Leases) Use(links *Links) { l.links = links }

// Stop ends the beacons that Beat has begun.
func (l *Leases) Stop() { l.ended = true }

// changed publishes the changes; from is the node whose message caused them, if any.
func (l *Leases) changed(from proto.NodeID) {
	l.show(l.keeper, from)
	if standing := l.keeper.Standing(l.clock()); standing != l.standing {
		l.standing = standing
		l.server.LeasesChanged()
	}
}

// Died records that a server's process is gone, and sends beacons to all other servers.
func (l *Leases) Died(node proto.NodeID) {
	peer, _ := l.links.Node(node)
	l.links.Logger.Warn("replica server is down: its connections are closed and new ones refused",
		zap.Stringer("address", peer.Address), zap.Stringer("node", node))
	l.keeper.Died(node, l.clock())
	l.health.Died(node)
	l.changed(node)
	l.ask(true)
}

// Reached records that the link to a server is up.
func (l *Leases) Reached(node proto.NodeID) {
	l.keeper.BeaconSoon(node)
	l.Ask()
}

// Beat sends the due beacons and reschedules itself.
func (l *Leases) Beat() {
	if !l.ended {
		l.endRound(l.clock())
		l.Ask()
		l.redialSilent(l.clock())
		l.links.loop.AtMultiple(l.timing.Beacon/consensus.BeaconCalls, l.Beat)
	}
}

// Awake reports whether the keeper has run recently. If not, the process was paused or the machine
// suspended, and Ask must account for that before any node is accused of silence.
func (l *Leases) Awake(now int64) bool { return now-l.looked.Load() <= int64(l.timing.Beacon) }

// Ask sends the beacons that are due.
func (l *Leases) Ask() { l.ask(false) }

// ask implements Ask; with all, no due beacon is skipped.
func (l *Leases) ask(all bool) {
	l.out = l.out[:0]
	now := l.clock()
	slept := !l.Awake(now)
	l.looked.Store(now)
	mute := l.server.Mute(now)
	slow, _ := l.server.DiskSpeed()
	if mute || slow {
		l.keeper.Pause(now)
	}
	if !mute {
		l.out = l.keeper.Beacon(now, l.out)
	}
	if slept || mute || slow {
		l.show(l.keeper, proto.NodeID{})
	}
	for i := range l.out {
		if all || !l.spared(l.out[i].To, now) {
			l.send(l.out[i].To, &l.out[i].Message)
		}
	}
}

func (l *Leases) send(to proto.NodeID, m *proto.LeaseMessage) {
	if !m.Ack {
		l.measure(to, m)
	}
	if link := l.links.control(to); link != nil && link.up {
		m.DiskFull, m.TakesDeletes = l.server.DiskFull()
		m.Idle = l.idle(to)
		_, m.DiskDelay = l.server.DiskSpeed()
		// A beacon that cannot be sent is a beacon that was lost.
		_ = link.control(proto.PeerLease, proto.AppendLeaseMessage(nil, m))
	}
}

// Receive takes a message of another server.
func (l *Leases) Receive(from proto.NodeID, m proto.LeaseMessage) {
	if !l.Awake(l.clock()) {
		l.Ask()
	}
	if !m.Ack {
		l.heard(from, &m)
		l.health.PeerLosing(from, m.Losing)
	} else if m.For == uint64(l.links.Incarnation) {
		l.health.Answered(from, m.Incarnation, m.SentAt, l.clock())
	}
	answer, ok := l.keeper.OnMessage(from, &m, l.clock())
	// Publish first: the receiver of the answer may rely on the lease that it grants.
	l.changed(from)
	if !ok || l.server.Mute(l.clock()) {
		return
	}
	answer.Probe = m.Probe
	l.send(from, &answer)
	if beacon, due := l.keeper.BeaconAlong(from, l.clock()); due {
		l.send(from, &beacon)
	}
}

// Excuse keeps a server that is receiving a large mutation from being removed as a slow member.
// It may be called on any loop.
func (l *Leases) Excuse(node proto.NodeID) {
	l.dropMu.Lock()
	defer l.dropMu.Unlock()
	l.mayDropAt[node] = max(l.mayDropAt[node], l.clock()+int64(l.timing.Slow))
}

// MayDrop rate-limits the removals of slow members across all shards.
func (l *Leases) MayDrop(node proto.NodeID, now int64) bool {
	l.dropMu.Lock()
	defer l.dropMu.Unlock()
	if now < l.mayDropAt[node] {
		return false
	}
	l.mayDropAt[node] = now + int64(l.timing.SlowPer)
	return true
}
