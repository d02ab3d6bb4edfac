package sim

import (
	"math/rand/v2"
	"slices"
)

// scenario is a partial fault that strikes a healthy cluster with the default settings, and the
// cluster's duties while it lasts. They apply to each partition with enough sound members.
type scenario struct {
	name   string
	strike func(*Sim) incident
	lasts  int64
	// maxGap is the longest time without an acknowledged write.
	maxGap int64
	// fastAfter is the time after which writes are as fast as without the fault; 0: never.
	fastAfter int64
	// maxChanges bounds the configuration changes of each partition, until the cluster is at rest again.
	maxChanges int
	// noProbation runs the cluster with probation switched off.
	noProbation bool
}

const (
	failOverBound = 5 * second
	redialBound   = 3 * second
	slowBound     = 15 * second
	// noGap allows for a few slow writes in a row.
	noGap = 2 * second
	// changesPerFault allows for a new primary, the removal of a member and its return, each twice.
	changesPerFault = 6
)

var scenarios = []scenario{
	{name: "zone-loss", strike: (*Sim).loseZone, lasts: 20 * second, maxGap: failOverBound, fastAfter: failOverBound, maxChanges: changesPerFault},
	{name: "vanished-host", strike: (*Sim).vanish, lasts: 20 * second, maxGap: failOverBound, fastAfter: failOverBound, maxChanges: changesPerFault},
	{name: "dead-connections", strike: (*Sim).forgetConnections, lasts: 15 * second, maxGap: redialBound, fastAfter: redialBound},
	{name: "delayed-server", strike: (*Sim).delayServer, lasts: 45 * second, maxGap: failOverBound, fastAfter: slowBound, maxChanges: changesPerFault},
	{name: "packet-loss", strike: (*Sim).losePackets, lasts: 45 * second, maxGap: slowBound, fastAfter: slowBound, maxChanges: changesPerFault},
	{name: "stuttering-server", strike: (*Sim).stutter, lasts: 45 * second, maxGap: failOverBound, fastAfter: slowBound, maxChanges: changesPerFault},
	{name: "large-packet-loss", strike: (*Sim).loseLargePackets, lasts: 45 * second, maxGap: slowBound, fastAfter: slowBound, maxChanges: changesPerFault},
	{name: "broken-link", strike: (*Sim).breakLink, lasts: 45 * second, maxGap: failOverBound, fastAfter: slowBound, maxChanges: changesPerFault},
	{name: "flapping-link", strike: (*Sim).flapLink, lasts: 45 * second, maxGap: failOverBound, maxChanges: 2 * changesPerFault},
	{name: "flapping-server", strike: (*Sim).flapServer, lasts: 45 * second, maxGap: failOverBound, maxChanges: 2 * changesPerFault},
	{name: "cut-from-leader", strike: (*Sim).cutFromLeader, lasts: 25 * second, maxGap: noGap, fastAfter: second},
	{name: "far-zone", strike: (*Sim).distanceZone, lasts: 25 * second, maxGap: noGap},
	{name: "all-delayed", strike: (*Sim).delayAll, lasts: 25 * second, maxGap: noGap},
	{name: "several-delayed", strike: (*Sim).delaySeveral, lasts: 30 * second, maxGap: failOverBound, maxChanges: 2 * changesPerFault},
	{name: "probation-off", strike: (*Sim).delayServer, lasts: 25 * second, maxGap: noGap, noProbation: true},
}

// DrawScenario returns the options of a seed for the scenario with that name.
func DrawScenario(name string, seed uint64) Options {
	r := rand.New(rand.NewPCG(seed, 0x5ce0))
	o := Draw(seed)
	o.Scenario, o.On, o.Splits, o.OldRelease, o.Upgrade = name, [faultCount]bool{}, 0, false, false
	o.Zones, o.LivePercentage, o.Metas, o.Replicas, o.MinWrite = 3, defaultLivePercentage, 3, 3, 0
	o.Nodes = []int{3, 4, 5, 5, 5, 6, 7, 8}[r.IntN(8)]
	o.Partitions, o.Clients, o.Think = o.Nodes, 1, 100*millisecond
	return o
}

// DrawPartial returns the options of a seed whose storm has partial faults among the others.
func DrawPartial(seed uint64) Options {
	r := rand.New(rand.NewPCG(seed, 0x9a27))
	o := Draw(seed)
	o.Zones, o.LivePercentage = 3, defaultLivePercentage
	for f := firstPartialFault; f < faultCount; f++ {
		o.On[f] = r.IntN(3) == 0
	}
	return o
}

// scenario is the scenario of a run, nil if it has a storm instead.
func (o *Options) scenario() *scenario {
	if i := slices.IndexFunc(scenarios, func(sc scenario) bool { return sc.name == o.Scenario }); i >= 0 {
		return &scenarios[i]
	}
	return nil
}

// endure runs a scenario.
func (s *Sim) endure(sc *scenario) {
	for part := range s.o.Partitions {
		newWriter(s, s.o.Clients+1+part, part).next(s.rng.Int64N(s.o.Think))
	}
	// A node that has just started accuses nobody.
	s.runFor(int64(simTiming.Grace) + s.rng.Int64N(2*second))
	s.storming = true
	fault := sc.strike(s)
	s.available = newAvailability(s, sc, fault.unsound)
	for until := s.q.now + sc.lasts; s.q.now < until && s.failure == nil; {
		s.runFor(nodeTick)
		s.available.look()
	}
	s.available.faultEnds()
	fault.end()
	s.storming = false
	s.note("the fault ends")
	s.o.Think = 500 * millisecond // recovery is long, and needs little load
	s.awaitRecovery("the scenario " + sc.name)
	s.available.atRest()
}
