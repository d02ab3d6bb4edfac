package faults

import (
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/conf/testcluster/netlab"
)

// alone runs the test once more, in a process with a network of its own, and tells that process from the first one.
func alone(t *testing.T) bool {
	t.Helper()
	return testcluster.IsSimulated(t) || netlab.Isolate(t)
}

// split opens a cluster whose links can be cut.
func split(t *testing.T) (*world, *load) {
	t.Helper()
	if testcluster.IsSimulated(t) {
		return begin(t, onebox.Options{})
	}
	network, err := onebox.NewNetwork()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(network.Close)
	return begin(t, onebox.Options{Network: network})
}

// others returns all nodes but one, those of one kind only if so asked.
func (w *world) others(than string, kinds ...onebox.Kind) (self *onebox.Node, rest []*onebox.Node) {
	for _, n := range w.Nodes {
		wanted := len(kinds) == 0
		for _, k := range kinds {
			wanted = wanted || n.Kind == k
		}
		switch {
		case n.Name == than:
			self = n
		case wanted:
			rest = append(rest, n)
		}
	}
	return self, rest
}

// A primary that reaches nobody but its clients must stop answering before somebody else takes over.
func TestPrimaryCutOff(t *testing.T) { simulate(t, time.Millisecond, testPrimaryCutOff) }

func testPrimaryCutOff(t *testing.T) {
	testcluster.ShortLeases(t)
	cutOff(t)
}

// A server that its peers do not reach, while meta does, is what a failure detector of meta alone never sees. Whoever asks
// meta first decides which side goes on. If it is the server that is cut off, it is left alone: its partitions can be
// read, and written again when it has company.
func TestServerCutOffFromItsPeers(t *testing.T) {
	long(t)
	testcluster.ShortLeases(t)
	cutOff(t, onebox.Replica)
}

// cutOff takes the busiest server away from all other nodes, or from those of one kind, and brings it back.
func cutOff(t *testing.T, from ...onebox.Kind) {
	if !alone(t) {
		return
	}
	w, l := split(t)
	victim := w.busiest()
	part := w.leads(victim)[0]
	stop := l.insist(w, part)
	w.Must(l.progress(part))
	self, rest := w.others(victim, from...)
	w.Must(w.Cut(self, rest...))
	hold(outage)
	w.Must(l.progress(everything()...))
	w.Must(w.Mend())
	w.Settle()
	w.Must(l.progress(everything()...))
	stop()
	w.settledWithReceipts(l)
}

// Packets get through in one direction only: a server is not heard, or does not hear.
func TestMuteServer(t *testing.T) {
	long(t)
	testcluster.ShortLeases(t)
	oneWay(t, (*world).CutOneWay)
}

func TestDeafServer(t *testing.T) {
	long(t)
	testcluster.ShortLeases(t)
	oneWay(t, func(w *world, victim, peer *onebox.Node) error { return w.CutOneWay(peer, victim) })
}

func oneWay(t *testing.T, cut func(w *world, victim, peer *onebox.Node) error) {
	if !alone(t) {
		return
	}
	w, l := split(t)
	victim, peers := w.others(w.busiest(), onebox.Replica)
	for _, p := range peers {
		w.Must(cut(w, victim, p))
	}
	hold(outage)
	w.Must(l.progress(everything()...))
	w.Must(w.Mend())
	w.settledWithReceipts(l)
}

// Without the metas nothing is reconfigured, and nothing needs to be.
func TestMetasCutOff(t *testing.T) {
	long(t)
	testcluster.ShortLeases(t)
	if !alone(t) {
		return
	}
	w, l := split(t)
	over := w.unharmed(l)
	for _, n := range w.Nodes {
		if n.Kind == onebox.Meta {
			_, servers := w.others(n.Name, onebox.Replica)
			w.Must(w.Cut(n, servers...))
		}
	}
	hold(outage)
	w.Must(l.progress(everything()...))
	over()
	w.Must(w.Mend())
	w.settled(l)
}
