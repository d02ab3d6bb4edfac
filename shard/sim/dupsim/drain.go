package dupsim

import (
	"fmt"
	"math"

	"pegasus/consensus"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/duplicate"
	"pegasus/shard/sim"
)

// drainTimeout is how long the backlog may fail to reach a new minimum after all faults have ended.
// Draining it takes longer than that in total where rounds are small and links are slow.
const drainTimeout = 120 * second

// drain runs until nothing is left to send, and reports whether that was reached.
func (r *run) drain() bool {
	why, left, least := "", proto.Decree(0), proto.Decree(math.MaxInt64)
	for until := r.world.Now() + drainTimeout; r.world.Now() < until; {
		if !r.runFor(200 * millisecond) {
			return false
		}
		if why, left = r.backlog(); why == "" {
			return true
		}
		if left < least {
			least, until = left, r.world.Now()+drainTimeout
		}
	}
	r.fail("live", "nothing more has arrived for %d s, long after all faults ended: %s", drainTimeout/second, why)
	return false
}

// backlog describes a partition with unsent mutations, or returns "", and the total backlog in
// decrees.
func (r *run) backlog() (why string, left proto.Decree) {
	for _, s := range r.sites {
		for part := range s.sim.Partitions() {
			what, more := s.partitionBacklog(proto.GPID{App: sim.TableID, Part: int32(part)})
			left += more
			if what != "" && why == "" {
				why = fmt.Sprintf("cluster %d, partition %d: %s", s.id, part, what)
			}
		}
	}
	return why, left
}

// partitionBacklog is backlog for one partition. An unknown one counts as larger than any other.
func (s *site) partitionBacklog(g proto.GPID) (why string, left proto.Decree) {
	const unknown = 1 << 32
	why, left = "its primary does not run", unknown
	machine := s.sim.Primary(g)
	if machine < 0 {
		return why, left
	}
	s.sim.Reach(machine, func(n sim.Node) {
		sv := s.servers[machine]
		r, ok := n.Replica(g)
		if !ok || r.Machine().Role() != consensus.Primary {
			return
		}
		p, m := sv.partitionOf(r), r.Machine()
		states := p.position.States(m.Committed(), n.Clock())
		why, left = "", 0
		if len(states) < len(s.run.sites)-1 {
			left = unknown
			why = fmt.Sprintf("%d duplications have begun", len(states))
		}
		for _, st := range states {
			if st.Confirmed < m.Prepared() {
				left += m.Prepared() - st.Confirmed
				why = fmt.Sprintf("duplication %d has confirmed %d of %d: %s", st.ID, st.Confirmed, m.Prepared(), st.Trouble)
			}
		}
	})
	return why, left
}

// contents returns the records on a cluster's primaries by key, without Redis keys and watermarks.
func (s *site) contents() map[string]record {
	all := map[string]record{}
	for part := range s.sim.Partitions() {
		g := proto.GPID{App: sim.TableID, Part: int32(part)}
		s.sim.Reach(s.sim.Primary(g), func(n sim.Node) {
			r, ok := n.Replica(g)
			if !ok {
				return
			}
			sim.EachRow(r.Store(), func(key, value []byte) {
				if home := s.sim.Home(hashOf(key)); home == g && !isRedis(key) && !duplicate.IsWatermark(key) && parseRecord(value).timetag != erasedTimetag { // a split leaves foreign keys behind
					all[string(key)] = parseRecord(value)
				}
			})
		})
	}
	return all
}
