package transport

import (
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"pegasus/netcore/clustertime/boottime"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/proto"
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

func TestSilenceIsLoggedUnlessThePeerHasDied(t *testing.T) {
	t.Parallel()
	a, b := connectedPair(t)
	core, warnings := observer.New(zap.WarnLevel)
	alive := b.node()
	alive.Alive = true
	a.do(func() {
		a.links.Logger = zap.New(core)
		a.links.SetNodes([]proto.PeerNode{alive}, true)
	})
	logged := func(text string) bool { return warnings.FilterMessageSnippet(text).Len() > 0 }
	b.mute.Store(true)
	testenv.Eventually(t, "a warning about the silence", func() bool { return logged("does not answer") })

	granted := a.leases.Until(b.id)
	b.mute.Store(false)
	testenv.Eventually(t, "a new lease", func() bool { return a.leases.Until(b.id) > granted })
	b.stop()
	testenv.Eventually(t, "a warning about the death", func() bool { return logged("is down") })
	warnings.TakeAll()
	redials := func() (n uint64) {
		a.do(func() { n = a.leases.Health().Redials })
		return n
	}
	before := redials()
	testenv.Eventually(t, "a redial", func() bool { return redials() > before })
	if logged("does not answer") {
		t.Error("the silence of a dead peer was logged")
	}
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
