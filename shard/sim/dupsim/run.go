package dupsim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime/debug"

	"pegasus/metasvc/core/duplication"
	"pegasus/netcore/proto"
	"pegasus/shard/sim"
)

// run is one simulation of all clusters. They share one clock and one event queue, and all
// randomness derives from the seed, so equal options give an equal run.
type run struct {
	o              Options
	world          *sim.World
	rng            *rand.Rand
	sites          []*site
	links          [][]link // links[from][to] is indexed by site.index.
	faultsActive   bool     // It is set during the storm.
	clientsStopped bool     // Clients begin no further write.
	hotKeys        []int    // These are the numbers of the hash keys in use.
	ledger         ledger
	streams        persistedStreams
	failure        error // The first failure ends the run after the current phase.
	// maxUntrustedMicros is the highest Unix time in microseconds that a server has used while most
	// clocks of its cluster may have been wrong. It is 0 if that never happened.
	maxUntrustedMicros int64

	// Result reports the first four of these counters.
	acked       int
	copyRounds  int
	merged      int
	reaperSteps int
	// falseAlarms counts the rollbacks that guards detected in a cluster that was never restored.
	falseAlarms int
}

// Result is the outcome of a run.
type Result struct {
	Options Options
	Failure error  // It is nil if the run passed or has no verdict.
	Hash    uint64 // It covers the events of all clusters, to check determinism.
	Events  uint64
	Elapsed int64 // This is the simulated time in nanoseconds.
	// Acked counts the acknowledged writes of clients, Merged the requests of other clusters, and
	// CopyRounds the rounds in which a partition sent records of its store.
	Acked, Merged, CopyRounds int
	// ReaperSteps counts the committed steps of reapers, and PersistedStreams the streams that
	// clients made persistent before they expired.
	ReaperSteps, PersistedStreams int
	Restored                      bool // A cluster was restored.
	NoVerdict                     bool // The run ended early with errWrongMajority.
}

// Violation is the finding of a checker.
type Violation struct {
	Checker string
	Text    string
}

// Error describes the violation in one line.
func (v *Violation) Error() string { return v.Checker + ": " + v.Text }

// Run runs one seed's options.
func Run(o Options) (res Result) {
	r := &run{o: o, world: new(sim.World), rng: rand.New(rand.NewPCG(o.Seed, 0xd1)), hotKeys: make([]int, o.HashKeys)}
	r.ledger.init()
	r.streams.entries = map[string]int64{}
	names := make(map[string]duplication.RemoteCluster, len(o.Clusters))
	for i := range o.Clusters {
		names[clusterName(i)] = duplication.RemoteCluster{ID: int32(i + 1), Metas: []string{clusterName(i)}}
	}
	for i, c := range o.Clusters {
		s := &site{run: r, index: i, id: uint8(i + 1), servers: make([]*server, c.Nodes), skews: make([]int64, c.Nodes)}
		for n := range s.skews {
			s.skews[n] = r.rng.Int64N(2*o.MaxSkew) - o.MaxSkew
		}
		s.sim = r.world.Add(c, duplication.Options{ID: int32(s.id), Clusters: names}, s)
		r.sites = append(r.sites, s)
		r.links = append(r.links, make([]link, len(o.Clusters)))
	}
	r.catchPanic(r.runPhases)
	res = Result{Options: o, Failure: r.failure, Events: r.world.Events(), Elapsed: r.world.Now(), Acked: r.acked, Merged: r.merged, CopyRounds: r.copyRounds}
	res.ReaperSteps, res.PersistedStreams = r.reaperSteps, len(r.streams.entries)
	if errors.Is(r.failure, errWrongMajority) {
		res.Failure, res.NoVerdict = nil, true
	}
	for _, s := range r.sites {
		res.Hash = res.Hash*0x9fb21c651e98df25 + s.sim.Hash()
		res.Restored = res.Restored || s.restores > 0
	}
	return res
}

func clusterName(i int) string { return fmt.Sprintf("c%d", i+1) }

// catchPanic turns a panic, by which the cores report a broken invariant, into a failure.
func (r *run) catchPanic(do func()) {
	defer func() {
		if p := recover(); p != nil && r.failure == nil {
			r.failure = &Violation{"panic", fmt.Sprintf("%v\n%s", p, debug.Stack())}
		}
	}()
	do()
}

func (r *run) fail(checker, format string, args ...any) {
	if r.failure == nil && (r.o.OnlyChecker == "" || r.o.OnlyChecker == checker || checker == "live") {
		r.failure = &Violation{checker, fmt.Sprintf(format, args...)}
	}
}

// eachSite runs one phase on every cluster, and reports whether none has failed.
func (r *run) eachSite(do func(*site)) bool {
	for _, s := range r.sites {
		do(s)
		for _, s := range r.sites {
			if f := s.sim.Failure(); f != nil && r.failure == nil {
				r.failure = fmt.Errorf("cluster %d: %w\n%s\n%s", s.id, f, f.State, f.Trace)
			}
		}
		if r.failure != nil {
			return false
		}
	}
	return true
}

func (r *run) runFor(d int64) bool {
	until := r.world.Now() + d
	return r.eachSite(func(s *site) { s.sim.RunFor(max(0, until-r.world.Now())) })
}

// runPhases runs the phases: setup, faults, healing, draining, and then the checkers.
func (r *run) runPhases() {
	if !r.eachSite(func(s *site) { s.sim.Begin() }) {
		return
	}
	if r.o.DataBeforeDuplication {
		r.sites[0].startClients()
		if !r.runFor(3 * second) {
			return
		}
	}
	joined := r.eachSite(func(s *site) { s.addDuplications() }) && r.runFor(second)
	if !joined {
		return
	}
	for i, s := range r.sites {
		if i > 0 || !r.o.DataBeforeDuplication {
			s.startClients()
		}
		if r.o.Redis {
			s.runRedisClient()
		}
	}
	r.faultsActive = true
	r.world.After(r.rng.Int64N(r.o.FaultInterval), r.injectLinkFaults)
	if r.o.RestoreAfter > 0 {
		r.world.After(r.o.RestoreAfter, r.sites[1].restore)
	}
	for _, s := range r.sites {
		s.sim.Storm()
	}
	if !r.runFor(r.o.Clusters[0].Storm) {
		return
	}
	r.faultsActive = false
	for _, links := range r.links {
		clear(links)
	}
	if !r.eachSite(func(s *site) { s.sim.Heal() }) || !r.eachSite(func(s *site) { s.sim.Settle(120 * second) }) {
		return
	}
	r.clientsStopped = true
	if r.drain() && (!r.o.Redis || r.settleKeys()) && r.eachSite(func(s *site) { s.sim.Rest() }) {
		r.checkAcked()
		r.checkEqual()
		r.checkWinner()
		if r.o.Redis {
			r.checkKeys()
		}
		if r.falseAlarms > 0 {
			r.fail("alarm", "%d watermarks were found behind in a cluster that has not gone back", r.falseAlarms)
		}
	}
}

// addDuplications asks the meta leader to duplicate the table to all other clusters.
func (s *site) addDuplications() {
	table := sim.TableName
	for _, to := range s.run.sites {
		if to == s {
			continue
		}
		done := false
		for try := 0; !done; try++ {
			if try == 100 {
				s.run.fail("live", "cluster %d takes no duplication", s.id)
				return
			}
			s.sim.Ask(&proto.DuplicationAddRequest{AppName: table, RemoteClusterName: clusterName(to.index)}, func(body any) {
				resp, ok := body.(*proto.DuplicationAddResponse)
				done = done || ok && (resp.Err == proto.ErrOK || resp.Err == proto.ErrDupExist)
			})
			s.sim.RunFor(100 * millisecond)
		}
	}
}
