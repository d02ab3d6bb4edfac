package scenario

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"time"

	"pegasus/clientlib"
	"pegasus/conf"
	"pegasus/conf/onebox"
	"pegasus/perf"
)

// The soak scenario looks for drift and stalls. It measures the peak of a closed load of half reads
// and half writes, and then offers a share of that rate as an open load while the data grows. The
// block cache is small and the scrub frequent, so that both matter within the run. The data exceeds
// the caches from the start: half of a peak on cached data can be an overload later.

const (
	soakShare     = 0.5 // of the peak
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
	// A pass is due after half of the period.
	period := max(2*s.config.Duration/soakScrubs, time.Second).Round(time.Second)
	cluster := s.cluster("", func(c *onebox.Options) {
		c.Redis, c.Tables = true, append(c.Tables, onebox.Table{Name: churnTable, Partitions: 4, Replicas: s.servers})
		c.ReplicaExtra += fmt.Sprintf("\n[scrub]\nperiod = %q\n", period) + store("16MiB", "256MiB") + caches(soakCache)
	})
	return []stage{{contenders: []contender{cluster}, script: func(t *target) { soak(s, t) }}}
}

func writeSoakChart(s *session, intervals []perf.SoakInterval) {
	s.writeFile(s.output, func(w io.Writer) error { return perf.WriteSoakChart(w, intervals) })
}

func soak(s *session, t *target) {
	watchReplicasOnly(t)
	c := t.config
	ports, err := t.cluster.Redis()
	if !s.check(err) {
		return
	}
	beside := newChurn(s, ports, c)
	c.Work.Distribution, c.Work.Mix = perf.Growing, perf.Mix{perf.Get: 0.5, perf.Put: 0.5}
	closed := c
	closed.Preload, closed.Duration, closed.During = true, c.Duration/soakIntervals, beside.during(s)
	peak := s.perform(closed)
	c.Rate, c.Depth = soakShare*peak.PerSec, openDepth(c.Depth)
	c.Work.Mix = soakMix(&c.Work, c.Rate*(c.Warmup+c.Duration).Seconds())
	s.printf("peak %.0f ops/s with %d in flight; offering %.0f ops/s for %v: %v", peak.PerSec, closed.Conns*closed.Depth, c.Rate, c.Duration, &c.Work)

	disks := newSurvey(s, t)
	points := runSoak(s, t, c, beside, disks)
	flushes, compactions := backgroundWork(s, t)
	s.printf("%d flushes and %d compactions; the chart is in %s", flushes, compactions, s.output)
	s.compact(t)
	if s.ok() {
		compacted := points[len(points)-1]
		compacted.disk, _ = disks.take()
		s.findings = append(judgeSoak(points, compacted), judgeStalls(points)...)
		printFindings(s)
	}
}

// runSoak runs the open loads, and prints and returns a point for each interval.
func runSoak(s *session, t *target, c perf.Config, beside churn, disks *survey) (points []soakPoint) {
	var intervals []perf.SoakInterval
	var end time.Duration
	records := int64(c.Work.Records) + int64(c.Rate*c.Warmup.Seconds()*c.Work.Mix[perf.Insert])
	allSessions, allJobs, allEchoes := intervalsOf(s, beside.sessions), intervalsOf(s, beside.jobs), probeEcho(s, c)
	polling, endPolling := context.WithCancel(s.ctx)
	defer endPolling()
	delays := &delayLog{next: map[string]uint64{}}
	delays.poll(polling, t.cluster.Replicas())
	delays.take() // those of the peak
	go delays.run(polling, t.cluster.Replicas())
	s.check(perf.RunIntervals(s.ctx, c, soakIntervals, func(r *perf.Report) error {
		sessions, jobs, echo := <-allSessions, <-allJobs, <-allEchoes
		if sessions == nil || jobs == nil || echo == nil {
			return context.Cause(s.ctx)
		}
		for _, k := range r.Kinds {
			if k.Kind == perf.Insert {
				records += k.Count
			}
		}
		r.AddBeside(sessions)
		r.AddBeside(jobs)
		disk, scrubbed := disks.take()
		end += r.Elapsed
		in := perf.SoakInterval{Report: r, End: end, DiskBytes: disk.total(), ChurnBytes: disk.churn}
		p := soakPoint{disk: disk, records: records, failed: r.Failed, putP99: 1e3 * r.Writes.P99.Seconds(), jobP50: 1e3 * jobs.All.P50.Seconds()}
		delays.poll(polling, t.cluster.Replicas())
		p.getP99, p.echoP99, p.cause = 1e3*r.Reads.P99.Seconds(), 1e3*echo.All.P99.Seconds(), causeOf(r.Reads.Max, echo.All.Max, delays.take())
		intervals, points = append(intervals, in), append(points, p)
		writeSoakChart(s, intervals) // every time, so that an interrupted run leaves one
		s.record(t, fmt.Sprintf("%.2f", end.Minutes()), &sample{Report: *r, extra: values{
			"stalls": float64(in.Stalls()), "disk MB": float64(in.DiskBytes) / 1e6, "churn MB": float64(disk.churn) / 1e6, "job p50 ms": p.jobP50,
			"write amplification": in.WriteAmplification(), "replicas scrubbed": scrubbed, "echo p99": p.echoP99,
		}})
		if in.DiskBytes > soakDiskLimit {
			return fmt.Errorf("the servers use %.1f GB of disk, more than the limit of %.0f GB", float64(in.DiskBytes)/1e9, soakDiskLimit/1e9)
		}
		return nil
	}))
	for _, reports := range []<-chan *perf.Report{allSessions, allJobs, allEchoes} {
		for range reports { // the loads must end before the cluster does
		}
	}
	return points
}

// survey reads the disk use and the progress of scrubs from the files of a cluster.
type survey struct {
	*session
	dir string
	// growing and churn are contained in the paths of the replicas of the two tables.
	growing, churn string
	// verified holds the start of the last complete scrub, by the replica's scrub.json.
	verified map[string]time.Time
}

func newSurvey(s *session, t *target) *survey {
	v := &survey{session: s, dir: t.cluster.Dir, verified: map[string]time.Time{}}
	s.withClient(t, func(ctx context.Context, client *clientlib.Client) error {
		for table, part := range map[string]*string{benchTable: &v.growing, churnTable: &v.churn} {
			config, err := client.QueryConfig(ctx, table)
			if err != nil {
				return err
			}
			*part = fmt.Sprintf("/reps/%d.", config.AppID)
		}
		return nil
	})
	v.take()
	return v
}

// take returns the allocated bytes, and how many replicas finished a scrub since the last call.
func (v *survey) take() (disk diskUse, scrubbed float64) {
	counted := map[uint64]bool{} // checkpoints are hard links
	v.check(perf.EachFile(v.dir, "*", func(path string, info fs.FileInfo) error {
		part, stat := &disk.other, info.Sys().(*syscall.Stat_t)
		switch {
		case strings.Contains(path, v.growing):
			part = &disk.growing
		case strings.Contains(path, v.churn):
			part = &disk.churn
		}
		if !counted[stat.Ino] {
			*part += stat.Blocks * 512
			counted[stat.Ino] = true
		}
		if info.Name() != "scrub.json" {
			return nil
		}
		text, err := os.ReadFile(path)
		var progress struct{ Verified time.Time }
		if json.Unmarshal(text, &progress) == nil { // else it is being written
			if last, known := v.verified[path]; known && progress.Verified.After(last) {
				scrubbed++
			}
			v.verified[path] = progress.Verified
		}
		return err
	}))
	return disk, scrubbed
}
