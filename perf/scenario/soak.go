package scenario

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"pegasus/conf"
	"pegasus/conf/onebox"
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

func runSoak(ctx context.Context, o *options, start starter, stdout io.Writer) error {
	var intervals []perf.SoakInterval
	chart := func() error {
		return writeFile(o.soak, func(w io.Writer) error { return perf.WriteSoakChart(w, intervals) })
	}
	if err := chart(); err != nil { // a wrong path fails before the run
		return err
	}
	change := func(c *onebox.Options) {
		// A pass is due after half of the period.
		period := max(2*o.config.Duration/soakScrubs, time.Second).Round(time.Second)
		c.ReplicaExtra += fmt.Sprintf("\n[scrub]\nperiod = %q\n\n[store]\nwrite_buffer = \"16MiB\"\nwrite_buffer_total = \"256MiB\"\n", period) + caches(soakCache)
	}
	return start.with(ctx, change, func(cluster *onebox.Cluster) error {
		c, err := soakLoad(ctx, o, cluster, stdout)
		if err != nil {
			return err
		}
		files := &soakFiles{dir: cluster.Dir, verified: map[string]time.Time{}}
		if _, _, err := files.survey(); err != nil {
			return err
		}
		rows := stream{w: stdout}
		err = rows.row("minute", "ops/s ", "read p99 ms", "read p99.9", "write p99", "write p99.9", "failed", "misses", "stalls", "memory MB", "disk MB",
			"write amplification", "replicas scrubbed")
		if err != nil {
			return err
		}
		var end time.Duration
		err = perf.RunIntervals(ctx, c, soakIntervals, func(r *perf.Report) error {
			disk, scrubbed, err := files.survey()
			if err != nil {
				return err
			}
			end += r.Elapsed
			s := perf.SoakInterval{Report: r, End: end, DiskBytes: disk}
			intervals = append(intervals, s)
			if disk > soakDiskLimit {
				err = fmt.Errorf("the servers use %.1f GB of disk, more than the limit of %.0f GB", float64(disk)/1e9, soakDiskLimit/1e9)
			}
			// The chart is rewritten every time, so that an interrupted run leaves one.
			return errors.Join(err, chart(), rows.row(fmt.Sprintf("%.2f", end.Minutes()), fmt.Sprintf("%.0f", r.PerSec), ms(r.Reads.P99), ms(r.Reads.P999),
				ms(r.Writes.P99), ms(r.Writes.P999), r.Failed, r.Misses, s.Stalls(), r.RSS/1e6, disk/1e6, fmt.Sprintf("%.1f", s.WriteAmplification()), scrubbed))
		})
		if err != nil {
			return err
		}
		work, err := backgroundWork(cluster.Dir)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(stdout, "%d flushes and %d compactions; the chart is in %s\n", work.flushes, work.compactions, o.soak)
		return err
	})
}

// soakLoad fills the table, measures the peak for one interval, and returns the open load.
func soakLoad(ctx context.Context, o *options, cluster *onebox.Cluster, stdout io.Writer) (perf.Config, error) {
	c, err := o.onReplicaServers(ctx, cluster)
	if err != nil {
		return c, err
	}
	c.Work.Distribution, c.Work.Mix = perf.Growing, perf.Mix{perf.Get: 0.5, perf.Put: 0.5}
	closed := c
	closed.Preload, closed.Duration = true, c.Duration/soakIntervals
	peak, err := perf.Run(ctx, closed)
	if err != nil {
		return c, err
	}
	if peak.Ops == 0 {
		return c, fmt.Errorf("%w: %v", errNothing, peak.Errors)
	}
	// An open load needs more lanes than a closed one: it does not wait when a server does.
	c.Rate, c.Depth = soakShare*peak.PerSec, min(tailDepth*c.Depth, perf.MaxDepth)
	c.Work.Mix = soakMix(&c.Work, c.Rate*(c.Warmup+c.Duration).Seconds())
	_, err = fmt.Fprintf(stdout, "peak %.0f ops/s with %d in flight; offering %.0f ops/s for %v: %v\n",
		peak.PerSec, closed.Conns*closed.Depth, c.Rate, c.Duration, &c.Work)
	return c, err
}

// soakFiles watches the directory of a cluster.
type soakFiles struct {
	dir      string
	verified map[string]time.Time // start of the last complete scrub, by the replica's scrub.json
}

// survey returns the allocated bytes, and how many replicas finished a scrub since the last call.
func (f *soakFiles) survey() (bytes int64, scrubbed int, err error) {
	visit := func(path string, e fs.DirEntry) error {
		info, err := e.Info()
		if err != nil {
			return err
		}
		bytes += info.Sys().(*syscall.Stat_t).Blocks * 512
		if e.Name() != "scrub.json" {
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		var progress struct{ Verified time.Time }
		if json.Unmarshal(text, &progress) != nil {
			return nil // it is being written
		}
		if last, known := f.verified[path]; known && progress.Verified.After(last) {
			scrubbed++
		}
		f.verified[path] = progress.Verified
		return nil
	}
	err = filepath.WalkDir(f.dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil {
			err = visit(path, e)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // deleted meanwhile
		}
		return err
	})
	return bytes, scrubbed, err
}
