package transport

import (
	"time"

	"pegasus/netcore/health/linkhealth"
	"pegasus/netcore/peer"
)

const (
	// queueTime is how long pieces wait in the queues of a link. Beacons wait with them, also those
	// of other servers to the same host, and must not make the link look slow.
	queueTime = linkhealth.SlowRoundTrip / 2
	// minWindow bytes may be outstanding at any pace, and at least minSegments segments, because a
	// receiver delays the acknowledgement of fewer.
	minWindow, minSegments = 32 << 10, 3
	// paceLifetime is how long a measurement of the link stays valid.
	paceLifetime = time.Second
)

// pace limits the outstanding bytes of pieces to the amount that the link delivers in its round
// trip plus queueTime.
type pace struct {
	written   int // bytes of all pieces
	delivered int // the bytes of written that had arrived at sampledAt
	sampledAt int64
	window    int
}

// room returns how many bytes may be added to those that have not arrived yet.
func (p *pace) room(path peer.Path, now int64) int {
	delivered := max(p.written-path.Outstanding, p.delivered)
	period, passed := path.RoundTrip+queueTime, time.Duration(now-p.sampledAt)
	if passed >= period {
		arrived := delivered - p.delivered
		p.window = int(float64(arrived) * float64(period) / float64(passed))
		if delivered == p.written && passed < paceLifetime { // a busy loop has left the link idle
			p.window = 2 * arrived
		}
		p.delivered, p.sampledAt = delivered, now
	}
	// The bytes of other messages count only while pieces may be among them, or they could keep
	// every piece out.
	outstanding := min(path.Outstanding, p.written-p.delivered)
	return max(minWindow, minSegments*path.Segment, p.window, delivered-p.delivered) - outstanding
}
