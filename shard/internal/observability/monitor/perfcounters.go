package monitor

import (
	"cmp"
	"slices"

	"pegasus/netcore/metric/export"
	"pegasus/shard/internal/observability/meter"
)

// The perf counters of Apache Pegasus up to 2.4, which its tools of that time read through remote
// commands: admin-cli's nodes-stat, table-stat, partition-stat, disk-balance and nodes-balancer,
// and app_stat and nodes -r of the C++ shell. Only counters with an equivalent here are listed;
// those tools treat the rest as 0.

type PerfCounter struct {
	Name  string  `json:"name"`
	Type  string  `json:"type"`
	Value float64 `json:"value"`
}

const (
	perfNumber   = "NUMBER"
	perfVolatile = "VOLATILE_NUMBER" // since the last query; here: in the last period
	perfRate     = "RATE"
)

// PerfCounters lists all counters by name.
func (c *Collector) PerfCounters() []PerfCounter {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []PerfCounter
	c.each(func(r *Replica) { out = c.replicaCounters(out, r) })
	put := func(name string, v float64) { out = append(out, PerfCounter{name, perfNumber, v}) }
	var capacity, available, least float64
	for i, d := range c.Disks.All() {
		total, free := float64(d.Capacity()), float64(d.Available())
		capacity, available = capacity+total, available+free
		if ratio := percent(free, total); i == 0 || ratio < least {
			least = ratio
		}
	}
	virtual, resident := export.ProcessMemory()
	put("replica*eon.replica_stub*disk.capacity.total(MB)", mebibytes(capacity))
	put("replica*eon.replica_stub*disk.available.total(MB)", mebibytes(available))
	put("replica*eon.replica_stub*disk.available.total.ratio", percent(available, capacity))
	put("replica*eon.replica_stub*disk.available.min.ratio", least)
	put("replica*server*memused.virt(MB)", mebibytes(float64(virtual)))
	put("replica*server*memused.res(MB)", mebibytes(float64(resident)))
	put("replica*app.pegasus*rdb.block_cache.memory_usage", float64(c.Shared.BlockCacheUsage()))
	slices.SortFunc(out, func(a, b PerfCounter) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

func mebibytes(bytes float64) float64 { return float64(int64(bytes) >> 20) }

func percent(part, whole float64) float64 {
	if whole == 0 {
		return 0
	}
	return float64(int64(part * 100 / whole))
}

func (c *Collector) replicaCounters(out []PerfCounter, r *Replica) []PerfCounter {
	put := func(name, typ string, v float64) {
		out = append(out, PerfCounter{"replica*app.pegasus*" + name + "@" + r.GPID.String(), typ, v})
	}
	size := c.sizes[r.GPID]
	put("disk.storage.sst(MB)", perfNumber, mebibytes(float64(size.LiveBytes)))
	put("rdb.estimate_num_keys", perfNumber, float64(size.EstimatedKeys))
	put("rdb.memtable.memory_usage", perfNumber, float64(size.MemtableBytes))
	period := c.periods[r.GPID]
	if period == nil {
		period = &replicaPeriod{}
	}
	seconds := (percentilesEvery * collectInterval).Seconds()
	var read, write uint64
	for k := meter.Get; k < meter.Kinds; k++ {
		requests := uint64(0)
		if h := period.recent[k]; h != nil {
			requests = h.Count()
		}
		put(meter.Kind(k).String()+"_qps", perfRate, float64(requests)/seconds)
		if withBytes[k] {
			put(meter.Kind(k).String()+"_bytes", perfRate, float64(period.carried[k].bytes)/seconds)
		}
		if k.Write() {
			write += period.carried[k].units
		} else {
			read += period.carried[k].units
		}
	}
	put("recent.read.cu", perfVolatile, float64(read))
	put("recent.write.cu", perfVolatile, float64(write))
	return out
}
