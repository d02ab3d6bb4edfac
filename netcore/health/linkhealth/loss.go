package linkhealth

import (
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// On a busy connection TCP repairs most losses within a round trip, so few beacons are late
// although the slowest writes wait for a retransmission timeout. The kernel's counts show the loss
// directly.

// A connection is losing from lossyPercent of its segments on, lost in at least lossyIntervals of
// the recent intervals; an outage affects fewer. It stays so down to a third of each.
const lossyPercent, lossyIntervals = 3, 3

type loss struct {
	window   [intervals]struct{ interval, segments, lost int64 }
	outgoing bool // the verdict on window
	incoming bool // the peer's verdict on its connection
}

func (l *loss) lossy() bool { return (l.outgoing || l.incoming) && !plantedbug.Is(IgnoreLoss) }

// CountDue reports whether Transmitted is due for a peer, which it is once per interval.
func (m *Monitor) CountDue(peer proto.NodeID, now int64) bool {
	l, interval := m.byPeer[peer], now/m.timing.interval()
	return l != nil && l.loss.window[interval%intervals].interval != interval
}

// Transmitted records the TCP segments sent to a peer since the last call, and how many of them
// were lost.
func (m *Monitor) Transmitted(peer proto.NodeID, segments, lost int, now int64) {
	l, interval := m.byPeer[peer], now/m.timing.interval()
	if l == nil {
		return
	}
	w := &l.loss.window[interval%intervals]
	if w.interval != interval {
		w.interval, w.segments, w.lost = interval, 0, 0
	}
	if now-l.answeredAt <= 2*int64(m.timing.Beacon) { // the retransmissions of an outage do not count
		w.segments, w.lost = w.segments+int64(segments), w.lost+int64(lost)
	}
	var sumSegments, sumLost, affected int64
	for _, w := range l.loss.window {
		if w.interval > interval-intervals {
			sumSegments, sumLost, affected = sumSegments+w.segments, sumLost+w.lost, affected+min(w.lost, 1)
		}
	}
	if l.loss.outgoing {
		sumLost, affected = 3*sumLost, 3*affected
	}
	l.loss.outgoing = affected >= lossyIntervals && 100*sumLost >= lossyPercent*sumSegments
}

// Losing reports whether the connection to a peer loses packets. Beacons tell the peer.
func (m *Monitor) Losing(peer proto.NodeID) bool {
	l := m.byPeer[peer]
	return l != nil && l.loss.outgoing
}

// PeerLosing records the peer's Losing from its latest beacon.
func (m *Monitor) PeerLosing(peer proto.NodeID, losing bool) {
	if l := m.byPeer[peer]; l != nil {
		l.loss.incoming = losing
	}
}

// lossIsRare reports whether at most half of the links are lossy. Otherwise the loss is this
// server's, or the whole network's.
func (m *Monitor) lossIsRare() bool {
	lossy, answering := 0, 0
	for _, l := range m.links {
		if l.answering() {
			answering++
			if l.loss.lossy() {
				lossy++
			}
		}
	}
	return 2*lossy <= answering
}
