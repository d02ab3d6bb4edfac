package monitor

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"go.uber.org/zap"

	"pegasus/engine/rocks"
	"pegasus/netcore/disk"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/metric/metrictest"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/limits/fairshare"
	"pegasus/shard/internal/limits/membudget"
	"pegasus/shard/internal/observability/loopstall"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/internal/request/secondaryread"
	"pegasus/shard/internal/storage/datadir"
)

// fakeServer has two loops that count like those of a replica server.
type fakeServer struct {
	*Collector
	now      time.Duration
	names    map[int32]string
	replicas map[proto.GPID]*Replica
	accounts map[shardAccount]*fairshare.Stats
	failures meter.TableFailures
}

func newFakeServer(t *testing.T) *fakeServer {
	shared, err := rocks.NewShared(rocks.SharedOptions{BlockCacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { shared.Close() })
	dirs := datadir.NewSet(nil)
	s := &fakeServer{names: map[int32]string{}, replicas: map[proto.GPID]*Replica{}, accounts: map[shardAccount]*fairshare.Stats{}}
	loop := Shard{Loop: idle{}, Ask: s.fill}
	s.Collector = New(Server{
		Shared: shared, Disks: dirs, Health: datadir.NewHealth(disk.NewMem(1), 0, dirs, "/", zap.NewNop()), Logger: zap.NewNop(),
		Memory: membudget.New(membudget.Limits{Total: 2 << 20, Replies: 1 << 20}), Shards: []Shard{loop, loop},
		Stalls: loopstall.New(loopstall.Config{}, 2),
	})
	t.Cleanup(func() { _ = s.Export.Close() })
	return s
}

// localReadsTable is the ID of the table whose gets are answered by secondaries.
const localReadsTable = 1

func accountKey(g proto.GPID) shardAccount { return shardAccount{int(g.Part % 2), g.App} }

// serve counts gets of a replica, which it opens if necessary.
func (s *fakeServer) serve(g proto.GPID, gets uint64, latency int64) {
	if s.replicas[g] == nil {
		s.replicas[g] = &Replica{Kinds: meter.Meter{meter.Get: {}}}
	}
	if s.accounts[accountKey(g)] == nil {
		s.accounts[accountKey(g)] = &fairshare.Stats{}
	}
	r, a := s.replicas[g], s.accounts[accountKey(g)]
	r.Kinds[meter.Get].Latency.RecordN(latency, gets)
	r.Kinds[meter.Get].Bytes += 10 * gets
	r.Kinds[meter.Get].Units += gets
	r.ThrottledReads.Delayed += gets
	r.HasLocalReads = g.App == localReadsTable
	if r.HasLocalReads {
		r.SecondaryReads[secondaryread.Answered] += gets
	}
	a.LoopTime += time.Duration(gets) * time.Second
	a.LaneTime += time.Duration(latency)
	a.Waited += time.Duration(latency)
	a.Waits += gets
	a.Shed[fairshare.Expired] += gets
}

func (s *fakeServer) fill(a *Snapshot) error {
	a.At, a.Time = int64(s.now), time.Unix(firstPeriod*proto.UsagePeriodSeconds, 0).Add(s.now)
	a.TableFailures, s.failures = s.failures, nil
	for g, from := range s.replicas {
		if key := accountKey(g); key.shard == a.shard {
			r := a.Replica(g)
			r.Table, r.Role, r.ThrottledReads = s.names[g.App], Primary, from.ThrottledReads
			r.Kinds.Copy(&from.Kinds)
			r.SecondaryReads, r.HasLocalReads = from.SecondaryReads, from.HasLocalReads
			a.Accounts[g.App] = Account{Table: r.Table, Stats: *s.accounts[key]}
		}
	}
	a.Done()
	return nil
}

// collect lets a round pass.
func (s *fakeServer) collect() {
	s.now += collectInterval
	s.ask(1)
	for range s.Shards {
		s.absorb(<-s.arrived)
	}
}

// counters returns every counter of the server, in both formats.
func (s *fakeServer) counters(t *testing.T) metrictest.Counters {
	text, err := s.Export.Text(func(f *export.Families) { s.Families(f, true) })
	if err != nil {
		t.Fatal(err)
	}
	all := metrictest.Parse(string(text))
	for _, e := range s.Entities(func(string) bool { return true }) {
		for _, m := range e.Metrics {
			if m.Type == counter {
				all[e.ID+" "+m.Name] = float64(m.Value)
			}
		}
	}
	return all
}

func TestNoCounterFalls(t *testing.T) {
	s, r := newFakeServer(t), rand.New(rand.NewPCG(1, 2))
	s.names = map[int32]string{1: "a", 2: "b", 3: "c"}
	highest := metrictest.Counters{}
	for round := range 120 {
		g := proto.GPID{App: 1 + r.Int32N(3), Part: r.Int32N(4)}
		other := 1 + r.Int32N(3)
		switch r.IntN(4) {
		case 0:
			s.names[g.App], s.names[other] = s.names[other], s.names[g.App]
		case 1:
			*s.accountOf(g) = fairshare.Stats{}
			fallthrough
		case 2:
			delete(s.replicas, g)
		}
		for range r.IntN(3) {
			s.serve(g, 1+r.Uint64N(50), r.Int64N(1e8))
		}
		s.collect()
		if fallen := highest.Advance(s.counters(t)); len(fallen) > 0 {
			t.Fatalf("round %d: %q", round, fallen)
		}
	}
}

func (s *fakeServer) accountOf(g proto.GPID) *fairshare.Stats {
	if a := s.accounts[accountKey(g)]; a != nil {
		return a
	}
	return &fairshare.Stats{}
}

func TestRequestsCountOnceUnderTheNameOfTheirTime(t *testing.T) {
	s := newFakeServer(t)
	s.names = map[int32]string{1: "a", 2: "b"}
	stays, moves, other := proto.GPID{App: 1}, proto.GPID{App: 1, Part: 1}, proto.GPID{App: 2}
	expect := func(step string, a, b float64) {
		t.Helper()
		s.collect()
		got := s.counters(t)
		for table, want := range map[string]float64{"a": a, "b": b} {
			for _, series := range []string{
				`pegasus_table_request_duration_seconds_count{op="get",table=%q}`, `pegasus_table_busy_seconds_total{place="loop",table=%q}`,
			} {
				if name := fmt.Sprintf(series, table); got[name] != want {
					t.Errorf("%s: %s is %v, want %v", step, name, got[name], want)
				}
			}
		}
	}
	s.serve(stays, 1, 1000)
	s.serve(moves, 10, 1000)
	s.serve(other, 1000, 1000)
	expect("at first", 11, 1000)

	delete(s.replicas, moves)
	s.serve(stays, 2, 1000)
	expect("after a move", 13, 1000)

	s.serve(moves, 100, 1000) // with the former account
	expect("after the return", 113, 1000)

	s.names[1], s.names[2] = "b", "a"
	s.serve(other, 5, 1000)
	expect("after an exchange of names", 118, 1000)
}

func TestTotalsOfDroppedTablesAreForgotten(t *testing.T) {
	s := newFakeServer(t)
	for id := range int32(2000) {
		clear(s.replicas)
		s.names[id] = fmt.Sprint("t", id)
		s.serve(proto.GPID{App: id}, 1, 1000)
		s.collect()
	}
	most := int((totalsRetention+time.Minute)/collectInterval) + 1
	if kept := max(len(s.totals.tables), len(s.totals.accounts), len(s.totals.earlier), len(s.totals.counted)); kept > most {
		t.Errorf("the totals of %d tables are kept, want at most %d", kept, most)
	}
	if _, shown := s.counters(t)[`pegasus_table_queue_waits_total{table="t1998"}`]; shown {
		t.Error("a dropped table still has series")
	}
}
