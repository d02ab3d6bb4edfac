package sim

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"pegasus/metasvc/core"
)

// scenario is a partial fault that strikes a healthy cluster with the default settings, and the
// cluster's duties while it lasts. They apply to each partition with enough sound members.
type scenario struct {
	name   string
	strike func(*Sim) incident
	lasts  int64
	nodes  int // 0: the seed draws their number
	// maxGap is the longest time without an acknowledged write; 0: any.
	maxGap int64
	// fastAfter is the time after which writes are as fast as without the fault; 0: never.
	fastAfter int64
	// maxChanges bounds the configuration changes of each partition, until the cluster is at rest
	// again.
	maxChanges int
	diagnosis  diagnosis
	// onlyDelays: no lease lapses, so only the meta leader has reason to remove a member.
	onlyDelays bool
	// standbyLags: a standby takes only one window of mutations per sync of its slow disk.
	standbyLags bool
	// smallWrites: only probes need full-size packets.
	smallWrites bool
	// frozen: so many servers are lost that no replica may be copied.
	frozen bool
	// relapses is how often the fault returns after the cluster has come to rest.
	relapses int
	// configure, if not nil, changes the default settings of the metas.
	configure func(*core.Options)
}

const (
	failOverBound = 5 * second
	redialBound   = 3 * second
	slowBound     = 15 * second
	// flapBound is the end of the third flap.
	flapBound = 20 * second
	// noGap allows for a few slow writes in a row.
	noGap = 2 * second
	// changesPerFault allows for a new primary, the removal of a member and its return, each twice.
	changesPerFault = 6
	unbounded       = math.MaxInt
)

var scenarios = []scenario{
	{name: "zone-loss", strike: (*Sim).loseZone, lasts: 15 * second,
		maxGap: failOverBound, fastAfter: failOverBound, maxChanges: changesPerFault},
	{name: "frozen-cluster", strike: (*Sim).loseLargestZone, lasts: 20 * second, nodes: 5, frozen: true,
		configure: func(o *core.Options) { o.AssignDelay = 5 * time.Second },
		maxGap:    failOverBound, fastAfter: failOverBound, maxChanges: changesPerFault},
	{name: "vanished-host", strike: (*Sim).vanish, lasts: 15 * second,
		maxGap: failOverBound, fastAfter: failOverBound, maxChanges: changesPerFault},
	{name: "dead-connections", strike: (*Sim).forgetConnections, lasts: 12 * second,
		maxGap: redialBound, fastAfter: redialBound},
	{name: "delayed-server", strike: (*Sim).delayServer, lasts: 25 * second, onlyDelays: true, relapses: 1,
		maxGap: noGap, fastAfter: slowBound, maxChanges: changesPerFault, diagnosis: blamesServer},
	{name: "packet-loss", strike: (*Sim).losePackets, lasts: 30 * second,
		maxGap: slowBound, fastAfter: slowBound, maxChanges: changesPerFault, diagnosis: blamesServer},
	{name: "loss-under-traffic", strike: (*Sim).losePacketsUnderTraffic, lasts: 30 * second,
		maxGap: slowBound, fastAfter: slowBound, maxChanges: changesPerFault, diagnosis: blamesServer},
	{name: "stuttering-server", strike: (*Sim).stutter, lasts: 25 * second, onlyDelays: true,
		maxGap: noGap, fastAfter: slowBound, maxChanges: changesPerFault, diagnosis: blamesServer},
	{name: "large-packet-loss", strike: (*Sim).loseLargePackets, lasts: 30 * second,
		maxGap: slowBound, fastAfter: slowBound, maxChanges: 2 * changesPerFault, diagnosis: blamesServer},
	{name: "unused-large-packets", strike: (*Sim).loseLargePackets, lasts: 20 * second, smallWrites: true,
		maxGap: slowBound, fastAfter: slowBound, maxChanges: changesPerFault, diagnosis: blamesServer},
	{name: "broken-link", strike: (*Sim).breakLink, lasts: 25 * second,
		maxGap: failOverBound, fastAfter: slowBound, maxChanges: changesPerFault, diagnosis: blamesLink},
	{name: "delayed-link", strike: (*Sim).delayLink, lasts: 25 * second, onlyDelays: true,
		maxGap: noGap, fastAfter: slowBound, maxChanges: changesPerFault, diagnosis: blamesLink},
	{name: "flapping-link", strike: (*Sim).flapLink, lasts: 40 * second,
		maxGap: failOverBound, fastAfter: flapBound, maxChanges: 2 * changesPerFault, diagnosis: blamesLink},
	{name: "flapping-server", strike: (*Sim).flapServer, lasts: 40 * second,
		maxGap: failOverBound, fastAfter: flapBound, maxChanges: 2 * changesPerFault, diagnosis: blamesServer},
	{name: "cut-from-leader", strike: (*Sim).cutFromLeader, lasts: 15 * second,
		maxGap: noGap, fastAfter: second},
	{name: "delayed-and-cut-from-leader", strike: (*Sim).delayAndCutFromLeader, lasts: 25 * second,
		maxGap: failOverBound, fastAfter: slowBound, maxChanges: changesPerFault, diagnosis: blamesServer},
	{name: "far-zone", strike: (*Sim).distanceZone, lasts: 15 * second, onlyDelays: true,
		maxGap: noGap},
	{name: "all-delayed", strike: (*Sim).delayAll, lasts: 15 * second, onlyDelays: true,
		maxGap: noGap},
	{name: "all-paused", strike: (*Sim).pauseAll, lasts: 15 * second, onlyDelays: true,
		maxGap: failOverBound},
	{name: "several-delayed", strike: (*Sim).delaySeveral, lasts: 25 * second, onlyDelays: true,
		maxGap: failOverBound, maxChanges: 2 * changesPerFault, diagnosis: blamesAnyMinority},
	{name: "half-lose-large-packets", strike: (*Sim).halfLoseLargePackets, lasts: 20 * second,
		maxChanges: unbounded, diagnosis: blamesAnyMinority},
	{name: "probation-off", strike: (*Sim).delayServer, lasts: 20 * second, onlyDelays: true,
		configure: func(o *core.Options) { o.NoProbation = true },
		maxGap:    noGap, maxChanges: changesPerFault, diagnosis: namesServer},
	{name: "slow-disk", strike: (*Sim).slowDownDisk, lasts: 25 * second, onlyDelays: true, standbyLags: true, relapses: 1,
		maxGap: slowBound, fastAfter: slowBound, maxChanges: changesPerFault, diagnosis: blamesServer},
	{name: "slow-disk-of-three", strike: (*Sim).slowDownDisk, lasts: 25 * second, nodes: 3, onlyDelays: true, standbyLags: true,
		maxGap: slowBound, fastAfter: slowBound, maxChanges: changesPerFault, diagnosis: blamesServer},
	{name: "slow-disk-and-new-leader", strike: (*Sim).slowDownDiskAndReplaceLeader, lasts: 35 * second, nodes: 3, onlyDelays: true,
		maxGap: slowBound, fastAfter: slowBound, maxChanges: changesPerFault, diagnosis: blamesAnyMinority},
	{name: "all-disks-slow", strike: (*Sim).slowDownAllDisks, lasts: 15 * second, onlyDelays: true},
	{name: "loaded-disk", strike: (*Sim).loadDisk, lasts: 15 * second, onlyDelays: true,
		maxChanges: changesPerFault}, // a primary may remove a slow secondary, which returns at once
	{name: "one-slow-sync", strike: (*Sim).delayOneSync, lasts: 12 * second, onlyDelays: true,
		maxGap: noGap, fastAfter: noGap},
}

// DrawScenario returns the options of a seed for the scenario with that name.
func DrawScenario(name string, seed uint64) Options {
	r := rand.New(rand.NewPCG(seed, 0x5ce0))
	o := Draw(seed)
	o.Scenario, o.On, o.Splits, o.OldRelease, o.Upgrade = name, [faultCount]bool{}, 0, false, false
	o.Zones, o.LivePercentage, o.Metas, o.Replicas, o.MinWrite = 3, defaultLivePercentage, 3, 3, 0
	o.Nodes = []int{3, 4, 5, 5, 5, 6, 7, 8}[r.IntN(8)]
	if sc := o.scenario(); sc != nil && sc.nodes > 0 {
		o.Nodes = sc.nodes
	}
	o.Partitions, o.Clients, o.Think = o.Nodes, 1, 100*millisecond
	return o
}

// DrawPartial returns the options of a seed whose storm has partial faults among the others.
func DrawPartial(seed uint64) Options {
	r := rand.New(rand.NewPCG(seed, 0x9a27))
	o := Draw(seed)
	o.Zones, o.LivePercentage = 3, defaultLivePercentage
	for f := firstPartialFault; f <= lastPartialFault; f++ {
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
	// A leader that takes office within three graces of a cold start waits for all nodes to report.
	s.runFor(2 * int64(defaultMetaGrace))
	for part := range s.o.Partitions {
		newWriter(s, s.o.Clients+1+part, part).next(s.rng.Int64N(s.o.Think))
	}
	s.net.smallWrites = sc.smallWrites
	think, seed := s.o.Think, s.rng.Uint64()
	for relapse := 0; relapse <= sc.relapses && s.failure == nil; relapse++ {
		s.o.Think = think
		s.runFor(2*second + s.rng.Int64N(2*second))
		s.storming = true
		s.rng = rand.New(rand.NewPCG(seed, 0)) // a relapse strikes the same server
		s.sufferOnce(sc, sc.strike(s), relapse)
	}
}

func (s *Sim) sufferOnce(sc *scenario, fault incident, relapse int) {
	s.available = newAvailability(s, sc, fault.unsound)
	verdicts := newProbationChecker(s, sc, fault.unsound, relapse)
	for until := s.q.now + sc.lasts; s.q.now < until && s.failure == nil; {
		s.runFor(metaTick)
		s.available.look()
		verdicts.look()
	}
	s.available.faultEnds()
	verdicts.faultEnds()
	fault.end()
	s.heal()
	s.o.Think = 500 * millisecond // recovery is long, and needs little load
	verdicts.awaitReadmission()
	s.awaitRecovery("the scenario " + sc.name)
	s.available.countChanges()
}
