package duplicate

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"pegasus/consensus/mutlog"
	"pegasus/engine"
	"pegasus/engine/mem"
	"pegasus/engine/rrdb"
	"pegasus/netcore/proto"
)

// A simulation of clusters that have a table of one partition in common: clients write everywhere,
// clocks differ, requests overtake each other, answers are lost, senders go back, and logs are too
// short. What reads, sends and merges is the real code.

// bug is a planted bug that the checker must find.
type bug int

const (
	noBug            bug = iota
	plainDeletes         // a deletion leaves no tombstone
	clockStands          // local writes do not get later timestamps than duplicated ones
	lastComesWins        // an incoming write always replaces the stored record
	confirmsUnsent       // a request that was lost counts as sent
	copyWithoutTombs     // all records are sent, and no deletions
	bugs
)

// site is a cluster.
type site struct {
	id    uint8
	bug   bug
	skew  int64
	last  int64 // timestamp of the newest mutation
	store engine.Store
	log   []mutlog.Record // decree i+1 at i
	kept  int             // the log has lost earlier entries
	has   map[uint8]int   // how much of the log the others have
}

type simulation struct {
	t       *testing.T
	rng     *rand.Rand
	now     int64
	sites   []*site
	written map[string]written // the winner of each key
}

type written struct {
	tag   uint64
	value string // "": deleted
}

func newSimulation(t *testing.T, seed uint64, clusters int, b bug) *simulation {
	s := &simulation{t: t, rng: rand.New(rand.NewPCG(seed, 3)), now: 1e15, written: map[string]written{}}
	for i := range clusters {
		s.sites = append(s.sites, &site{id: uint8(i + 1), bug: b, skew: s.rng.Int64N(4000) - 2000, store: mem.New(mem.Options{}), has: map[uint8]int{}})
	}
	return s
}

func (c *site) env(at int64) *rrdb.Env {
	return &rrdb.Env{
		GPID: proto.GPID{App: 1}, ClusterID: c.id, DataVersion: engine.DataV1, TimestampUS: at, NowEpoch: uint32(at/1e6 - engine.EpochOffset),
		Tombstones: c.bug != plainDeletes, PartitionVersion: -1, Limits: rrdb.DefaultLimits,
	}
}

// commit applies and logs a mutation.
func (s *simulation) commit(c *site, at int64, b *engine.BatchBuilder) {
	c.last = at
	batch := append([]byte(nil), b.Bytes()...)
	c.log = append(c.log, mutlog.Record{GPID: proto.GPID{App: 1}, Decree: proto.Decree(len(c.log) + 1), Timestamp: at, Payload: batch})
	if err := c.store.Apply(proto.Decree(len(c.log)), batch); err != nil {
		s.t.Fatal(err)
	}
}

// write has clients of a cluster write some records in one mutation.
func (s *simulation) write(c *site) {
	at := max(s.now+c.skew, c.last+1)
	var b engine.BatchBuilder
	for range 1 + s.rng.IntN(3) {
		key, value := engine.AppendKey(nil, fmt.Append(nil, "k", s.rng.IntN(8)), nil), fmt.Sprint(c.id, "/", at, "/", b.Count())
		code, put := proto.CodePut, proto.PutRequest{Key: key, Value: []byte(value)}
		args := put.AppendArgs(nil)
		if s.rng.IntN(3) == 0 {
			code, args, value = proto.CodeRemove, proto.AppendBlobArg(nil, key), ""
		}
		if _, err := rrdb.Encode(&b, c.env(at), code, args); err != nil {
			s.t.Fatal(err)
		}
		if tag := engine.Timetag(at, c.id, false); tag >= s.written[string(key)].tag {
			s.written[string(key)] = written{tag, value}
		}
	}
	s.commit(c, at, &b)
}

// receive takes a request as a primary does.
func (s *simulation) receive(c *site, q *request) {
	m := proto.DuplicateRequest{Entries: q.list}
	args := m.AppendArgs(nil)
	var gets engine.GetBatch
	for r := rrdb.ReadIncomings(args); r.Next(); {
		gets.Add(r.Record().Key)
	}
	c.store.MultiGet(&gets, engine.TierAll)
	at := max(s.now+c.skew, c.last+1)
	env, stored := c.env(at), []uint64(nil)
	for i := range gets.Len() {
		stored = append(stored, env.StoredTimetag(gets.Outcome(i), gets.Value(i)))
	}
	if c.bug == lastComesWins {
		stored = nil
	}
	var b engine.BatchBuilder
	_, latest, err := rrdb.Merge(&b, env, args, stored)
	if err != nil {
		s.t.Fatal(err)
	}
	if c.bug != clockStands {
		at = max(at, latest+1)
	}
	s.commit(c, at, &b)
}

// send brings another cluster the next part of the log, or all records where the log lacks some.
// Without faults everything arrives.
func (s *simulation) send(from, to *site, faults bool) {
	r := &Round{size: roundBytes, dup: &proto.TableDuplication{ClusterID: int32(to.id)}, own: from.id}
	w := &work{part: Part{Store: from.store}, course: &partitionStream{}}
	w.out.begin(1, false)
	next := from.has[to.id]
	if next < from.kept {
		next = len(from.log)
		if err := r.readStore(w, confirmed(s.now)); err != nil {
			s.t.Fatal(err)
		}
		if from.bug == copyWithoutTombs {
			w.out.targets[0].requests = withoutDeletions(w.out.targets[0].requests)
		}
	} else {
		end := min(next+1+s.rng.IntN(20), len(from.log))
		for ; next < end; next++ {
			if err := r.addMutation(w, &from.log[next]); err != nil {
				s.t.Fatal(err)
			}
		}
	}
	requests := w.out.targets[0].requests
	lost := false
	for _, i := range s.rng.Perm(len(requests)) {
		if faults && s.rng.IntN(4) == 0 {
			lost = true
			continue
		}
		s.receive(to, &requests[i])
		lost = lost || faults && s.rng.IntN(8) == 0 // it arrived, and the answer did not
	}
	if !lost || from.bug == confirmsUnsent {
		from.has[to.id] = next
	}
}

func withoutDeletions(requests []request) (kept []request) {
	for _, q := range requests {
		out := request{hash: q.hash}
		r := q.list.Reader()
		for range q.list.N {
			if e := r.DuplicateEntry(); e.Code != proto.CodeRemove {
				out.list.AddDuplicateEntry(&e)
			}
		}
		kept = append(kept, out)
	}
	return kept
}

// run runs the clusters, delivers all remaining writes, and returns any violation.
func (s *simulation) run(steps int) error {
	for range steps {
		s.now += s.rng.Int64N(500)
		c := s.sites[s.rng.IntN(len(s.sites))]
		to := s.sites[s.rng.IntN(len(s.sites))]
		switch s.rng.IntN(8) {
		case 0, 1, 2:
			s.write(c)
		case 3:
			c.has[to.id] = s.rng.IntN(c.has[to.id] + 1) // a new primary resumes from an older position
		case 4:
			c.kept = max(c.kept, s.rng.IntN(len(c.log)+1)-10)
		default:
			if c != to {
				s.send(c, to, true)
			}
		}
	}
	for again := true; again; {
		again = false
		for _, c := range s.sites {
			for _, to := range s.sites {
				if c != to && c.has[to.id] < len(c.log) {
					s.send(c, to, false)
					again = true
				}
			}
		}
	}
	for _, c := range s.sites {
		for key, want := range s.written {
			var b engine.GetBatch
			b.Add([]byte(key))
			c.store.MultiGet(&b, engine.TierAll)
			v, live, err := c.env(s.now).Live(b.Outcome(0), b.Value(0))
			if err != nil || live != (want.value != "") || string(v.User) != want.value {
				return errors.Join(err, fmt.Errorf("cluster %d has %q for %q, the newest write was %q", c.id, v.User, key, want.value))
			}
		}
	}
	return nil
}

func TestClustersConverge(t *testing.T) {
	for seed := range uint64(300) {
		if err := newSimulation(t, seed, 2+int(seed%2), noBug).run(150); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func TestPlantedBugsAreFound(t *testing.T) {
	for b := noBug + 1; b < bugs; b++ {
		found := false
		for seed := uint64(0); seed < 300 && !found; seed++ {
			found = newSimulation(t, seed, 2+int(seed%2), b).run(150) != nil
		}
		if !found {
			t.Errorf("bug %d is not found", b)
		}
	}
}
