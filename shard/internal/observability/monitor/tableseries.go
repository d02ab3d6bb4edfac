package monitor

import (
	"time"

	"pegasus/engine"
	"pegasus/netcore/metric"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
	"pegasus/shard/internal/observability/meter"
)

// tableSum is what the replicas of a table on this node are together.
type tableSum struct {
	recent   [meter.Kinds]metric.Histogram
	replicas int
	inFlight int
	store    engine.Stats
	lag      time.Duration // of the archive
	behind   time.Duration // are other clusters
	unsure   bool          // behind may be more
	waiting  proto.Decree  // mutations that the worst other cluster lacks
	inDoubt  map[proto.GPID]int
}

func (t *tableSum) add(r *Replica, size engine.Stats, period *replicaPeriod) {
	t.replicas++
	t.inFlight += r.InFlight
	t.lag, t.behind = max(t.lag, r.ArchiveLag), max(t.behind, r.DuplicationLag)
	t.unsure = t.unsure || r.DuplicationLag < 0
	t.waiting += waiting(r)
	for g, n := range r.InDoubt {
		if t.inDoubt == nil {
			t.inDoubt = map[proto.GPID]int{}
		}
		t.inDoubt[g] += n
	}
	t.store.LiveBytes += size.LiveBytes
	t.store.MemtableBytes += size.MemtableBytes
	t.store.EstimatedKeys += size.EstimatedKeys
	t.store.PendingCompact += size.PendingCompact
	t.store.FilesAtLevel0 += size.FilesAtLevel0
	t.store.RunningFlushes += size.RunningFlushes
	t.store.RunningCompacts += size.RunningCompacts
	for k := range t.recent {
		if period != nil && period.recent[k] != nil {
			t.recent[k].Merge(period.recent[k])
		}
	}
}

// waiting is how many mutations the worst other cluster lacks. It leaves out those to which all
// records are being sent, which no number of mutations tells.
func waiting(r *Replica) (most proto.Decree) {
	for _, d := range r.Duplications {
		if d.Confirmed >= 0 {
			most = max(most, r.Committed-d.Confirmed)
		}
	}
	return most
}

func (t *tableSum) families(f *export.Families, table string, kinds *meter.Meter) {
	gauge := func(name, help string, v float64) { f.Gauge(name, help, v, "table", table) }
	gauge("pegasus_table_replicas", "Replicas of the table on this server.", float64(t.replicas))
	gauge("pegasus_table_mutations_in_flight", "Mutations of the table proposed but not committed yet.", float64(t.inFlight))
	gauge("pegasus_table_store_bytes", "Estimated live data of the table on disk.", float64(t.store.LiveBytes))
	gauge("pegasus_table_store_memtable_bytes", "Memtables of the table.", float64(t.store.MemtableBytes))
	gauge("pegasus_table_store_keys", "Estimated records of the table.", float64(t.store.EstimatedKeys))
	gauge("pegasus_table_store_pending_compaction_bytes", "Estimated bytes that compactions still have to rewrite.", float64(t.store.PendingCompact))
	gauge("pegasus_table_store_level0_files", "Files at level 0 of the table's stores.", float64(t.store.FilesAtLevel0))
	gauge("pegasus_table_store_flushes_running", "Running flushes of the table.", float64(t.store.RunningFlushes))
	gauge("pegasus_table_store_compactions_running", "Running compactions of the table.", float64(t.store.RunningCompacts))
	if t.lag > 0 {
		gauge("pegasus_table_archive_lag_seconds", "How much of the newest past the archive of the table lacks, at worst of all its primaries here.", t.lag.Seconds())
	}
	if t.behind > time.Millisecond || t.behind > 0 && !t.unsure {
		gauge("pegasus_table_duplication_lag_seconds", "For how long writes to the table have waited to be in another cluster, at worst of all primaries here.", t.behind.Seconds())
		gauge("pegasus_table_duplication_lag_mutations", "Mutations of the primaries here that wait to be in another cluster, without those that a copy of the whole table covers.", float64(t.waiting))
	}
	for k, m := range kinds {
		if m == nil && meter.Kind(k) == meter.Get {
			m = new(meter.Requests) // a table has these metrics before it has clients
		}
		if m == nil {
			continue
		}
		op := meter.Kind(k).String()
		f.Histogram("pegasus_table_request_duration_seconds", "Duration of requests, from processing in the event loop to the answer.",
			&m.Latency, 1e-9, firstNanos, lastNanos, "table", table, "op", op)
		f.Summary("pegasus_table_request_recent_duration_seconds", "Quantiles of the last ten seconds; sum and count are those of all requests.",
			&m.Latency, export.PercentilesOf(&t.recent[k]), 1e-9, "table", table, "op", op)
		f.Counter("pegasus_table_request_bytes_total", "Bytes of the records returned or written.", float64(m.Bytes), "table", table, "op", op)
		f.Counter("pegasus_table_capacity_units_total", "Capacity units: one per request for each 4 KiB, rounded up.", float64(m.Units), "table", table, "op", op)
	}
}

// replicaFamilies makes the metrics of one replica, for those who ask for them: a node has
// thousands.
func (c *Collector) replicaFamilies(f *export.Families, r *Replica) {
	table, partition := label(r.Table), r.GPID.String()
	labels := []string{"table", table, "partition", partition}
	size, period := c.sizes[r.GPID], c.periods[r.GPID]
	f.Gauge("pegasus_partition_role", "What the replica is on this server, always 1.", 1, "table", table, "partition", partition,
		"role", r.Role, "disk", r.Disk)
	f.Gauge("pegasus_partition_committed_decree", "Newest committed decree.", float64(r.Committed), labels...)
	f.Gauge("pegasus_partition_uncommitted_mutations", "Mutations prepared and not committed.", float64(r.Prepared-r.Committed), labels...)
	f.Gauge("pegasus_partition_unflushed_mutations", "Mutations committed that the store does not have without the log.", float64(r.Committed-r.Flushed), labels...)
	f.Gauge("pegasus_partition_store_bytes", "Estimated live data of the replica on disk.", float64(size.LiveBytes), labels...)
	f.Gauge("pegasus_partition_store_keys", "Estimated records of the replica.", float64(size.EstimatedKeys), labels...)
	f.Gauge("pegasus_partition_scans", "Scans that wait to be continued.", float64(r.Scanners), labels...)
	for k, m := range c.totals.lifetime(r).Kinds {
		if m == nil {
			continue
		}
		withOp := append(labels[:4:4], "op", meter.Kind(k).String())
		f.Summary("pegasus_partition_request_duration_seconds", "Quantiles of the last ten seconds; sum and count are those of all requests.",
			&m.Latency, period.percentiles(meter.Kind(k)), 1e-9, withOp...)
		f.Counter("pegasus_partition_request_bytes_total", "Bytes of the records returned or written.", float64(m.Bytes), withOp...)
	}
}
