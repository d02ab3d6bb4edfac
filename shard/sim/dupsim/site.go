package dupsim

import (
	"fmt"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/duplicate"
	"pegasus/shard/sim"
)

// site is one cluster of a run, and the guest of its sim.Sim.
type site struct {
	run   *run
	index int   // This is its position in run.sites.
	id    uint8 // This is the cluster ID in timetags, index+1.
	sim   *sim.Sim
	// servers holds the newest process of each machine, which may have crashed since.
	servers []*server
	// skews holds the error of each machine's clock in nanoseconds. ClockSteps overrides it.
	skews          []int64
	hasDuplication bool // Some server has learned of a duplication.
	restores       int  // It counts the restores; each breaks the incoming requests.
}

// identity returns the UUIDs of the cluster and its table.
func (s *site) identity() duplicate.Identity {
	return duplicate.Identity{Cluster: proto.ClusterUUID{s.id}, Table: proto.TableUUID{s.id}}
}

// Start is called when a process starts on a node.
func (s *site) Start(n sim.Node) sim.Process {
	sv := &server{site: s, node: n, parts: map[proto.GPID]*partition{}, activeRounds: map[int32]bool{}}
	s.servers[n.ID()] = sv
	sv.schedulePoll()
	sv.scheduleReport()
	if s.run.o.Redis {
		sv.tickReapers()
	}
	return sv
}

// Committed is called for each mutation that a replica commits.
func (s *site) Committed(_ int, m *consensus.Mutation) {
	s.run.ledger.noteCommitted(s.id, m)
	s.run.checkTimestamp(s.id, m.Timestamp)
}

// clientTimeout is how long a client waits for the answer to a write.
const clientTimeout = second

const clientsPerCluster = 3

func (s *site) startClients() {
	for range clientsPerCluster {
		s.scheduleWrite()
	}
}

func (s *site) scheduleWrite() {
	s.run.world.After(s.run.rng.Int64N(2*s.run.o.ThinkTime), func() {
		if !s.run.clientsStopped {
			s.issueWrite()
		}
	})
}

// item is one change of a client's write: a record, or with an empty value a deletion.
type item struct {
	key   []byte
	value string
}

// drawHashKey draws one of the hash keys that all clients write. Occasionally a key is retired for
// a new one, so that its last write has to survive.
func (r *run) drawHashKey() []byte {
	i := r.rng.IntN(len(r.hotKeys))
	if r.rng.IntN(20) == 0 {
		r.hotKeys[i] = r.ledger.nextNumber()
	}
	return fmt.Append(nil, "h", r.hotKeys[i])
}

// issueWrite has a client write some records under one hash key, some of them twice.
func (s *site) issueWrite() {
	rng := s.run.rng
	hash := s.run.drawHashKey()
	var items []item
	for range 1 + rng.IntN(3) {
		it := item{key: engine.AppendKey(nil, hash, []byte{'a' + byte(rng.IntN(3))})}
		if rng.IntN(3) > 0 {
			it.value = fmt.Sprintf("%d/%d/%*d", s.id, s.run.ledger.nextNumber(), rng.IntN(s.run.o.MaxValueBytes), 0)
		}
		items = append(items, it)
	}
	ended := false
	end := func() {
		if !ended {
			ended = true
			s.scheduleWrite()
		}
	}
	s.run.world.After(clientTimeout, end)
	s.route(hashOf(items[0].key), func(sv *server, g proto.GPID) {
		sv.handleWrite(g, items, func(err proto.ErrCode, timetag uint64) {
			if err == proto.ErrOK {
				s.run.acked++
				s.run.ledger.noteAcked(timetag, items)
			}
			end()
		})
	})
}

// route passes a request to the server that a client of this cluster would choose, which is
// sometimes one that no longer has the keys.
func (s *site) route(hash uint64, do func(*server, proto.GPID)) {
	g := s.sim.Home(hash)
	machine := s.sim.Primary(g)
	if machine < 0 || s.run.rng.IntN(20) == 0 {
		machine = s.run.rng.IntN(len(s.servers))
	}
	s.sim.Reach(machine, func(sim.Node) { do(s.servers[machine], g) })
}
