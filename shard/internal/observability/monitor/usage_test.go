package monitor

import (
	"reflect"
	"testing"
	"time"

	"pegasus/netcore/metric"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/meter"
)

const (
	firstPeriod  = 120_000_000
	periodRounds = proto.UsagePeriodSeconds
)

// rounds lets seconds pass, and calls before ahead of each collection.
func (s *fakeServer) rounds(n int, before func()) {
	for range n {
		before()
		s.collect()
	}
}

// startedServer returns a server whose next round is the first of firstPeriod+1.
func startedServer(t *testing.T, before func(*fakeServer)) *fakeServer {
	s := newFakeServer(t)
	s.rounds(periodRounds-1, func() { before(s) })
	return s
}

func encoded(n uint64, latency int64) string {
	var h metric.Histogram
	h.RecordN(latency, n)
	return h.Encode()
}

func expectUsage(t *testing.T, got *proto.NodeUsage, period int64, tables ...proto.TableUsage) {
	t.Helper()
	if want := (&proto.NodeUsage{Period: firstPeriod + period, Tables: tables}); !reflect.DeepEqual(got, want) {
		t.Errorf("the usage is %#v, want %#v", got, want)
	}
}

func TestUsageHasOneWholePeriod(t *testing.T) {
	a, b, other := proto.GPID{App: 1}, proto.GPID{App: 1, Part: 1}, proto.GPID{App: 2}
	load := func(s *fakeServer) {
		s.serve(a, 2, 1000)
		s.serve(b, 1, 1000)
		s.serve(other, 0, 0)
		s.failures.Add(1, 2)
		s.failures.Add(3, 1) // it has no replica here
	}
	s := startedServer(t, load)
	s.rounds(periodRounds, func() { load(s) })
	if u := s.TakeUsage(nil); u != nil {
		t.Errorf("the period in which the server started is reported: %+v", u)
	}
	s.rounds(1, func() { load(s) })
	expectUsage(t, s.TakeUsage([]proto.ReplicaLoad{{GPID: a, Bytes: 100}, {GPID: b, Bytes: 20, UnflushedBytes: 3}, {GPID: other, Bytes: 7}}), 1,
		proto.TableUsage{AppID: 1, Reads: encoded(3*periodRounds, 1000), Errors: 2 * periodRounds, Bytes: 123},
		proto.TableUsage{AppID: 2, Bytes: 7}, proto.TableUsage{AppID: 3, Errors: periodRounds})
	if u := s.TakeUsage(nil); u != nil {
		t.Errorf("a period is reported twice: %+v", u)
	}
	s.rounds(5*periodRounds, func() { s.serve(a, 1, 1000) }) // without a meta leader
	expectUsage(t, s.TakeUsage(nil), 6, proto.TableUsage{AppID: 1, Reads: encoded(periodRounds, 1000)})
}

func TestUsageCountsReopenedAndMovedReplicasOnce(t *testing.T) {
	g := proto.GPID{App: 1}
	s := startedServer(t, func(s *fakeServer) { s.serve(g, 1000, 1000) })
	s.rounds(1, func() { s.serve(g, 1, 1000) })
	s.rounds(1, func() { delete(s.replicas, g); s.serve(g, 10, 1000) })
	s.rounds(1, func() { delete(s.replicas, g) })
	s.rounds(1, func() { s.serve(g, 100, 1000) })
	s.rounds(periodRounds, func() {})
	expectUsage(t, s.TakeUsage(nil), 1, proto.TableUsage{AppID: 1, Reads: encoded(111, 1000)})
}

func TestUsageAfterPauseIsLeftOut(t *testing.T) {
	g := proto.GPID{App: 1}
	s := startedServer(t, func(*fakeServer) {})
	s.now += time.Minute
	s.serve(g, 1_000_000, 1000)
	s.rounds(periodRounds+1, func() { s.serve(g, 1, 1000) })
	if u := s.TakeUsage(nil); u != nil {
		t.Errorf("the requests of a minute are reported for one period: %+v", u)
	}
	s.rounds(periodRounds, func() { s.serve(g, 1, 1000) })
	expectUsage(t, s.TakeUsage(nil), 6, proto.TableUsage{AppID: 1, Reads: encoded(periodRounds, 1000)})
}

func TestUsageCountsRedisAndTransactions(t *testing.T) {
	g := proto.GPID{App: 1}
	s := startedServer(t, func(s *fakeServer) { s.serve(g, 0, 0) })
	run := meter.Run{Meter: &s.replicas[g].Kinds, Now: 1000}
	for _, code := range []proto.Code{proto.CodeRedisRead, proto.CodeTransactionRead, proto.CodeRedisWrite, proto.CodeTransaction, proto.CodePut} {
		run.Next(code, 0)
		run.Add(0)
	}
	run.End()
	s.rounds(periodRounds+1, func() {})
	expectUsage(t, s.TakeUsage(nil), 1, proto.TableUsage{AppID: 1, Reads: encoded(2, 1000), Writes: encoded(3, 1000)})
}

func TestFailuresOfCountlessTablesAreBounded(t *testing.T) {
	var f meter.TableFailures
	for table := range int32(5000) {
		f.Add(table+1, 1)
	}
	f.Add(1, 1)
	if len(f) != 1025 || f[1] != 2 || f[0] != 5000-1024 {
		t.Errorf("%d tables, %d failures of the first, %d of the rest", len(f), f[1], f[0])
	}
}
