package history

import (
	"slices"
	"testing"
	"time"
	"unsafe"

	"pegasus/metasvc/console"
	"pegasus/netcore/metric"
	"pegasus/netcore/proto"
)

// rig is a history with a clock that stands late in a period, when the previous one is shown.
type rig struct {
	*History
	now     time.Time
	dropped map[int32]bool
}

func newRig() *rig {
	r := &rig{now: time.Unix(120_000_000*step, 0).Add(reportDelay), dropped: map[int32]bool{}}
	r.History = New(func(table int32) bool { return table > 0 && !r.dropped[table] })
	return r
}

func (r *rig) advance(periods int) { r.now = r.now.Add(time.Duration(periods) * step * time.Second) }

func (r *rig) previous() int64 { return r.now.Unix()/step - 1 }

func (r *rig) report(alive int, tables ...proto.TableUsage) {
	r.Add(r.now, &proto.NodeUsage{Period: r.previous(), Tables: tables}, alive)
}

// Latencies that end a bucket, and so are reported exactly.
const (
	fast, fastMicros = 1<<17 - 1, 132
	slow, slowMicros = 1<<27 - 1, 134_218
)

func requests(n uint64, latency int64) string {
	var h metric.Histogram
	h.RecordN(latency, n)
	return h.Encode()
}

func reads(table int32, perSecond uint64) proto.TableUsage {
	return proto.TableUsage{AppID: table, Reads: requests(perSecond*step, fast)}
}

func (r *rig) expectReads(t *testing.T, table int32, want ...float32) {
	t.Helper()
	var got []float32
	for _, p := range r.Of(r.now, table).Points {
		got = append(got, p.Reads)
	}
	if !slices.Equal(got, want) {
		t.Errorf("table %d has %v reads per second, want %v", table, got, want)
	}
}

func TestPercentilesComeFromMergedHistograms(t *testing.T) {
	r := newRig()
	// The slow server has 0.5 % of table 1's reads, and 2 % of its writes.
	r.report(2, proto.TableUsage{AppID: 1, Reads: requests(2985, fast), Writes: requests(1470, fast), Errors: 15, Bytes: 1000})
	r.report(2, proto.TableUsage{AppID: 1, Reads: requests(15, slow), Writes: requests(30, slow), Errors: 30, Bytes: 24},
		proto.TableUsage{AppID: 2, Reads: requests(6000, slow), Bytes: 7})
	at := r.previous() * step
	for table, want := range map[int32]console.Point{
		1:       {Reads: 200, Writes: 100, Errors: 3, Bytes: 1024, ReadP50: fastMicros, ReadP99: fastMicros, WriteP50: fastMicros, WriteP99: slowMicros},
		2:       {Reads: 400, Bytes: 7, ReadP50: slowMicros, ReadP99: slowMicros},
		Cluster: {Reads: 600, Writes: 100, Errors: 3, Bytes: 1031, ReadP50: slowMicros, ReadP99: slowMicros, WriteP50: fastMicros, WriteP99: slowMicros},
	} {
		want.At, want.Servers, want.Expected = at, 2, 2
		if got := r.Of(r.now, table).Points; !slices.Equal(got, []console.Point{want}) {
			t.Errorf("table %d has %+v, want %+v", table, got, want)
		}
	}
}

func TestPeriodIsShownOnceItsReportsAreDue(t *testing.T) {
	r := newRig()
	r.now = r.now.Add(-time.Second)
	r.report(2, reads(1, 10))
	r.expectReads(t, 1)
	r.now = r.now.Add(time.Second)
	r.expectReads(t, 1, 10)
	r.report(2, reads(1, 5)) // late, but within the period
	r.expectReads(t, 1, 15)
}

func TestMissingReportsAreGapsOrCounted(t *testing.T) {
	r := newRig()
	first := r.previous() * step
	// The numbers of reports and of live servers: one dies, all are silent, one has release 1.6.0.
	for _, n := range [][2]int{{3, 3}, {2, 2}, {2, 2}, {0, 2}, {2, 3}} {
		for range n[0] {
			r.report(n[1], reads(1, 10))
		}
		r.advance(1)
	}
	var got [][4]int
	for _, p := range r.Of(r.now, 1).Points {
		got = append(got, [4]int{int(p.At-first) / step, int(p.Reads), p.Servers, p.Expected})
	}
	if want := [][4]int{{0, 30, 3, 3}, {1, 20, 2, 3}, {2, 20, 2, 2}, {4, 20, 2, 3}}; !slices.Equal(got, want) {
		t.Errorf("period, reads, servers and expected are %v, want %v", got, want)
	}
}

func TestReportsOfOtherPeriodsAreIgnored(t *testing.T) {
	r := newRig()
	r.report(1, reads(1, 10))
	for _, period := range []int64{-1, 0, r.previous() - kept, r.previous() - 1, r.previous() + 2, 1 << 62} {
		r.Add(r.now, &proto.NodeUsage{Period: period, Tables: []proto.TableUsage{reads(1, 999)}}, 1)
	}
	r.advance(3)
	r.expectReads(t, 1, 10)
}

func TestClockThatIsSetBackCountsNothingTwice(t *testing.T) {
	r := newRig()
	for range 2 {
		for range 4 {
			r.advance(1)
			r.report(1, proto.TableUsage{AppID: 1, Reads: requests(step, fast), Bytes: 100})
		}
		r.expectReads(t, 1, 1, 1, 1, 1)
		if p := r.Of(r.now, 1).Points[0]; p.Bytes != 100 || p.Servers != 1 {
			t.Errorf("%+v", p)
		}
		r.advance(-4)
	}
}

func TestOnlyTheLastHourIsKept(t *testing.T) {
	r := newRig()
	r.Failover(r.now, 1)
	var want []float32
	for i := range 3 * kept {
		r.advance(1)
		r.report(1, reads(1, uint64(i)))
		want = append(want, float32(i))
	}
	r.expectReads(t, 1, want[len(want)-kept+1:]...)
	if f := r.Of(r.now, 1).Failovers; len(f) != 0 {
		t.Errorf("old failovers: %v", f)
	}
	r.advance(kept)
	r.expectReads(t, 1)
}

func TestRecreatedTableStartsEmpty(t *testing.T) {
	r := newRig()
	r.report(1, reads(1, 10))
	r.advance(1)
	r.dropped[1] = true
	r.report(1, reads(1, 3), reads(2, 4), proto.TableUsage{AppID: 0, Reads: requests(step, fast)})
	r.expectReads(t, 1)
	r.expectReads(t, 2, 4)
	r.expectReads(t, Cluster, 10, 8)
}

func TestFailoversAreCountedByTable(t *testing.T) {
	r := newRig()
	for _, table := range []int32{1, 1, 2} {
		r.Failover(r.now, table)
	}
	at := r.now.Unix() / step * step
	r.advance(1)
	r.report(1, reads(1, 1)) // of the same period, which keeps its marks
	for table, n := range map[int32]int32{1: 2, 2: 1, Cluster: 3} {
		if got := r.Of(r.now, table).Failovers; !slices.Equal(got, []console.Failovers{{At: at, Partitions: n}}) {
			t.Errorf("table %d has the failovers %v, want %d at %d", table, got, n, at)
		}
	}
	r.expectReads(t, 1, 1)
	r.expectReads(t, 2) // a mark is no report
}

func TestMemoryIsBounded(t *testing.T) {
	if size := unsafe.Sizeof(series{}); size > 14<<10 {
		t.Errorf("a table takes %d bytes, more than the package comment and the manual say", size)
	}
	r := newRig()
	var all []proto.TableUsage
	for id := range int32(MaxTables + 1) {
		all = append(all, reads(id+1, 1))
	}
	r.report(1, all...)
	r.expectReads(t, Cluster, MaxTables+1)
	r.expectReads(t, MaxTables, 1)
	if h := r.Of(r.now, MaxTables+1); !h.Omitted || len(h.Points) != 0 {
		t.Errorf("one table too many has %+v", h)
	}
	r.dropped[1] = true
	r.advance(1)
	r.report(1, all[MaxTables])
	r.expectReads(t, MaxTables+1, 1)
}
