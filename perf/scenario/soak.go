package scenario

import (
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
	"time"

	"pegasus/conf"
	"pegasus/perf"
)

// The soak scenario looks for drift and stalls. It measures the peak of a closed load of half reads
// and half writes, and then offers a share of that rate as an open load while the data grows. The
// block cache is small and the scrub frequent, so that both matter within the run.

const (
	soakShare     = 0.7 // of the peak
	soakIntervals = 30  // a minute each in a run of half an hour
	soakScrubs    = 6   // passes that are due during a run
	soakCache     = 64 * conf.MiB
	// soakGrowth bounds the keys and values that a run adds. Three copies, their obsolete versions
	// and the logs stay below soakDiskLimit.
	soakGrowth    = 1.5e9
	soakDiskLimit = 12e9
)

// soakMix returns a mix with as many inserts as soakGrowth allows in a run of so many operations,
// and at most half of the writes.
func soakMix(w *perf.Workload, operations float64) perf.Mix {
	inserts := min(0.25, soakGrowth/(operations*float64(w.KeySize+w.ValueSize)))
	return perf.Mix{perf.Get: 0.5, perf.Put: 0.5 - inserts, perf.Insert: inserts}
}

func soakStages(s *session) []stage {
	writeSoakChart(s, nil) // a wrong path fails before the run
	return scripted(soak, func(s *session) string {
		// A pass is due after half of the period.
		period := max(2*s.config.Duration/soakScrubs, time.Second).Round(time.Second)
		return fmt.Sprintf("\n[scrub]\nperiod = %q\n", period) + store("16MiB", "256MiB") + caches(soakCache)
	})(s)
}

func writeSoakChart(s *session, intervals []perf.SoakInterval) {
	s.writeFile(s.output, func(w io.Writer) error { return perf.WriteSoakChart(w, intervals) })
}

func soak(s *session, t *target) {
	watchReplicasOnly(t)
	c := t.config
	c.Work.Distribution, c.Work.Mix = perf.Growing, perf.Mix{perf.Get: 0.5, perf.Put: 0.5}
	closed := c
	closed.Preload, closed.Duration = true, c.Duration/soakIntervals
	peak := s.perform(closed)
	c.Rate, c.Depth = soakShare*peak.PerSec, openDepth(c.Depth)
	c.Work.Mix = soakMix(&c.Work, c.Rate*(c.Warmup+c.Duration).Seconds())
	s.printf("peak %.0f ops/s with %d in flight; offering %.0f ops/s for %v: %v", peak.PerSec, closed.Conns*closed.Depth, c.Rate, c.Duration, &c.Work)

	var intervals []perf.SoakInterval
	var end time.Duration
	verified := map[string]time.Time{}
	survey(s, t, verified)
	s.check(perf.RunIntervals(s.ctx, c, soakIntervals, func(r *perf.Report) error {
		disk, scrubbed := survey(s, t, verified)
		end += r.Elapsed
		in := perf.SoakInterval{Report: r, End: end, DiskBytes: disk}
		intervals = append(intervals, in)
		writeSoakChart(s, intervals) // every time, so that an interrupted run leaves one
		s.record(t, fmt.Sprintf("%.2f", end.Minutes()), &sample{Report: *r, extra: values{
			"stalls": float64(in.Stalls()), "disk MB": float64(disk) / 1e6, "write amplification": in.WriteAmplification(), "replicas scrubbed": scrubbed,
		}})
		if disk > soakDiskLimit {
			return fmt.Errorf("the servers use %.1f GB of disk, more than the limit of %.0f GB", float64(disk)/1e9, soakDiskLimit/1e9)
		}
		return nil
	}))
	flushes, compactions := backgroundWork(s, t)
	s.printf("%d flushes and %d compactions; the chart is in %s", flushes, compactions, s.output)
}

// survey returns the allocated bytes of a cluster, and how many replicas finished a scrub since the
// last call. verified holds the start of the last complete scrub, by the replica's scrub.json.
func survey(s *session, t *target, verified map[string]time.Time) (bytes int64, scrubbed float64) {
	s.check(perf.EachFile(t.cluster.Dir, "*", func(path string, info fs.FileInfo) error {
		if bytes += info.Sys().(*syscall.Stat_t).Blocks * 512; info.Name() != "scrub.json" {
			return nil
		}
		text, err := os.ReadFile(path)
		var progress struct{ Verified time.Time }
		if json.Unmarshal(text, &progress) == nil { // else it is being written
			if last, known := verified[path]; known && progress.Verified.After(last) {
				scrubbed++
			}
			verified[path] = progress.Verified
		}
		return err
	}))
	return bytes, scrubbed
}
