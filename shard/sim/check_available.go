package sim

import (
	"slices"

	"pegasus/consensus"
	"pegasus/netcore/proto"
)

// slowWrite is twice the 99th percentile of a write without faults, which is set by the outliers of
// node.diskTime.
const slowWrite = 40 * millisecond

// availability is the liveness checker that holds while a partial fault lasts; see scenario.
type availability struct {
	s       *Sim
	sc      *scenario
	began   int64
	ended   bool
	parts   []partitionService
	figures Figures
}

type partitionService struct {
	viable       bool  // it has enough sound members
	lastWrite    int64 // acknowledged to its writer, or the start of the fault
	configs      int   // that the register had granted before the fault
	writes, slow int   // that began after scenario.fastAfter
}

// Figures are the measurements of a scenario, each of the worst partition.
type Figures struct {
	Gap     int64 // longest time without an acknowledged write
	SlowFor int64 // from the fault to the start of the last slow write
	Changes int   // of the configuration
	Viable  int   // partitions with enough sound members
}

func newAvailability(s *Sim, sc *scenario, unsound []*node) *availability {
	a := &availability{s: s, sc: sc, began: s.q.now, parts: make([]partitionService, s.o.Partitions)}
	for part := range a.parts {
		r := &s.registers.parts[part]
		sound := slices.DeleteFunc(members(r.now), func(m proto.NodeID) bool { return slices.Contains(unsound, s.nodes[s.slot(m)]) })
		// Servers that are merely delayed serve, however many they are.
		viable := len(sound) >= s.minMembers() || sc.onlyDelays
		a.parts[part] = partitionService{viable: viable, lastWrite: a.began, configs: len(r.past)}
		if viable {
			a.figures.Viable++
		}
	}
	return a
}

func (s *Sim) minMembers() int { return consensus.MinMembers(s.o.Replicas, s.o.MinWrite) }

// look checks the present state.
func (a *availability) look() {
	for part := range a.parts {
		a.measureGap(part)
	}
	a.countChanges()
}

func (a *availability) measureGap(part int) {
	p := &a.parts[part]
	if !p.viable || a.sc.maxGap == 0 {
		return
	}
	gap := a.s.q.now - p.lastWrite
	a.figures.Gap = max(a.figures.Gap, gap)
	if gap > a.sc.maxGap {
		a.s.fail("available", part, "%s: no write succeeds for %d ms", a.sc.name, gap/millisecond)
	}
}

func (a *availability) countChanges() {
	for part, p := range a.parts {
		changes := len(a.s.registers.parts[part].past) - p.configs
		a.figures.Changes = max(a.figures.Changes, changes)
		if changes > a.sc.maxChanges {
			a.s.fail("churn", part, "%s: %d changes of the configuration, want at most %d", a.sc.name, changes, a.sc.maxChanges)
		}
	}
}

// wrote is told the end of each write of a partition's writer.
func (a *availability) wrote(part int, began int64, acknowledged bool) {
	p := &a.parts[part]
	if a.ended {
		return
	}
	if acknowledged {
		a.measureGap(part)
		p.lastWrite = a.s.q.now
	}
	if !p.viable || a.sc.fastAfter == 0 {
		return
	}
	slow := !acknowledged || a.s.q.now-began > slowWrite
	if slow {
		a.figures.SlowFor = max(a.figures.SlowFor, began-a.began)
	}
	if began >= a.began+a.sc.fastAfter {
		p.writes++
		if slow {
			p.slow++
		}
	}
}

// faultEnds checks the 99th percentile of each partition's writes.
func (a *availability) faultEnds() {
	a.ended = true
	for part, p := range a.parts {
		if p.slow > 1+p.writes/100 {
			a.s.fail("fast", part, "%s: %d of %d writes that began %d s or more after the fault were slow or failed",
				a.sc.name, p.slow, p.writes, a.sc.fastAfter/second)
		}
	}
}
