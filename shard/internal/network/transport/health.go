package transport

import (
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/health/linkhealth"
	"pegasus/netcore/proto"
)

// The beacons of the leases also measure the links; package linkhealth has the rules.

func newMonitor(self proto.NodeID, t consensus.Timing) *linkhealth.Monitor {
	return linkhealth.NewMonitor(self, linkhealth.Timing{Tick: t.Beacon / consensus.BeaconCalls, Beacon: t.Beacon, Lease: t.Lease, Grace: t.Grace})
}

// measure records a beacon, and makes it a probe if one is due.
func (l *Leases) measure(to proto.NodeID, beacon *proto.LeaseMessage) {
	if l.idle(to) {
		l.health.SentOptional(to)
		return
	}
	beacon.Probe = l.health.Sent(to, beacon.SentAt) && l.server.ClusterVersion() >= clusterversion.LinkProbes
	if link := l.links.control(to); link != nil && link.conn != nil && l.health.CountDue(to, beacon.SentAt) {
		segments, lost := link.conn.NewSegments()
		l.health.Transmitted(to, segments, lost, beacon.SentAt)
	}
	beacon.Losing = l.health.Losing(to)
}

// redialSilent reports the silent peers to the server, which redials them.
func (l *Leases) redialSilent(now int64) {
	if slow, _ := l.server.DiskSpeed(); slow || l.server.Mute(now) { // the peers may be waiting for the same storage
		l.health.Pause(now)
		return
	}
	for _, node := range l.health.Tick(now, nil) {
		link := l.links.control(node)
		if peer := l.links.nodes[node]; peer.Alive && (link == nil || !link.died) { // Died has logged a death
			l.links.Logger.Warn("replica server does not answer; its connections are dialled again", zap.Stringer("address", peer.Address))
		}
		l.redials++
		l.server.Silent(node)
	}
}

// LinkReport judges the links for the meta leader.
func (l *Leases) LinkReport() *proto.LinkReport {
	return l.health.Report(l.clock(), l.alive)
}

func (l *Leases) alive(node proto.NodeID) bool { return l.links.nodes[node].Alive }

// Health is the state of the links, for metrics.
type Health struct {
	RoundTrip time.Duration // of the median link
	Redials   uint64
	Faults    []Fault
}

// Fault is a bad link, see proto.LinkFault.
type Fault struct {
	Peer, Kind string
	Delay      time.Duration
}

// Health returns the state of the links.
func (l *Leases) Health() Health {
	h := Health{RoundTrip: l.health.UsualRoundTrip(l.clock()), Redials: l.redials}
	faults, _ := l.health.AppendFaults(nil, l.clock(), l.alive)
	for _, f := range faults {
		h.Faults = append(h.Faults, Fault{l.links.nodes[f.Peer].Address.String(), f.Kind.String(), time.Duration(f.Millis) * time.Millisecond})
	}
	return h
}

var (
	errSilent      = errors.New("the peer does not answer beacons")
	errUndelivered = errors.New("the peer's host acknowledges no data")
)

// Redial drops the connections to a server, which are then made again. A firewall that has lost its
// state, or a packet that is too large for the path, blocks a connection while a new one works.
func (ls *Links) Redial(node proto.NodeID) {
	for key, l := range ls.links {
		if key.node == node && l.conn != nil {
			l.drop(errSilent)
		}
	}
}

// drop ends a connection that delivers nothing. If the previous connection ended so too, the path
// may lose large packets. The next connection then carries no mutations at first, so that the small
// messages of a reconfiguration pass before it is blocked again.
func (l *Link) drop(cause error) {
	if !l.up {
		return
	}
	now := l.links.loop.Now()
	l.relapsed, l.droppedAt = l.droppedAt != 0 && now-l.droppedAt < int64(linkhealth.BlockedAgain), now
	l.conn.Drop(cause)
}

func (l *Link) holdMutations() {
	if l.holding, l.relapsed = l.relapsed, false; l.holding {
		l.links.loop.After(linkhealth.SmallMessagesFirst, func() { l.holding = false })
	}
}

// deliveryChecks is the number of checks by linkhealth.Delivery after a connection's last frame.
// The first may come before any timeout.
const deliveryChecks = 2

func (l *Link) watchDelivery() {
	ls := l.links
	if l.checks == 0 {
		if ls.busy = append(ls.busy, l); len(ls.busy) == 1 {
			ls.loop.AtMultiple(linkhealth.DeliveryPeriod, ls.checkDelivery)
		}
	}
	l.checks = deliveryChecks
}

func (ls *Links) checkDelivery() {
	ls.busy = slices.DeleteFunc(ls.busy, func(l *Link) bool {
		switch timeouts := l.conn.Retransmissions(); {
		case linkhealth.Delivery.Undelivered(timeouts):
			l.drop(errUndelivered)
			ls.Undelivered(l.key.node)
		case timeouts == 0:
			l.checks--
		}
		return l.checks == 0
	})
	if len(ls.busy) > 0 {
		ls.loop.AtMultiple(linkhealth.DeliveryPeriod, ls.checkDelivery)
	}
}
