package transport

import (
	"testing"
	"time"

	"pegasus/netcore/health/linkhealth"
	"pegasus/netcore/peer"
)

// pacedLink describes a link and the loop that feeds it.
type pacedLink struct {
	bandwidth       int // bytes per second
	roundTrip, turn time.Duration
}

// run sends for five simulated seconds. It returns the bytes per second, and the longest wait in
// the link's queue.
func (l pacedLink) run() (throughput int, longestWait time.Duration) {
	const start, seconds = time.Minute, 5
	type piece struct {
		bytes        int
		acknowledged time.Duration
	}
	var (
		p        pace
		inFlight []piece
		idleAt   time.Duration
	)
	path := peer.Path{RoundTrip: l.roundTrip, Segment: 1448}
	for now := start; now < start+seconds*time.Second; now += l.turn {
		for ; len(inFlight) > 0 && inFlight[0].acknowledged <= now; inFlight = inFlight[1:] {
			path.Outstanding -= inFlight[0].bytes
		}
		for room := min(p.room(path, int64(now)), turnBytes); room >= minPieceBytes; room -= minPieceBytes {
			idleAt = max(idleAt, now) + minPieceBytes*time.Second/time.Duration(l.bandwidth)
			inFlight = append(inFlight, piece{minPieceBytes, idleAt + l.roundTrip})
			p.written, path.Outstanding = p.written+minPieceBytes, path.Outstanding+minPieceBytes
			longestWait = max(longestWait, idleAt-now)
		}
	}
	return (p.written - path.Outstanding) / seconds, longestWait
}

func TestPaceFillsALinkWithoutMakingItLookSlow(t *testing.T) {
	for _, bandwidth := range []int{1 << 20, 2 << 20, 12 << 20, 120 << 20} {
		for _, roundTrip := range []time.Duration{100 * time.Microsecond, 2 * time.Millisecond, 30 * time.Millisecond} {
			link := pacedLink{bandwidth, roundTrip, piecePause}
			if throughput, wait := link.run(); throughput < bandwidth*3/4 || wait >= linkhealth.SlowRoundTrip {
				t.Errorf("%+v: %d bytes per second, and a wait of %v", link, throughput, wait)
			}
		}
	}
}

func TestPaceDoesNotTakeABusyLoopForASlowLink(t *testing.T) {
	const turns = 10 // per second
	link := pacedLink{1 << 30, time.Millisecond, time.Second / turns}
	if throughput, _ := link.run(); throughput < turns*turnBytes*3/4 {
		t.Errorf("%d bytes per second", throughput)
	}
}
