package sim

import (
	"math"
	"math/rand/v2"
	"slices"
)

// longestStep is 30 years.
const longestStep = 30 * 365 * 86400 * second

// badClocks are the hosts whose wall clocks a storm may set. They are a minority, and they stay
// wrong when the other faults heal.
type badClocks struct {
	hosts []int
	// common is the offset of a bad time server. Clocks that agree on a wrong time do most harm.
	common int64
}

// clockCompanions are the faults that keep servers from learning the time.
var clockCompanions = []Fault{
	FaultDelay, FaultPartition, FaultMetaSplit, FaultCrash, FaultPowerAll, FaultPause, FaultDrift,
	FaultMetaLeader, FaultMetaCrash, FaultMetaOutage, FaultSleep, FaultDrop,
}

// DrawClocks returns the options of a seed whose storm has clock steps among the other faults.
func DrawClocks(seed uint64) Options {
	r := rand.New(rand.NewPCG(seed, 0xc10c))
	o := Draw(seed)
	if r.IntN(4) == 0 {
		o = DrawPartial(seed)
	}
	o.Hosts = []Hosts{SeparateHosts, SeparateHosts, MetasBesideNodes, MetasBesideFirstNode}[r.IntN(4)]
	o.On[FaultClockStep], o.Clients, o.Think = true, 2, 60*millisecond
	for _, f := range clockCompanions {
		o.On[f] = r.IntN(3) == 0 || o.On[f]
	}
	return o
}

// hosts lists each host by the number of its first server.
func (s *Sim) hosts() (hosts []int) {
	for server, c := range s.clocks {
		if c.host == server {
			hosts = append(hosts, server)
		}
	}
	return hosts
}

// minorityWith draws the largest minority of the hosts that includes the host of a server.
func (s *Sim) minorityWith(server int) []int {
	hosts := s.hosts()
	s.rng.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	i := slices.Index(hosts, s.clocks[server].host)
	hosts[0], hosts[i] = hosts[i], hosts[0]
	return hosts[:(len(hosts)-1)/2]
}

// clockStep draws an offset in either direction, with each order of magnitude equally likely.
func (s *Sim) clockStep(least int64) int64 {
	step := int64(float64(least) * math.Pow(float64(longestStep/least), s.rng.Float64()))
	if s.rng.IntN(2) == 0 {
		return -step
	}
	return step
}

// chooseBadClocks runs before any server starts. Some of the clocks are wrong from the beginning.
func (s *Sim) chooseBadClocks() {
	server := s.rng.IntN(len(s.clocks))
	if s.rng.IntN(2) == 0 {
		server = s.o.Nodes + s.rng.IntN(s.o.Metas)
	}
	s.badClocks = badClocks{hosts: s.minorityWith(server), common: s.clockStep(second)}
	for _, host := range s.badClocks.hosts {
		if s.rng.IntN(4) == 0 {
			s.SetClock(host, s.badClocks.common)
		}
	}
}

// stepClocks sets one bad clock or all of them, wrong or right. Some hosts then restart.
func (s *Sim) stepClocks() {
	hosts := s.badClocks.hosts
	if s.rng.IntN(2) == 0 {
		hosts = hosts[s.rng.IntN(len(hosts)):][:1]
	}
	offset := []int64{0, s.badClocks.common, s.clockStep(second), s.clockStep(second)}[s.rng.IntN(4)]
	for _, host := range hosts {
		s.SetClock(host, offset)
		if s.rng.IntN(4) == 0 {
			s.restartHost(host)
		}
	}
}

func (s *Sim) restartHost(host int) {
	if host < s.o.Nodes {
		s.kill(s.nodes[host], false)
	}
	for _, m := range s.metas.metas {
		if s.clocks[m.endpoint()].host == host {
			s.killMeta(m)
		}
	}
}
