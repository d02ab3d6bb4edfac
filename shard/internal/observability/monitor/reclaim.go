package monitor

import (
	"pegasus/engine/reclaim"
	"pegasus/engine/rocks"
	"pegasus/netcore/metric/export"
)

// reclaimFamilies adds the metrics of the work that frees disk space.
func reclaimFamilies(f *export.Families, s rocks.ReclaimStats) {
	for reason, n := range s.Steps {
		f.Counter("pegasus_reclaim_steps_total", "Compactions, and flushes of idle memtables, that were run to free disk space, by their main cause.",
			float64(n), "reason", reclaim.Reason(reason).String())
	}
	f.Counter("pegasus_reclaim_failures_total", "Steps to free disk space that failed. They are tried again later.", float64(s.Failures))
	f.Counter("pegasus_reclaim_freed_bytes_total", "Bytes by which stores shrank during steps to free disk space.", float64(s.FreedBytes))
	f.Counter("pegasus_reclaim_busy_seconds_total", "Time spent on steps to free disk space.", s.Busy.Seconds())
	f.Gauge("pegasus_reclaim_waste_bytes", "Estimated bytes that full compactions of all stores would free.", float64(s.WasteBytes))
}
