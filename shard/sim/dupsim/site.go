package dupsim

import (
	"fmt"

	"pegasus/consensus"
	"pegasus/engine"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/copies/duplicate"
	"pegasus/shard/sim"
)

// site is a cluster.
type site struct {
	run            *run
	index          int
	id             uint8 // in timetags
	sim            *sim.Sim
	servers        []*server // by machine, of its newest process
	skews          []int64   // of their clocks
	hasDuplication bool      // it has a duplication
	restores       int       // how often it was restored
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

// Committed is told of each mutation that a replica commits.
func (s *site) Committed(_ int, m *consensus.Mutation) {
	s.run.ledger.noteCommitted(s.id, m)
	s.run.checkTimestamp(s.id, m.Timestamp)
}

// clientTimeout is after how long a client gives a write up.
const clientTimeout = second

// clientsPerCluster is how many clients a cluster has.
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

// item is what a client writes: a record, or with an empty value a deletion.
type item struct {
	key   []byte
	value string
}

// drawHashKey draws one of the hash keys that all clients write. Occasionally a key is retired for a new
// one, so that its last write has to survive.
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
