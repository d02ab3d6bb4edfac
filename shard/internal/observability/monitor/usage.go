package monitor

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"

	"pegasus/netcore/health/loadreport"
	"pegasus/netcore/metric"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/meter"
)

// usage sums up each table's requests in the present usage period, for the console's charts.
type usage struct {
	period   int64
	whole    bool // the period was observed from its start
	tables   map[int32]*tableLatencies
	failures meter.TableFailures

	ended atomic.Pointer[endedUsage] // the last whole period, until a loop takes it
}

type tableLatencies struct{ reads, writes metric.Histogram }

type endedUsage struct {
	period int64
	tables map[int32]proto.TableUsage
}

// advance moves on to the period of a snapshot, and counts the snapshot's failures.
func (u *usage) advance(s *Snapshot) {
	// A snapshot of the previous period may arrive after one of the present period.
	if period := s.Time.Unix() / proto.UsagePeriodSeconds; period != u.period && period != u.period-1 {
		if u.whole {
			u.ended.Store(u.encode())
		}
		// After a pause or a step of the clock, this snapshot may have the requests of a long time.
		u.period, u.whole = period, period == u.period+1
		u.tables, u.failures = map[int32]*tableLatencies{}, nil
	}
	for table, n := range s.TableFailures {
		u.failures.Add(table, n)
	}
}

// addRequests adds the growth of a replica's counters from base to now.
func (u *usage) addRequests(table int32, now, base *meter.Meter) {
	var grown metric.Histogram
	for k, m := range now {
		then := cmp.Or(base[k], &noneCounted)
		if !u.whole || m == nil || m.Latency.Count() == then.Latency.Count() {
			continue
		}
		if u.tables[table] == nil {
			u.tables[table] = new(tableLatencies)
		}
		grown.Since(&m.Latency, &then.Latency)
		if meter.Kind(k).Write() {
			u.tables[table].writes.Merge(&grown)
		} else {
			u.tables[table].reads.Merge(&grown)
		}
	}
}

func (u *usage) encode() *endedUsage {
	tables := make(map[int32]proto.TableUsage, len(u.tables))
	for id, n := range u.failures {
		tables[id] = proto.TableUsage{AppID: id, Errors: n}
	}
	for id, t := range u.tables {
		tables[id] = proto.TableUsage{AppID: id, Errors: u.failures[id], Reads: t.reads.Encode(), Writes: t.writes.Encode()}
	}
	return &endedUsage{u.period, tables}
}

// TakeUsage returns the last whole period with the sizes of the given replicas, or nil if it has
// been taken before. It never blocks.
func (c *Collector) TakeUsage(replicas []proto.ReplicaLoad) *proto.NodeUsage {
	ended := c.usage.ended.Swap(nil)
	if ended == nil {
		return nil
	}
	for i := range replicas {
		id := replicas[i].GPID.App
		t := ended.tables[id]
		t.AppID, t.Bytes = id, t.Bytes+loadreport.Size(&replicas[i])
		ended.tables[id] = t
	}
	byID := func(a, b proto.TableUsage) int { return cmp.Compare(a.AppID, b.AppID) }
	return &proto.NodeUsage{Period: ended.period, Tables: slices.SortedFunc(maps.Values(ended.tables), byID)}
}
