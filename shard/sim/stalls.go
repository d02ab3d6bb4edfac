package sim

import (
	"slices"
	"time"

	"pegasus/consensus"
	"pegasus/metasvc/core"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/health/diskspeed"
	"pegasus/netcore/health/stall"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

const (
	// idleProbe is the pause between two probes of a disk while no server is slow.
	idleProbe = 10 * second
	// stallFailOver is how soon writes must succeed again when the disk of one node hangs.
	stallFailOver = 15 * second
)

// watchdog runs the rules of the packages stall and diskspeed for one process, as package watchdog
// does on a server.
type watchdog struct {
	detector *stall.Detector[proto.NodeID]
	verdict  stall.Verdict
	// writeSince and probeSince are when the pending log write and probe began; 0: there is none.
	writeSince, probeSince int64
	probed, reported       int64    // own clock; reported is 0 without an alarm
	blocked                []func() // disk operations that wait for the end of a stall

	speed       diskspeed.Meter
	speedTicked int64 // own clock
	probesSpeed bool
	traffic     uint64 // bytes of node.otherLoad so far
}

// afterDisk is after for a disk operation, which does not complete while the disk is frozen.
func (n *node) afterDisk(d int64, do func()) {
	n.after(d, func() {
		if n.frozen > 0 {
			n.watchdog.blocked = append(n.watchdog.blocked, do)
			return
		}
		do()
	})
}

func (n *node) freeze() {
	n.s.noteNode(n, "has a stalled disk")
	n.frozen++
}

// thaw ends one of the stalls of a disk, which may overlap.
func (n *node) thaw() {
	if n.frozen--; n.frozen > 0 {
		return
	}
	n.s.noteNode(n, "has a disk that responds again")
	if n.up {
		for _, do := range n.watchdog.blocked {
			n.afterDisk(0, do)
		}
	}
	n.watchdog.blocked = nil
}

// watchDisk observes the disk, probes it, and reports a stall to the metas.
func (n *node) watchDisk() {
	w, now := &n.watchdog, n.clock()
	oldest := w.writeSince
	if oldest == 0 || w.probeSince != 0 && w.probeSince < oldest {
		oldest = w.probeSince
	}
	v := w.detector.Observe(now, oldest)
	if plantedbug.Is(consensus.StallKeepsLeases) {
		v.Withdrawn = false
	}
	if plantedbug.Is(consensus.StallEndless) && w.verdict.Withdrawn {
		v.Withdrawn = true
	}
	if v.Withdrawn && !w.verdict.Withdrawn {
		n.s.noteNode(n, "ends its leases")
		n.s.withdrawals++
	}
	w.verdict = v
	if idle := now - w.probed; w.probeSince == 0 && (idle >= idleProbe || v.Probe && idle >= second) {
		w.probeSince, w.probed = now, now
		n.afterDisk(n.slow, func() { w.probeSince = 0 })
	}
	if v.Alarm && now-w.reported >= second || !v.Alarm && w.reported != 0 {
		n.reportStall()
	}
	n.measureDisk()
}

// measureDisk ends a period of the disk's meter, and probes the disk if the meter asks for it.
func (n *node) measureDisk() {
	w, now := &n.watchdog, n.clock()
	if w.probesSpeed || now-w.speedTicked < int64(diskspeed.Period) {
		return
	}
	w.speedTicked, w.traffic = now, w.traffic+n.otherLoad
	if w.probesSpeed = w.speed.Tick(now, w.traffic); w.probesSpeed {
		n.afterDisk(200*microsecond+n.slow, func() {
			w.probesSpeed = false
			w.speed.Probed(n.clock(), time.Duration(n.clock()-now))
		})
	}
}

// diskSpeed is the part of a beacon to the meta leader that describes the disk.
func (n *node) diskSpeed() *proto.DiskSpeed {
	if n.version < clusterversion.DiskProbation {
		return nil
	}
	return n.watchdog.speed.Report(n.clock())
}

// slowDownDisks delays every sync of some nodes, by a time that is too short for a stall. load is
// their additional disk traffic in bytes per second.
func (s *Sim) slowDownDisks(count int, load uint64) incident {
	nodes, delay := s.someNodes(count), []int64{50, 100, 300, 900}[s.rng.IntN(4)]
	for _, n := range nodes {
		s.noteNode(n, "has a slow disk: %d ms", delay)
		n.slow, n.otherLoad = delay*millisecond, load
	}
	return incident{nodes, func() {
		for _, n := range nodes {
			n.slow, n.otherLoad = 0, 0
		}
	}}
}

func (s *Sim) slowDownDisk() incident     { return s.slowDownDisks(1, 0) }
func (s *Sim) slowDownAllDisks() incident { return s.slowDownDisks(len(s.nodes), 0) }
func (s *Sim) loadDisk() incident         { return s.slowDownDisks(1, 100<<20) }

func (s *Sim) slowDownDiskAndReplaceLeader() incident {
	s.later(slowBound+second, s.changeLeader)
	return s.slowDownDisk()
}

// delayOneSync holds the disk of a node once, for less than a stall.
func (s *Sim) delayOneSync() incident {
	n := s.anyNode()
	n.freeze()
	s.later(s.duration(100*millisecond, 1500*millisecond), n.thaw)
	return incident{[]*node{n}, func() {}}
}

func (n *node) reportStall() {
	w := &n.watchdog
	report := &proto.DiskStall{Node: n.name, Incarnation: int64(n.life), Withdrawn: w.verdict.Withdrawn}
	w.reported = 0
	if w.verdict.Alarm {
		report.Disks, w.reported = []proto.StalledDisk{{Tag: "log"}}, n.clock()
	}
	for _, m := range n.s.metas.metas {
		n.s.net.call(n.id, m.endpoint(), func() {
			if m.up {
				m.step(core.DiskStalled{Msg: report})
			}
		})
	}
}

// stallDisks freezes the disk of one node for a while, or those of all.
func (s *Sim) stallDisks() {
	nodes := []*node{s.anyNode()}
	if s.rng.IntN(4) == 0 {
		nodes = s.nodes
	}
	d := s.duration(second, 25*second)
	for _, n := range nodes {
		n.freeze()
		s.later(d+s.rng.Int64N(second), n.thaw)
	}
}

// hangOneDisk freezes the disk of one node of a healthy cluster. Where the others suffice, all
// partitions must take writes again soon, and the node must rejoin by itself afterwards.
func (s *Sim) hangOneDisk() {
	s.awaitStableGroups()
	n := s.anyNode()
	// The former identities of wiped nodes count as silent peers for a minute, which delays a withdrawal.
	for waited := 0; n.watchdog.detector.Peers() >= len(s.nodes) && waited < 70; waited++ {
		s.runFor(second)
	}
	n.freeze()
	since := s.q.now + second // a write that was on all disks may still be acknowledged
	s.runFor(stallFailOver)
	if s.o.Replicas > consensus.MinMembers(s.o.Replicas, s.o.MinWrite) {
		for part := range s.partitions {
			if s.lastWrite[part] <= since {
				s.fail("live", part, "no write succeeds within 15 s of a stall of node %d", n.id)
			}
		}
	}
	n.thaw()
	s.awaitRecovery("a stalled disk")
	s.runFor(10 * second)
	if n.watchdog.verdict.Withdrawn {
		s.fail("live", -1, "node %d keeps no leases although its disk responds", n.id)
	}
}

// hangAllDisks freezes the storage that all nodes share, which also blocks one process for a while.
// No node may withdraw, and none may be accused.
func (s *Sim) hangAllDisks() {
	s.awaitStableGroups()
	withdrawals := s.withdrawals
	for _, n := range s.nodes {
		n.freeze()
	}
	s.runFor(idleProbe + 2*second)
	blocked := s.anyNode()
	blocked.pause(metaGrace-second, false)
	s.runFor(2 * metaGrace)
	if s.withdrawals > withdrawals {
		s.fail("stall", -1, "a node has ended its leases although all disks are stalled")
	}
	for part := range s.partitions {
		if r := s.holder(part, s.registers.parts[part].now.Primary); r == nil || r.machine.Role() != consensus.Primary {
			s.fail("stall", part, "the primary has changed although all disks are stalled")
		}
	}
	for _, n := range s.nodes {
		n.thaw()
	}
	s.awaitRecovery("a stall of all disks")
}

// awaitCalm waits until the last pauses and slow operations of the storm are over and forgotten.
func (s *Sim) awaitCalm() {
	busy := func(n *node) bool {
		end := n.pausedUntil
		if n.asleep { // its timers, and with them reports of dead nodes, are late by the length of the sleep
			end += n.pausedUntil - n.pausedAt
		}
		return !n.up || !n.link.up || end > s.q.now-metaSilent || n.watchdog.verdict.Probe || n.reconfiguring()
	}
	for waited := 0; slices.ContainsFunc(s.nodes, busy) && s.failure == nil; waited++ {
		s.runFor(second)
		if waited == 120 {
			s.fail("live", -1, "a node is not well 120 s after all faults ended")
		}
	}
	if why := s.settle(120 * second); why != "" {
		s.fail("live", s.sick, "not at rest 120 s after all nodes were well: %s", why)
	}
}

// reconfiguring reports whether a primary on the node still asks for a change of its group.
func (n *node) reconfiguring() bool {
	return slices.ContainsFunc(n.parts, func(r *replica) bool {
		return r != nil && r.life.Open() && r.machine.Role() == consensus.Primary && r.machine.State().Asking
	})
}

// awaitRecovery demands that the cluster comes to rest and takes writes.
func (s *Sim) awaitRecovery(after string) {
	if why := s.settle(120 * second); why != "" {
		s.fail("live", s.sick, "not at rest 120 s after %s: %s", after, why)
	}
	s.awaitWrites("after " + after)
}
