package shard

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"pegasus/netcore/proto"
	"pegasus/netcore/testenv"
	"pegasus/shard/internal/observability/meter"
	"pegasus/shard/internal/observability/monitor"
	"pegasus/shard/internal/observability/slowlog"
	"pegasus/shard/internal/request/session"
	"pegasus/shard/internal/request/tableenv"
	"pegasus/shard/internal/storage/datadir"
	"pegasus/shard/nodetest/fixture"
)

// However requests are mixed, what runs count is what counting them one at a time does.
func TestRunsCountEveryRequest(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	codes := []proto.Code{proto.CodeGet, proto.CodeGet, proto.CodeTTL, proto.CodePut, proto.CodeGetScanner, proto.CodeScan}
	var want meter.Meter
	p := &partition{slowAfter: 1000, throttles: newRateLimits(&tableenv.Settings{ReadBytes: 1}, 1)}
	var read int64
	for now := int64(10_000); now < 10_500; now++ {
		calls := make([]session.Call, 1+r.IntN(40))
		for i := range calls {
			calls[i].To.Code, calls[i].At = codes[r.IntN(len(codes))], now-int64(r.IntN(3))*700
		}
		counted := p.newRun(&calls[0], now)
		for i := range calls {
			c := &calls[i]
			if r.IntN(8) == 0 {
				continue // refused
			}
			bytes := r.IntN(3) * 5000
			counted.Next(c.To.Code, c.At)
			counted.Add(bytes)
			if slow := now-c.At >= 1000; p.needsExplanation(c, now) != slow {
				t.Fatalf("a request of %d ns is slow: %v", now-c.At, !slow)
			}
			k := meter.KindOf(c.To.Code)
			if want[k] == nil {
				want[k] = new(meter.Requests)
			}
			want[k].Bytes += uint64(bytes)
			want[k].Units += uint64(bytes/4096 + 1)
			want[k].Latency.Record(now - c.At)
			if !k.Write() {
				read += int64(bytes)
			}
		}
		counted.End()
	}
	for k := range want {
		switch got := p.meter[k]; {
		case (got == nil) != (want[k] == nil):
			t.Errorf("%s: counted %v, want %v", meter.Kind(k).String(), got, want[k])
		case got != nil && *got != *want[k]:
			t.Errorf("%s: %d requests, %d bytes, %d units, or other latencies than %d, %d, %d", meter.Kind(k).String(), got.Latency.Count(), got.Bytes,
				got.Units, want[k].Latency.Count(), want[k].Bytes, want[k].Units)
		}
	}
	if *p.throttles.Budget() != -read {
		t.Errorf("%d bytes taken from the throttle, want %d", -*p.throttles.Budget(), read)
	}
	traced := session.Call{Dest: session.Dest{Trace: 1}}
	if !p.needsExplanation(&traced, 1) {
		t.Error("a traced request is not explained")
	}
}

// BenchmarkCounting is what BenchmarkServeGet pays for being counted. One operation is one request.
func BenchmarkCounting(b *testing.B) {
	for _, perTurn := range []int{1, 16, 64} {
		b.Run("turn="+strconv.Itoa(perTurn), func(b *testing.B) {
			p := &partition{slowAfter: slowlog.Never}
			calls := make([]session.Call, perTurn)
			for i := range calls {
				calls[i].To.Code = proto.CodeGet
			}
			explained, sampled := 0, 0
			for n := 0; n < b.N; n += perTurn {
				for i := p.hotReads.Sample(0, perTurn); i < perTurn; i = p.hotReads.Sample(i+1, perTurn) {
					sampled++
				}
				now := int64(n)
				counted := p.newRun(&calls[0], now)
				for i := range calls {
					counted.Next(calls[i].To.Code, calls[i].At)
					counted.Add(100)
					if p.needsExplanation(&calls[i], now) {
						explained++
					}
				}
				counted.End()
			}
			if count := p.meter[meter.Get].Latency.Count(); explained > 0 || count < uint64(b.N) || sampled < b.N/64 {
				b.Errorf("%d of %d counted, %d sampled, %d to explain", count, b.N, sampled, explained)
			}
		})
	}
}

// endPeriodAfter ends the collector's period once it has counted so many puts. The period also
// ends by itself, every ten seconds, so it may not have all of the newest puts.
func (c *cluster) endPeriodAfter(puts uint64) {
	c.T.Helper()
	testenv.Eventually(c.T, "the puts are counted", func() bool {
		n := uint64(0)
		c.Node.collector.Look(func(r *monitor.Replica) {
			if m := r.Kinds[meter.Put]; m != nil {
				n += m.Latency.Count()
			}
		})
		return n == puts
	})
	c.Node.collector.EndPeriod()
}

func TestPercentilesAreOfTheLastPeriod(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.Table(1, 1, nil)
	cl := c.Dial()
	g, puts := proto.GPID{App: 1}, uint64(0)
	var load *monitor.Load
	testenv.Eventually(t, "a period with writes", func() bool {
		fixture.Fill(cl, 1, 1, 20, "v")
		puts += 20
		c.endPeriodAfter(puts)
		load = c.Node.collector.Recent(g)
		return load.WriteP50 > 0
	})
	if load.WriteP99 < load.WriteP50 || load.ReadP99 != 0 {
		t.Errorf("in the period of the writes: %+v", load)
	}
	c.endPeriodAfter(puts)
	if load := c.Node.collector.Recent(g); load.WriteP50 != 0 || load.WriteP99 != 0 || load.ReadP99 != 0 {
		t.Errorf("in a period without writes: %+v", load)
	}
}

// Filling in a snapshot again costs the loop copies and no memory.
func TestSnapshotAllocatesNothing(t *testing.T) {
	if fixture.RaceEnabled {
		t.Skip("the race detector allocates")
	}
	h := newHot(t, proto.CodeGet, fixture.KeyArgs("h", "k"), 16)
	back := make(chan *monitor.Snapshot, 1)
	a, ask := monitor.NewSnapshot(0, back), newSnapshotAsked()
	ask.to = a
	h.do(func() {
		fill := func() {
			h.serve()
			h.replied()
			a.Renew(false)
			ask.deliver(h.sh)
			<-back
		}
		fill()
		allocs := 1e9
		for range 5 {
			allocs = min(allocs, testing.AllocsPerRun(200, fill))
		}
		if allocs != 0 {
			t.Errorf("%v allocations per snapshot", allocs)
		}
	})
	if n := a.Replicas[proto.GPID{App: 1}].Kinds[meter.Get].Latency.Count(); n == 0 {
		t.Errorf("%d gets counted", n)
	}
}

// BenchmarkSnapshot is what a shard of that many replicas pays once a second, when all have served
// gets and puts since.
func BenchmarkSnapshot(b *testing.B) {
	for _, replicas := range []int{10, 1000} {
		b.Run(strconv.Itoa(replicas), func(b *testing.B) {
			h := newHot(b, proto.CodeGet, fixture.KeyArgs("h", "k"), 1)
			back := make(chan *monitor.Snapshot, 1)
			a, ask := monitor.NewSnapshot(0, back), newSnapshotAsked()
			ask.to = a
			h.do(func() {
				var all []*partition
				for i := range replicas {
					p := newPartition(h.sh, proto.GPID{App: 2, Part: int32(i)}, datadir.Replica{})
					p.meter[meter.Get], p.meter[meter.Put] = new(meter.Requests), new(meter.Requests)
					h.sh.partitions[p.gpid] = p
					all = append(all, p)
				}
				b.ReportAllocs()
				b.ResetTimer()
				for range b.N {
					for _, p := range all {
						p.meter[meter.Get].Bytes++
						p.meter[meter.Put].Bytes++
					}
					a.Renew(false)
					ask.deliver(h.sh)
					<-back
				}
				b.StopTimer()
				for _, p := range all {
					delete(h.sh.partitions, p.gpid)
				}
			})
		})
	}
}
