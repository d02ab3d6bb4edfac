package transport

import (
	"testing"

	"pegasus/netcore/boottime"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/testenv"
)

func connectedPair(t *testing.T) (a, b *server) {
	a, b = newServer(t, 1), newServer(t, 2)
	a.knows(b)
	b.knows(a)
	testenv.Eventually(t, "a lease", func() bool { return a.leases.Until(b.id) > boottime.Nanos() })
	return a, b
}

func TestSilentPeerIsRedialled(t *testing.T) {
	t.Parallel()
	a, b := connectedPair(t)
	before := a.reached.Load()
	b.mute.Store(true)
	testenv.Eventually(t, "a new connection", func() bool { return a.reached.Load() > before })
}

func TestProbesNeedTheClusterVersionAndAreEchoed(t *testing.T) {
	t.Parallel()
	a, b := connectedPair(t)
	first := a.leases.Until(b.id)
	testenv.Eventually(t, "beacons of two seconds", func() bool { return a.leases.Until(b.id) > first+2e9 })
	if n := a.probes.Load() + b.probes.Load(); n > 0 {
		t.Fatalf("%d probes before the cluster version allows them", n)
	}
	a.version.Store(int32(clusterversion.LinkProbes))
	testenv.Eventually(t, "a probe and its answer", func() bool { return b.probes.Load() > 0 && a.probes.Load() > 0 })
}
