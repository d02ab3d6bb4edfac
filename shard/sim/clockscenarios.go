package sim

import (
	"math/rand/v2"
	"slices"

	"pegasus/netcore/clustertime"
)

// clockScenario sets clocks in a way that a storm does not, or too rarely. It strikes a healthy
// cluster whose timeline is older than the deletion delay, and the clock checker judges it.
type clockScenario struct {
	name string
	play func(*Sim)
	// oneMeta: the cluster has four nodes and one meta, each on its own host.
	oneMeta bool
}

var clockScenarios = []clockScenario{
	{name: "clocks-jump", play: (*Sim).jumpClocks},
	{name: "wrong-leader-clock", play: (*Sim).misleadLeader},
	{name: "bare-majority", play: (*Sim).startBareMajority},
	{name: "clocks-disagree", play: (*Sim).scatterClocks},
	{name: "clocks-wrong-in-turn", play: (*Sim).stepClocksInTurn, oneMeta: true},
	{name: "paused-leader-host", play: (*Sim).pauseLeaderHost, oneMeta: true},
	{name: "late-answer", play: (*Sim).delayFirstAnswer, oneMeta: true},
}

// DrawClockScenario returns the options of a seed for the clock scenario with that name.
func DrawClockScenario(name string, seed uint64) Options {
	r := rand.New(rand.NewPCG(seed, 0xc15c))
	o := DrawClocks(seed)
	o.Scenario, o.On, o.Splits, o.OldRelease, o.Upgrade = name, [faultCount]bool{}, 0, false, false
	o.On[FaultClockStep], o.On[FaultDrift] = true, r.IntN(2) == 0
	if sc := o.clockScenario(); sc != nil && sc.oneMeta {
		o.Nodes, o.Metas, o.Hosts = 4, 1, SeparateHosts
	}
	o.Partitions, o.Clients, o.Think = 1, 1, 200*millisecond
	return o
}

func (o *Options) clockScenario() *clockScenario {
	if i := slices.IndexFunc(clockScenarios, func(sc clockScenario) bool { return sc.name == o.Scenario }); i >= 0 {
		return &clockScenarios[i]
	}
	return nil
}

func (s *Sim) playClocks(sc *clockScenario) {
	s.runFor(deletionDelay)
	s.storming = true
	sc.play(s)
	if s.failure == nil {
		s.heal()
		s.awaitRecovery("the scenario " + sc.name)
		s.awaitTime()
	}
}

// awaitTime demands that all servers get the right time. The checker has the tighter bound that
// applies once they are connected.
func (s *Sim) awaitTime() {
	for since := s.q.now; s.clockCheck.syncedAt <= since && s.failure == nil; {
		s.runFor(clockCheckPeriod)
		if s.q.now-since > 60*second {
			s.fail("clock-sync", -1, "not all servers have the right time 60 s after the last fault")
			return
		}
	}
}

// farStep draws a step that begins a timeline if most clocks take it.
func (s *Sim) farStep() int64 { return s.clockStep(2 * int64(clustertime.MinJump)) }

func (s *Sim) leaderMeta() *meta { return s.metas.metas[s.metas.leader] }

func (s *Sim) setClocks(hosts []int, offset int64) {
	for _, host := range hosts {
		s.SetClock(host, offset)
	}
}

// jumpClocks has all clocks, or most, take the same step within a second, while the table is
// dropped. The table must still be there shortly before the deletion delay ends.
func (s *Sim) jumpClocks() {
	s.dropTable()
	s.runFor(second)
	offset, hosts := s.clockStep(second), s.hosts()
	if s.rng.IntN(2) == 0 {
		left := s.minorityWith(s.rng.IntN(len(s.clocks)))
		hosts = slices.DeleteFunc(hosts, func(host int) bool { return slices.Contains(left, host) })
	}
	s.clockCheck.jumped(offset)
	for _, host := range hosts {
		s.q.after(s.rng.Int64N(second), func() { s.SetClock(host, offset) })
	}
	switch s.rng.IntN(4) {
	case 0: // the metas miss the jump
		for _, m := range s.metas.metas {
			m.crash()
			s.q.after(second+s.rng.Int64N(second), m.restart)
		}
	case 1:
		s.q.after(s.rng.Int64N(syncBound), s.restartMetas)
	case 2:
		s.q.after(s.rng.Int64N(syncBound), s.changeLeader)
	}
	s.runFor(deletionDelay - 3*second)
}

// misleadLeader gives a minority with the leader a wrong clock, and restarts the metas while the
// nodes with right clocks cannot reach them. The table is dropped before or after that restart.
// Neither the time nor the timeline may change.
func (s *Sim) misleadLeader() {
	before := s.leaderMeta().timekeeping.time()
	wrong := s.minorityWith(s.leaderMeta().endpoint())
	s.setClocks(wrong, s.farStep())
	s.q.after(s.rng.Int64N(8*second), s.dropTable)
	s.runFor(3 * second)
	right := slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return slices.Contains(wrong, n.id) })
	s.separateFromMetas(8*second, right...)
	s.restartMetas()
	s.runFor(8 * second)
	s.awaitTime()
	if s.failure == nil && s.leaderMeta().timekeeping.time().Since != before.Since {
		s.fail("timeline", -1, "a new timeline has begun, although most clocks were right")
	}
}

// startBareMajority restarts the whole cluster, but a minority of the hosts has a wrong clock or
// starts no node.
func (s *Sim) startBareMajority() {
	const spread = 60 * second // longer than a new leader waits for all nodes
	for _, n := range s.nodes {
		n.crash(true)
	}
	starting, offset := slices.Clone(s.nodes), s.farStep()
	for _, host := range s.minorityWith(s.rng.IntN(len(s.clocks))) {
		if host < s.o.Nodes && s.rng.IntN(2) == 0 {
			starting[host] = nil
		} else {
			s.SetClock(host, offset)
		}
	}
	s.restartMetas()
	for _, n := range starting {
		if n != nil {
			s.q.after(s.duration(0, spread), n.startIfDown)
		}
	}
	s.runFor(spread + 2*syncBound)
}

// scatterClocks gives every host another time, and restarts the metas. The time that the nodes have
// carried must be confirmed again if, and only if, one clock is still right.
func (s *Sim) scatterClocks() {
	hosts, supported := s.hosts(), s.rng.IntN(2) == 0
	step := s.farStep() / 4 // at least three times Agreement
	for i, j := range s.rng.Perm(len(hosts)) {
		if i > 0 || !supported {
			s.SetClock(hosts[j], int64(i+1)*step)
		}
	}
	s.runFor(3 * second)
	s.restartMetas()
	s.runFor(2 * syncBound)
	if s.failure == nil && s.leaderMeta().timekeeping.time().Confirmed != supported {
		s.fail("clock-sync", -1, "the carried time is confirmed: %v; a clock supports it: %v", !supported, supported)
	}
	s.setClocks(hosts, 0)
}

// stepClocksInTurn gives two minorities the same wrong time, one after the other. The first is cut
// off before its clocks are corrected, so its last votes are wrong.
func (s *Sim) stepClocksInTurn() {
	nodes, offset := s.someNodes(4), s.farStep()
	first, next := []int{nodes[0].id, nodes[1].id}, []int{nodes[2].id, s.leaderMeta().endpoint()}
	s.setClocks(first, offset)
	s.runFor(2 * second)
	s.separateFromMetas(15*second, nodes[:2]...)
	s.setClocks(first, 0)
	s.runFor(11 * second)
	s.setClocks(next, offset)
	s.runFor(4 * second)
}

// pauseLeaderHost stops the leader's virtual machine with both its clocks. Afterwards its time is
// behind until the votes correct it, and no node may follow it meanwhile.
func (s *Sim) pauseLeaderHost() {
	m, d := s.leaderMeta(), 15*second+s.rng.Int64N(15*second)
	t, watched := &m.timekeeping, &s.clockCheck.servers[m.endpoint()]
	s.note("the host of the meta leader is paused for %d ms", d/millisecond)
	s.separateFromMetas(d, s.nodes...)
	watched.paused = true
	for range d / metaTick {
		t.lost += metaTick
		s.clocks[m.endpoint()].offset -= metaTick
		s.runFor(metaTick)
	}
	s.awaitTime()
	watched.paused = false
}

// delayFirstAnswer restarts a node, and pauses it before it reads the first answer with the time.
func (s *Sim) delayFirstAnswer() {
	n, d := s.anyNode(), 15*second+s.rng.Int64N(15*second)
	if s.rng.IntN(2) == 0 {
		s.SetClock(n.id, s.farStep())
	}
	n.crash(false)
	n.start()
	s.runFor(microsecond)
	n.pause(d, false)
	s.runFor(d + second)
}
