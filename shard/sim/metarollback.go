package sim

import (
	"slices"

	"pegasus/consensus"
	"pegasus/metasvc/state"
	"pegasus/netcore/invariant"
	"pegasus/netcore/proto"
)

// rollBackMetas restores all metas from a snapshot while the nodes run. A node that has missed the
// changes since then returns at the same time.
func (s *Sim) rollBackMetas() {
	snapshot, stale := s.outgrowSnapshot()
	s.restoreMetas(snapshot)
	s.runFor(s.rng.Int64N(second))
	s.bringBack(stale)
	s.awaitReconciled()
}

// rollBackMetasInOutage does so while all other nodes are down. They start after the stale node,
// but within the time for which the metas wait.
func (s *Sim) rollBackMetasInOutage() {
	snapshot, stale := s.outgrowSnapshot()
	others := s.stopAllBut(stale)
	s.restoreMetas(snapshot)
	s.runFor(s.rng.Int64N(2 * metaGrace))
	s.bringBack(stale)
	for _, n := range others {
		s.q.after(s.rng.Int64N(metaGrace/2), n.startIfDown)
	}
	s.awaitReconciled()
}

// forkHistory lets the stale node go on alone before the others start. The writes that it missed are
// lost to the partition, so the checkers of one history are turned off and the run ends here. No
// replica that has those writes may take part in the new history.
func (s *Sim) forkHistory() {
	snapshot, stale := s.outgrowSnapshot()
	others := s.stopAllBut(stale)
	s.o.Only, s.lostWrites = "fork", map[*media]bool{}
	s.o.LivePercentage = 0 // frozen metas would wait for the others
	s.restoreMetas(snapshot)
	s.bringBack(stale)
	had := s.logEndsOnOpening(stale, 6*metaGrace)
	for _, n := range others {
		n.startIfDown()
		for part, m := range n.media {
			resumed := stale.parts[part] != nil && stale.parts[part].machine.Role() == consensus.Primary
			if resumed && m != nil && m.store.AppliedDecree() > had[part] {
				s.lostWrites[m] = true
			}
		}
	}
	s.awaitReconciled()
	s.stopClients()
	s.o.Only = "content"
	s.equalAtRest()
}

// logEndsOnOpening runs for a time and returns, by partition, the last decree of a node's replica
// when it was first seen open. An idle replica is closed until a meta server asks for it.
func (s *Sim) logEndsOnOpening(n *node, span int64) map[int]proto.Decree {
	ends := map[int]proto.Decree{}
	for passed := int64(0); passed < span; passed += millisecond {
		for part, r := range n.parts {
			if _, seen := ends[part]; r != nil && r.opened && !seen {
				ends[part] = r.machine.Prepared()
			}
		}
		s.runFor(millisecond)
	}
	return ends
}

// checkFork is told of every change of a replica's role.
func (s *Sim) checkFork(r *replica, role consensus.Role) {
	if s.lostWrites[r.media] && (role == consensus.Secondary || role == consensus.Learner) {
		s.fail("fork", r.part, "node %d holds writes that its group has lost, and takes part as %v", r.n.id, role)
	}
}

// quarantine takes a replica out of service that holds lost writes. No other may be quarantined.
func (r *replica) quarantine(reason string) {
	s := r.n.s
	if !s.lostWrites[r.media] {
		s.fail("quarantine", r.part, "node %d is quarantined: %s", r.n.id, reason)
	}
	s.notePart(r.part, r.n, "is quarantined")
	if r.alive() && r.life.Quarantine(reason) {
		r.Failed()
	}
}

// outgrowSnapshot changes the groups, last of all without one node, which is down or cut off. It
// returns the length that the journal had before, and that node.
func (s *Sim) outgrowSnapshot() (snapshot int, stale *node) {
	snapshot = len(s.metas.journal)
	for range s.rng.IntN(3) {
		if s.rng.IntN(2) == 0 {
			s.movePrimary()
			s.runFor(second)
		} else {
			s.outage()
			s.settle(60 * second)
		}
	}
	if s.rng.IntN(3) == 0 { // after a cold start, the leader may skip ballots in the part that is lost
		s.restartMetas()
		s.runFor(second)
	}
	stale = s.anyNode()
	if s.rng.IntN(2) == 0 {
		stale.crash(true)
	} else {
		s.noteNode(stale, "is cut off")
		s.block(0, func(from, to int) bool { return from == stale.id || to == stale.id })
	}
	s.runFor(2 * metaGrace)
	s.settleWith(min(s.o.Replicas, s.o.Nodes-1), 60*second)
	if s.rng.IntN(2) == 0 {
		s.movePrimary()
	}
	s.runFor(2 * second)
	// Meta state from before a split needs an operator, so it is not among these scenarios.
	return max(snapshot, s.registers.splitEntries), stale
}

func (s *Sim) bringBack(n *node) {
	s.net.heal()
	n.startIfDown()
}

func (s *Sim) stopAllBut(spared *node) (others []*node) {
	others = slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return n == spared })
	for _, n := range others {
		n.crash(true)
	}
	return others
}

func (s *Sim) restartMetas() {
	for _, m := range s.metas.metas {
		m.crash()
	}
	for _, m := range s.metas.metas {
		m.restart()
	}
}

// restoreMetas restarts all metas with the first entries of the journal.
func (s *Sim) restoreMetas(entries int) {
	g := s.metas
	s.note("the metas are rolled back by %d entries", int64(len(g.journal)-entries))
	for _, m := range g.metas {
		m.crash()
	}
	g.journal, s.registers.state, s.registers.stale = g.journal[:entries], state.New(), true
	for _, data := range g.journal {
		cmd, err := state.ParseCommand(data)
		if err != nil {
			invariant.Assertf(false, "journal: %v", err)
		}
		s.registers.state.Apply(&cmd, new(state.Delta))
	}
	for _, m := range g.metas {
		m.restart()
	}
}

// awaitReconciled demands that the registers describe the groups again, and that these take writes.
func (s *Sim) awaitReconciled() {
	s.runFor(5 * metaGrace)
	if s.o.On[FaultDrain] {
		s.returnAll(0) // the snapshot may precede a node's return into service
	}
	if why := s.settle(120 * second); why != "" {
		s.fail("live", s.sick, "not at rest 120 s after the metas were rolled back: %s", why)
	}
	for part := range s.partitions {
		if b, want := s.registers.state.Partition(gpid(part)).Ballot, s.registers.parts[part].now.Ballot; b != want {
			s.fail("live", part, "the register stays at ballot %d, the group has ballot %d", b, want)
		}
	}
	s.registers.stale = false
	s.awaitWrites("after the metas were rolled back")
}
