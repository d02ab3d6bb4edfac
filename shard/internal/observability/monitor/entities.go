package monitor

import (
	"strconv"
	"strings"

	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/meter"
)

// The metrics of a node under the names of Apache Pegasus, as far as there is something behind them
// here (spec tools 4).

const (
	counter    = "Counter"
	gauge      = "Gauge"
	percentile = "Percentile"
)

// Entities makes the entities of the wanted types. It runs off the loops.
func (c *Collector) Entities(wanted func(string) bool) []export.Entity {
	var out []export.Entity
	c.mu.Lock()
	defer c.mu.Unlock()
	if wanted("replica") {
		c.each(func(r *Replica) { out = append(out, c.replicaEntity(c.totals.lifetime(r))) })
	}
	if wanted("queue") {
		for id, a := range sumAccounts(c.newest, func(id int32, _ string) int32 { return id }) {
			out = append(out, a.withCounters(*c.totals.accounts.get(id)).entity(id))
		}
	}
	if wanted("disk") {
		for _, r := range c.Disks.All() {
			out = append(out, export.Entity{
				Type: "disk", ID: "disk@" + r.Tag, Attributes: map[string]string{"tag": r.Tag, "data_dir": r.Path},
				Metrics: []export.Metric{
					{Name: "disk_capacity_total_mb", Type: gauge, Unit: "MegaBytes", Desc: "The total disk capacity", Value: r.Capacity() >> 20},
					{Name: "disk_capacity_avail_mb", Type: gauge, Unit: "MegaBytes", Desc: "The available disk capacity", Value: r.Available() >> 20},
				},
			})
		}
	}
	if wanted("server") {
		out = append(out, c.serverEntity())
	}
	return out
}

func (c *Collector) serverEntity() export.Entity {
	e := export.Entity{Type: "server", ID: "server"}
	put := func(typ, name, unit, desc string, v int64) {
		e.Metrics = append(e.Metrics, export.Metric{Name: name, Type: typ, Unit: unit, Desc: desc, Value: v})
	}
	roles := map[string]int64{}
	total := int64(0)
	c.each(func(r *Replica) {
		roles[r.Role]++
		total++
	})
	sessions := 0
	var f meter.Failures
	for _, sh := range c.Shards {
		st := sh.Loop.Snapshot()
		sessions += st.Sessions
	}
	for _, a := range c.newest {
		if a != nil {
			f.Add(&a.Failures)
		}
	}
	replicas := func(name, role string) {
		put(gauge, name, "Replicas", "The number of "+strings.ReplaceAll(name, "_", " "), roles[role])
	}
	put(gauge, "total_replicas", "Replicas", "The total number of replicas", total)
	replicas("opening_replicas", "opening")
	replicas("closing_replicas", "closing")
	replicas("primary_replicas", "primary")
	replicas("secondary_replicas", "secondary")
	replicas("learning_replicas", "learner")
	replicas("inactive_replicas", "inactive")
	replicas("error_replicas", "failed")
	put(gauge, "network_server_sessions", "Sessions", "The number of sessions from server side", int64(sessions))
	e.Metrics = append(e.Metrics, export.ProcessMetrics()...)
	put(gauge, "rdb_block_cache_mem_usage_bytes", "Bytes", "The memory usage of rocksdb block cache", int64(c.Shared.BlockCacheUsage()))
	put(gauge, "rdb_wbm_total_mem_usage_bytes", "Bytes", "The total memory usage of rocksdb write buffers", int64(c.Shared.MemtableUsage()))
	class := func(kind string, errs *[256]uint64) {
		busy, failed := int64(errs[proto.ErrBusy]), int64(0)
		for code, n := range errs {
			if proto.ErrCode(code) != proto.ErrBusy {
				failed += int64(n)
			}
		}
		put(counter, kind+"_busy_requests", "Requests", "The number of busy "+kind+" requests", busy)
		put(counter, kind+"_failed_requests", "Requests", "The number of failed "+kind+" requests", failed)
	}
	class("read", &f.Reads)
	class("write", &f.Writes)
	return e
}

// withBytes are the kinds of requests whose bytes Apache Pegasus counts.
var withBytes = map[meter.Kind]bool{
	meter.Get: true, meter.MultiGet: true, meter.BatchGet: true, meter.Scan: true, meter.Put: true, meter.MultiPut: true,
	meter.CheckAndSet: true, meter.CheckAndMutate: true,
}

func (c *Collector) replicaEntity(r *Replica) export.Entity {
	g := r.GPID
	e := export.Entity{
		Type: "replica", ID: "replica@" + g.String(),
		Attributes: map[string]string{"table_id": strconv.Itoa(int(g.App)), "partition_id": strconv.Itoa(int(g.Part))},
	}
	put := func(typ, name, unit, desc string, v int64) {
		e.Metrics = append(e.Metrics, export.Metric{Name: name, Type: typ, Unit: unit, Desc: desc, Value: v})
	}
	var read, write, committed uint64
	period := c.periods[g]
	for k := meter.Get; k < meter.Kinds; k++ {
		m := r.Kinds[k]
		if m == nil {
			m = &noneCounted
		}
		if k.Write() {
			write += m.Units
			committed += m.Latency.Count()
		} else {
			read += m.Units
		}
		name, upper := meter.Kind(k).String(), strings.ToUpper(meter.Kind(k).String())
		put(counter, name+"_requests", "Requests", "The number of "+upper+" requests", int64(m.Latency.Count()))
		if withBytes[k] {
			put(counter, name+"_bytes", "Bytes", "The bytes of "+upper+" requests", int64(m.Bytes))
		}
		p := period.percentiles(k)
		e.Metrics = append(e.Metrics, export.Metric{
			Name: name + "_latency_ns", Type: percentile, Unit: "NanoSeconds", Desc: "The latency of " + upper + " requests", Percentiles: &p,
		})
	}
	put(counter, "read_capacity_units", "CapacityUnits", "The number of capacity units for read requests", int64(read))
	put(counter, "write_capacity_units", "CapacityUnits", "The number of capacity units for write requests", int64(write))
	throttled := func(kind string, t meter.Throttled) {
		put(counter, "throttling_delayed_"+kind+"_requests", "Requests", "The number of "+kind+" requests that throttling delayed", int64(t.Delayed))
		put(counter, "throttling_rejected_"+kind+"_requests", "Requests", "The number of "+kind+" requests that throttling rejected", int64(t.Rejected))
	}
	throttled("read", r.ThrottledReads)
	throttled("write", r.ThrottledWrites)
	if r.Role == Primary {
		put(counter, "committed_requests", "Requests", "The number of committed requests", int64(committed))
		put(gauge, "dup_pending_mutations", "Mutations", "The number of pending mutations for dup", int64(waiting(r)))
	}
	size := c.sizes[g]
	put(gauge, "rdb_total_sst_size_mb", "MegaBytes", "The total size of rocksdb sst files", int64(size.LiveBytes>>20))
	put(gauge, "rdb_total_sst_files", "Files", "The total number of rocksdb sst files", int64(c.files[g]))
	put(gauge, "rdb_estimated_keys", "Keys", "The estimated number of rocksdb keys", int64(size.EstimatedKeys))
	put(gauge, "rdb_memtable_mem_usage_bytes", "Bytes", "The memory usage of rocksdb memtables", int64(size.MemtableBytes))
	return e
}
