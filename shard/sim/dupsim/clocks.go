package dupsim

import (
	"errors"

	"pegasus/netcore/clustertime"
	"pegasus/shard/internal/copies/duplicate"
	"pegasus/shard/sim"
)

// withClockSteps makes package sim step a minority of the clocks in every cluster, by any amount
// and in both directions. They stay wrong when the other faults have ended.
func (o *Options) withClockSteps(on bool) {
	o.ClockSteps = on
	for i := range o.Clusters {
		o.Clusters[i].On[sim.FaultClockStep] = on
	}
}

// wallTime returns the time by which a server stamps, sends and accepts writes. With clock steps
// that is the node's cluster time. Otherwise it is the true time with a skew that changes now and
// then, which stands for the differences between clusters.
func (sv *server) wallTime() clustertime.Time {
	s, machine := sv.site, sv.node.ID()
	if s.run.o.ClockSteps {
		t := sv.node.Time()
		if sv.node.TimeMayBeWrong() {
			s.run.maxUntrustedMicros = max(s.run.maxUntrustedMicros, t.Micros)
		}
		return t
	}
	if s.run.faultsActive && s.run.rng.IntN(5000) == 0 {
		s.skews[machine] = s.run.rng.Int64N(2*s.run.o.MaxSkew) - s.run.o.MaxSkew
	}
	return clustertime.Time{Micros: sim.Epoch + (s.run.world.Now()+s.skews[machine])/microsecond, Confirmed: true}
}

// errWrongMajority ends a run without a verdict. The timestamps of a cluster in which most running
// servers had a wrong clock may stay in the future, and its writes are then not duplicated.
var errWrongMajority = errors.New("most running servers of a cluster had a wrong clock")

// checkTimestamp fails on a committed timestamp that would stall the duplication of its partition.
func (r *run) checkTimestamp(cluster uint8, timestamp int64) {
	ahead, limit := timestamp-sim.Epoch-r.world.Now()/microsecond, duplicate.FutureAfter.Microseconds()
	switch {
	case ahead <= limit:
	case timestamp > r.maxUntrustedMicros+limit:
		r.fail("future", "cluster %d has committed a timestamp that is %d s ahead", cluster, ahead/1e6)
	case r.failure == nil:
		r.failure = errWrongMajority
	}
}
