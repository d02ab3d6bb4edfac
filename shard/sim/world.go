package sim

import (
	"pegasus/consensus/split"
	"pegasus/engine/mem"
	"pegasus/metasvc/core"
	"pegasus/metasvc/core/duplication"
	"pegasus/netcore/proto"
)

// World is the virtual time that several clusters share. The network between them schedules its
// events there too.
type World struct{ q queue }

// Now is the true time in nanoseconds.
func (w *World) Now() int64 { return w.q.now }

// After runs do in d nanoseconds.
func (w *World) After(d int64, do func()) { w.q.after(d, do) }

// RunUntil runs the events up to a time. It serves a world without clusters.
func (w *World) RunUntil(at int64) {
	for w.q.step(at) {
	}
}

// Events is how many have happened.
func (w *World) Events() uint64 { return w.q.done }

// Add creates a cluster with a guest. d is its metas' knowledge of other clusters. The caller
// drives the cluster through its phases, as Run does for a single one.
func (w *World) Add(o Options, d duplication.Options, g Guest) *Sim {
	s := newSim(o, &w.q, nil)
	s.guest, s.duplication = g, d
	return s
}

// Begin sets the cluster up and makes its table.
func (s *Sim) Begin() {
	if s.o.On[FaultClockStep] {
		s.q.after(clockCheckPeriod, s.clockCheck.watch)
	}
	s.begin()
	s.Settle(60 * second)
}

// Settle lets time pass until every partition is at rest. Taking longer than limit is a failure.
func (s *Sim) Settle(limit int64) {
	if why := s.settle(limit); why != "" {
		s.fail("live", s.sick, "not at rest after %d s: %s", limit/second, why)
	}
}

// RunFor lets time pass, until this cluster has failed.
func (s *Sim) RunFor(d int64) { s.runFor(d) }

// Heal ends all faults.
func (s *Sim) Heal() { s.heal() }

// Rest checks, after the writes have stopped, that the replicas become equal.
func (s *Sim) Rest() {
	s.quiet = true
	s.Settle(60 * second)
	s.equalAtRest()
	s.halves.atRest()
}

// Failure is the first one that the checkers of this package have found, nil for none.
func (s *Sim) Failure() *Failure { return s.failure }

// Hash is that of the whole trace.
func (s *Sim) Hash() uint64 { return s.trace.hash }

// Note enters an event of the guest into the trace.
func (s *Sim) Note(part int, n Node, format string, args ...int64) {
	s.notePart(part, n.n, format, args...)
}

// Ask hands a request to the leader of the metas; false when there is none. answer runs when and
// if it answers.
func (s *Sim) Ask(args any, answer func(any)) bool {
	return s.metas.ask(args, func(r core.Reply) { answer(r.Body) })
}

// Partitions is the partition count that the metas give to clients.
func (s *Sim) Partitions() int { return int(s.table().Info.PartitionCount) }

// Home is the partition that has the keys of a hash.
func (s *Sim) Home(hash uint64) proto.GPID {
	g := gpid(int(hash % uint64(s.Partitions())))
	for !s.born(int(g.Part)) {
		g, _ = split.ParentOf(g)
	}
	return g
}

// Primary is the machine that the register names for a partition, -1 for none.
func (s *Sim) Primary(g proto.GPID) int { return s.slot(s.registers.parts[g.Part].now.Primary) }

// Reach runs do in the process on a machine; nothing happens when none runs.
func (s *Sim) Reach(machine int, do func(Node)) {
	n := s.nodes[machine]
	n.run(n.life, func() { do(Node{n}) })
}

// Replica returns the node's replica of a partition.
func (n Node) Replica(g proto.GPID) (Replica, bool) {
	r := n.n.parts[g.Part]
	return Replica{r}, r != nil && !r.life.Failed()
}

// EachRow visits all records of a store.
func EachRow(store *mem.Store, visit func(key, value []byte)) { eachRow(store, visit) }
