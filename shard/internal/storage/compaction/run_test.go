package compaction

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"pegasus/engine"
	"pegasus/netcore/clustertime"
	"pegasus/netcore/lane"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/request/tableenv"
)

// slowStore compacts until the test sends it an outcome.
type slowStore struct {
	engine.Store
	outcome chan error
	ended   time.Time
}

func (s *slowStore) Compact(engine.CompactOptions) error { return <-s.outcome }
func (s *slowStore) CompactedAt() time.Time              { return s.ended }
func (s *slowStore) AbortCompact()                       { s.outcome <- engine.ErrClosed }

// host is a replica whose loop is the test.
type host struct {
	store     *slowStore
	loop      chan func()
	unsettled bool
	failure   error
}

func newHost() *host {
	return &host{store: &slowStore{outcome: make(chan error, 1)}, loop: make(chan func(), 8)}
}

func (h *host) Upkeep() engine.Upkeep { return h.store }
func (h *host) Settled() bool         { return !h.unsettled }
func (h *host) Post(fn func())        { h.loop <- fn }
func (h *host) StoreFailed(err error) { h.failure = err }

func (h *host) RunAsync(l *lane.Lane, job func() func()) {
	if err := l.Submit(func() { h.loop <- job() }); err != nil {
		panic(err)
	}
}

func confirmed(at time.Time) clustertime.Time {
	return clustertime.Time{Micros: at.UnixMicro(), Confirmed: true}
}

func TestCompactionWaitsForAConfirmedTime(t *testing.T) {
	s := NewServer(8, nil, func() {}, zap.NewNop())
	defer s.Close()
	now, h := time.Now(), newHost()
	h.store.outcome <- nil
	r, settings := Replica{Server: s, Host: h}, tableenv.Compaction{Once: now.Unix() - 10}
	r.StartIfDue(&settings, clustertime.Time{Micros: now.UnixMicro()})
	if status := r.Status(&settings, now); r.Queued() || status != proto.CompactionQueuing {
		t.Fatalf("without a confirmed time: started %v, status %v", r.Queued(), status)
	}
	r.StartIfDue(&settings, confirmed(now))
	if !r.Queued() {
		t.Fatal("it does not start with a confirmed time")
	}
}

func TestTimesFromTheFutureStopNoSchedule(t *testing.T) {
	s := NewServer(8, nil, func() {}, zap.NewNop())
	defer s.Close()
	now := time.Date(2030, 1, 10, 12, 0, 0, 0, time.Local)
	future := now.AddDate(1, 0, 0)
	for name, settings := range map[string]tableenv.Compaction{"once": {Once: now.Unix() - 10}, "daily": {Periodic: []int{3600}}} {
		h := newHost()
		h.store.ended = now
		h.store.outcome <- nil
		r := Replica{Server: s, Host: h}
		r.Opened(future)
		r.Due(&settings, future)
		r.Fail(future)
		r.StartIfDue(&settings, confirmed(now))
		if !r.Queued() {
			t.Fatalf("%s: it does not start", name)
		}
		(<-h.loop)()
		(<-h.loop)()
		r.StartIfDue(&settings, confirmed(now.Add(-futureSlack/2)))
		if r.Queued() {
			t.Fatalf("%s: it starts a second time", name)
		}
	}
}

func TestCompactionsOfAServer(t *testing.T) {
	var changes atomic.Int32
	s := NewServer(8, nil, func() { changes.Add(1) }, zap.NewNop())
	defer s.Close()
	now := time.Now()
	settings := tableenv.Compaction{Once: now.Unix() - 10, MaxRunning: 1}
	first, second := newHost(), newHost()
	a := Replica{GPID: proto.GPID{App: 1}, Server: s, Host: first}
	b := Replica{GPID: proto.GPID{App: 1, Part: 1}, Server: s, Host: second}

	first.unsettled = true
	a.StartIfDue(&settings, confirmed(now))
	if a.Queued() {
		t.Fatal("a replica that is out of service is compacted")
	}
	first.unsettled = false
	a.StartIfDue(&settings, confirmed(now))
	(<-first.loop)()
	if got := a.Status(&settings, now); got != proto.CompactionRunning {
		t.Fatalf("it runs, and its status is %v", got)
	}
	b.StartIfDue(&settings, confirmed(now))
	if b.Queued() {
		t.Fatal("two are under way where the table allows one")
	}
	first.store.ended = now
	first.store.outcome <- nil
	(<-first.loop)()
	if a.Ended != now.UnixMilli() || a.Queued() || s.Begun.Load() != 0 || changes.Load() != 3 {
		t.Fatalf("%+v, %d under way, %d changes", a.History, s.Begun.Load(), changes.Load())
	}

	b.StartIfDue(&settings, confirmed(now))
	(<-second.loop)()
	b.Abort()
	(<-second.loop)()
	if b.Queued() || second.failure != nil {
		t.Fatalf("cut short: %+v, failure %v", b.History, second.failure)
	}
	damaged := newHost()
	c := Replica{Server: s, Host: damaged}
	c.StartIfDue(&settings, confirmed(now))
	(<-damaged.loop)()
	damaged.store.outcome <- engine.ErrCorruption
	(<-damaged.loop)()
	if !errors.Is(damaged.failure, engine.ErrCorruption) {
		t.Errorf("the replica was told %v", damaged.failure)
	}
}
