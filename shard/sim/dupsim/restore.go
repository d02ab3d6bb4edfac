package dupsim

import (
	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/sim"
)

// erasedTimetag marks a record that site.restore has removed: a tombstone that is older than any
// write and that no cluster sends. A plain deletion would be duplicated as a write of this cluster.
var erasedTimetag = engine.Timetag(0, 127, true)

// restore models a restore from a snapshot that is older than the duplications: each partition
// loses all records of other clusters, watermarks included. The cluster's own writes stay, since
// nothing promises that they survive a restore. It waits until every sender has a receipt.
func (s *site) restore() {
	if !s.run.faultsActive {
		return
	}
	primaries, ready := s.primaries()
	for _, p := range primaries {
		ready = ready && p.Machine().Prepared() == p.Machine().Committed() && p.Machine().MayRead(p.server.node.Clock())
	}
	for _, other := range s.run.sites {
		ready = ready && (other == s || other.hasReceipts())
	}
	if !ready {
		s.run.world.After(7*millisecond, s.restore)
		return
	}
	s.restores++
	for _, p := range primaries {
		p.eraseForeign()
	}
}

// primaries returns the primaries of all partitions; ok is false if one does not run.
func (s *site) primaries() (list []*partition, ok bool) {
	for part := range s.sim.Partitions() {
		g := proto.GPID{App: sim.TableID, Part: int32(part)}
		if machine := s.sim.Primary(g); machine >= 0 {
			s.sim.Reach(machine, func(n sim.Node) {
				if r, ok := n.Replica(g); ok && r.Machine().Role() == consensus.Primary {
					list = append(list, s.servers[machine].partitionOf(r))
				}
			})
		}
	}
	return list, len(list) == s.sim.Partitions()
}

// hasReceipts reports whether every partition has a receipt for each of its duplications.
func (s *site) hasReceipts() bool {
	primaries, ok := s.primaries()
	for _, p := range primaries {
		states := p.position.States(p.Machine().Committed(), p.server.node.Clock())
		ok = ok && len(states) == len(s.run.sites)-1
		for _, st := range states {
			ok = ok && st.Receipt.Mark != 0
		}
	}
	return ok
}

// eraseForeign removes the records of other clusters in one mutation.
func (p *partition) eraseForeign() {
	var b engine.BatchBuilder
	sim.EachRow(p.Store(), func(key, value []byte) {
		if origin := engine.TimetagCluster(parseRecord(value).timetag); origin != 0 && origin != p.server.site.id {
			b.Tombstone(key, erasedTimetag)
		}
	})
	p.position.ForgetWatermarks()
	p.propose(p.nextTimestamp(), &b, func(proto.ErrCode) {})
}
