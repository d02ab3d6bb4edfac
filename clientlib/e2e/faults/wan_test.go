package faults

import (
	"net/netip"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster/netlab"
)

// wan simulates the link between two clusters.
type wan struct {
	*netlab.Relay
	hosts      [2][]netip.Addr
	endQuality func()
	endCuts    []func()
}

// newWAN puts a link between the nodes of two clusters, which is perfect at first.
func newWAN(t *testing.T, first, second []*onebox.Node) *wan {
	t.Helper()
	w := &wan{Relay: netlab.NewRelay(t), endQuality: func() {}}
	for i, nodes := range [][]*onebox.Node{first, second} {
		for _, n := range nodes {
			w.hosts[i] = append(w.hosts[i], netlab.AddressOf(n))
		}
	}
	return w
}

// quality sets the round-trip time, the probability of packet loss, and the bandwidth of each
// direction in bytes per second (0 for no limit).
func (w *wan) quality(roundTrip time.Duration, loss float64, width int) {
	endPrevious := w.endQuality
	w.endQuality = w.Inject(netlab.Path{From: w.hosts[0], To: w.hosts[1]}, netlab.Fault{Delay: roundTrip / 2, Loss: loss, Bandwidth: width})
	endPrevious()
}

// cut drops all packets from the first cluster, the second, or both.
func (w *wan) cut(first, second bool) {
	for _, end := range w.endCuts {
		end()
	}
	w.endCuts = nil
	for i, cut := range []bool{first, second} {
		if cut {
			w.endCuts = append(w.endCuts, w.Inject(netlab.Path{From: w.hosts[i], To: w.hosts[1-i], OneWay: true}, netlab.Blackhole))
		}
	}
}
