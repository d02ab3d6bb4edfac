// Package history keeps the last hour of requests, latencies, errors, disk use and failovers, for
// the cluster and for each table. It merges what the replica servers report for each usage period,
// and computes percentiles from the merged histograms.
//
// A table takes 14 KiB however many servers report it, so MaxTables of them take 70 MiB. A report
// costs time in proportion to its size. The package reads no clock and stores nothing.
package history

import (
	"maps"
	"math"
	"time"

	"pegasus/metasvc/console"
	"pegasus/netcore/metric"
	"pegasus/netcore/proto"
)

const (
	// Cluster stands for the sum of all tables, in place of a table's ID.
	Cluster = 0
	// MaxTables is how many tables have a history. The others count only for the cluster.
	MaxTables = 5000

	step = proto.UsagePeriodSeconds
	kept = 3600 / step // periods
	// reportDelay is how long the reports of a period take to arrive; it is not shown before.
	reportDelay = 5 * time.Second
)

// History belongs to one goroutine.
type History struct {
	exists  func(table int32) bool
	series  map[int32]*series
	reports [kept]reports
	newest  int64 // the latest period that was reported
}

// reports counts the servers that have reported a period, and those that should have.
type reports struct {
	period            int64
	servers, expected int
}

// series is a ring of points. Only the point of the open period still has its histograms.
type series struct {
	points        [kept]point
	open          int64
	reads, writes metric.Histogram
}

// point is one period. Four bytes are precise enough for a chart.
type point struct {
	period                               int32 // tells a point from the one an hour before
	failovers                            int16
	reported                             bool
	reads, writes, errors, bytes         float32
	readP50, readP99, writeP50, writeP99 float32 // nanoseconds
}

// New returns an empty history. It keeps the tables for which exists returns true.
func New(exists func(table int32) bool) *History {
	return &History{exists: exists, series: map[int32]*series{Cluster: {}}}
}

// Add takes a server's report of the previous period, and ignores that of any other. alive is the
// number of servers that should report.
func (h *History) Add(now time.Time, u *proto.NodeUsage, alive int) {
	// The server's clock may be slightly ahead.
	if present := now.Unix() / step; u.Period < max(1, present-1) || u.Period > present {
		return
	}
	if u.Period != h.newest {
		if u.Period == h.newest-1 {
			return // its histograms are gone
		}
		h.newest, h.reports[u.Period%kept] = u.Period, reports{period: u.Period}
		maps.DeleteFunc(h.series, func(id int32, _ *series) bool { return id != Cluster && !h.exists(id) })
	}
	r := &h.reports[u.Period%kept]
	r.servers++
	// A server that reported the period before and has died since is missing too.
	r.expected = max(r.expected, r.servers, alive, h.reportsOf(u.Period-1).servers)
	for i := range u.Tables {
		h.each(u.Tables[i].AppID, func(s *series) { s.add(u.Period, &u.Tables[i]) })
	}
}

// Failover notes that a partition of a table lost its primary.
func (h *History) Failover(at time.Time, table int32) {
	h.each(table, func(s *series) {
		p := s.point(max(0, at.Unix()/step))
		p.failovers = min(p.failovers, math.MaxInt16-1) + 1
	})
}

// each calls f with the series of the cluster, and with that of a table if it may have one.
func (h *History) each(table int32, f func(*series)) {
	f(h.series[Cluster])
	if h.series[table] == nil && len(h.series) <= MaxTables && h.exists(table) {
		h.series[table] = new(series)
	}
	if s := h.series[table]; s != nil && table != Cluster {
		f(s)
	}
}

func (h *History) reportsOf(period int64) reports {
	if r := h.reports[period%kept]; r.period == period {
		return r
	}
	return reports{}
}

// point returns the point of a period, which replaces that of an hour before.
func (s *series) point(period int64) *point {
	p := &s.points[period%kept]
	if p.period != int32(period) {
		*p = point{period: int32(period)}
	}
	return p
}

func (s *series) add(period int64, t *proto.TableUsage) {
	if period != s.open {
		s.summarize()
		s.open, s.reads, s.writes = period, metric.Histogram{}, metric.Histogram{}
		p := s.point(period) // it has values if the clock was set back
		*p = point{period: p.period, failovers: p.failovers, reported: true}
	}
	s.reads.MergeEncoded(t.Reads)
	s.writes.MergeEncoded(t.Writes)
	p := s.point(period)
	p.errors += float32(t.Errors)
	p.bytes += float32(t.Bytes)
}

// summarize writes the histograms to the point of the open period, unless that was replaced.
func (s *series) summarize() {
	if p := &s.points[s.open%kept]; p.period == int32(s.open) {
		p.reads, p.readP50, p.readP99 = float32(s.reads.Count()), float32(s.reads.Quantile(0.5)), float32(s.reads.Quantile(0.99))
		p.writes, p.writeP50, p.writeP99 = float32(s.writes.Count()), float32(s.writes.Quantile(0.5)), float32(s.writes.Quantile(0.99))
	}
}

// Of returns the last hour of a table or the Cluster. A period that nobody reported has no point.
func (h *History) Of(now time.Time, table int32) *console.History {
	out := &console.History{Step: step, Points: []console.Point{}, Failovers: []console.Failovers{}}
	s := h.series[table]
	if s == nil {
		out.Omitted = len(h.series) > MaxTables
		return out
	}
	s.summarize()
	present, complete := now.Unix()/step, now.Add(-reportDelay).Unix()/step-1
	for period := max(1, present-kept+1); period <= present; period++ {
		p, r := &s.points[period%kept], h.reportsOf(period)
		if p.period != int32(period) {
			continue
		}
		if p.failovers > 0 {
			out.Failovers = append(out.Failovers, console.Failovers{At: period * step, Partitions: int32(p.failovers)})
		}
		if p.reported && period <= complete {
			micros := func(nanos float32) int64 { return int64(nanos+999) / 1000 }
			out.Points = append(out.Points, console.Point{
				At: period * step, Servers: r.servers, Expected: r.expected,
				Reads: p.reads / step, Writes: p.writes / step, Errors: p.errors / step, Bytes: int64(p.bytes),
				ReadP50: micros(p.readP50), ReadP99: micros(p.readP99), WriteP50: micros(p.writeP50), WriteP99: micros(p.writeP99),
			})
		}
	}
	return out
}
