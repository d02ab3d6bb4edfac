package transport

import (
	"errors"

	"pegasus/consensus"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/linkhealth"
	"pegasus/netcore/proto"
)

// The beacons of the leases also measure the links; package linkhealth has the rules.

func newMonitor(t consensus.Timing) *linkhealth.Monitor {
	return linkhealth.NewMonitor(linkhealth.Timing{Tick: t.Beacon / consensus.BeaconCalls, Beacon: t.Beacon, Lease: t.Lease, Grace: t.Grace})
}

// measure records a beacon, and makes it a probe if one is due.
func (l *Leases) measure(to proto.NodeID, beacon *proto.LeaseMessage) {
	beacon.Probe = l.health.Sent(to, beacon.SentAt) && l.server.ClusterVersion() >= clusterversion.LinkProbes
}

// redialSilent tells the server of the peers that do not answer.
func (l *Leases) redialSilent(now int64) {
	if l.server.Mute(now) {
		l.health.Pause(now)
		return
	}
	for _, node := range l.health.Tick(now, nil) {
		l.server.Silent(node)
	}
}

// LinkReport judges the links for the meta leader.
func (l *Leases) LinkReport() *proto.LinkReport {
	return l.health.Report(l.clock(), func(node proto.NodeID) bool { return l.links.nodes[node].Alive })
}

var errSilent = errors.New("the peer does not answer beacons")

// Redial drops the connections to a server, which are then made again. A firewall that has lost its
// state, or a packet that is too large for the path, blocks a connection while a new one works.
func (ls *Links) Redial(node proto.NodeID) {
	for key, l := range ls.links {
		if key.node == node && l.conn != nil {
			l.conn.Drop(errSilent)
		}
	}
}
