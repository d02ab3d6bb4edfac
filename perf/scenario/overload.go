package scenario

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"pegasus/clientlib"
	"pegasus/conf"
	"pegasus/conf/onebox"
	"pegasus/perf"
)

// The overload scenario puts each situation (situations.go) on a new cluster, so that a backlog or
// a killed server does not affect the next one, and compares the outcome with the aims (aims.go).

const (
	quietTable = "quiet"
	// probeShare is the share of the peak rate with which latency is measured before and after an
	// overload. leastProbeRate gives each interval ten requests.
	probeShare     = 0.1
	leastProbeRate = 20
	// longestRecovery ends the wait for normal latency.
	longestRecovery = 3 * mostRecovery
	// floodNice keeps a flood's generator from taking the processor from the quiet table's client.
	floodNice = 10
)

func overloadStages(s *session) (stages []stage) {
	for i := range situations {
		run := func(t *target, _ perf.Config) *sample {
			(&trial{session: s, situation: &situations[i], target: t}).run()
			return nil
		}
		stages = append(stages, stage{contenders: []contender{s.limitedCluster}, loads: []load{{name: situations[i].name, measure: run}}})
	}
	return stages
}

// limitedCluster is a cluster with the quiet table, whose replica servers have serverMemory each.
func (s *session) limitedCluster() []*target {
	sizes := "\n[store]\n" // the servers derive them from their limit
	bin, err := s.confined(serverMemory)
	if err != nil {
		s.footnote("the servers ran without a memory limit, which needs a control group: " + err.Error())
		bin, sizes = s.bin, store("64MiB", "256MiB")+caches(serverMemory/4)
	}
	return s.cluster("", func(c *onebox.Options) {
		c.Bin, c.Metas, c.Redis, c.Debug, c.Progress = bin, 1, true, false, nil
		c.Tables = append(c.Tables, onebox.Table{Name: quietTable, Partitions: 8, Replicas: s.servers})
		if !strings.Contains(c.ReplicaExtra, "[store]") {
			c.ReplicaExtra += sizes
		}
	})()
}

// trial is one situation on one cluster.
type trial struct {
	*session
	situation      *situation
	target         *target
	flooded, quiet endpoint
}

func (t *trial) run() {
	ports, err := t.target.cluster.Redis()
	t.check(err)
	t.flooded = endpoint{Metas: t.target.config.Metas, Redis: ports, Table: benchTable, Timeout: t.timeout}
	t.quiet, t.quiet.Table = t.flooded, quietTable
	t.situation.prepare(t.session, t.flooded)
	if t.situation.open {
		t.exceedCapacity()
	} else {
		t.floodBesideQuietTable()
	}
	t.report(t.situation.name, judgeMemory(t.memory()))
}

// exceedCapacity measures the peak rate, and then offers multiples of it.
func (t *trial) exceedCapacity() {
	closed := t.offer(t.situation.name+" peak", 0, func() {})
	if closed.Succeeded == 0 {
		t.check(fmt.Errorf("%s: %w", t.situation.name, errNothing))
		return
	}
	peak := closed.perSecond(closed.Succeeded)
	probe := t.situation.config(t.flooded, max(probeShare*peak, leastProbeRate))
	probe.Duration = normalIntervals * interval
	usual := t.perform(probe).All.P90
	for _, factor := range t.counts {
		name, rate, ballots := fmt.Sprintf("%s x%d", t.situation.name, factor), float64(factor)*peak, t.ballots()
		var recovered finding
		load := t.offer(name, rate, func() { recovered = t.awaitRecovery(probe, usual) })
		t.report(name, judgeGoodput(peak, rate, load), judgeBallots(t.ballots()-ballots), recovered)
	}
}

// offer runs the situation's load. It calls then as soon as the last request is sent, while the
// clients are still connected. The warm-up is not counted, because a queue that is still growing
// serves its requests in time.
func (t *trial) offer(name string, rate float64, then func()) tally {
	warmup, duration := t.config.Warmup, t.config.Duration
	if rate == 0 {
		warmup, duration = warmup/2, duration/2
	}
	f := startFlood(t.session, floodJob{Situation: t.situation.name, Endpoint: t.flooded, Rate: rate, Intervals: intervalsIn(warmup) + intervalsIn(duration)})
	defer f.stop()
	f.next(warmup)
	load := t.count(name, f, duration)
	then()
	return load
}

// count waits for the next intervals of a flood, and describes them in the progress output.
func (t *trial) count(name string, f *flood, d time.Duration) tally {
	before, errBefore := perf.CPUOf(t.target.config.Processes)
	load := f.next(d)
	after, errAfter := perf.CPUOf(t.target.config.Processes)
	cpu := "a server has ended"
	if errBefore == nil && errAfter == nil {
		cpu = fmt.Sprintf("the servers used %.2f processors", (after-before).Seconds()/load.Elapsed.Seconds())
	}
	if t.ok() {
		_, _ = fmt.Fprintf(t.stderr, "%s: %.0f/s succeeded, %.0f/s failed; %s\n", name, load.perSecond(load.Succeeded), load.perSecond(load.Failed), cpu)
		t.printErrors(name, load.Errors)
	}
	return load
}

// printErrors prints the most frequent errors in the progress output.
func (t *trial) printErrors(name string, counts map[string]int64) {
	texts := slices.SortedFunc(maps.Keys(counts), func(a, b string) int { return cmp.Compare(counts[b], counts[a]) })
	for _, text := range texts[:min(len(texts), 3)] {
		_, _ = fmt.Fprintf(t.stderr, "%s, %d times: %s\n", name, counts[text], text)
	}
}

// errRecovered ends the probe of awaitRecovery.
var errRecovered = errors.New("latency is normal")

// awaitRecovery runs the probe until its latency is normal.
func (t *trial) awaitRecovery(probe perf.Config, usual time.Duration) finding {
	r, ended := recovery{usual: usual}, time.Now()
	probe.Duration = longestRecovery
	err := perf.RunIntervals(t.ctx, probe, intervalsIn(longestRecovery), func(in *perf.Report) error {
		r.add(in.Started.Sub(ended), in)
		if r.complete() {
			return errRecovered
		}
		return nil
	})
	if !errors.Is(err, errRecovered) {
		t.check(err)
	}
	return r.judge(longestRecovery)
}

// floodBesideQuietTable measures the quiet table alone, and then beside the situation's load.
func (t *trial) floodBesideQuietTable() {
	name := t.situation.name
	for _, q := range quietTraffic {
		q.prepare(t.session, t.quiet)
	}
	alone, ballots := t.measureQuiet(min(t.config.Warmup, interval)), t.ballots()
	f := startFlood(t.session, floodJob{Situation: name, Endpoint: t.flooded, Intervals: intervalsIn(t.config.Duration + patience), Nice: floodNice})
	defer f.stop()
	f.next(t.config.Warmup)
	var counting sync.WaitGroup
	counting.Go(func() { t.count(name, f, t.config.Duration) })
	beside := t.measureQuiet(0)
	counting.Wait()
	for i, q := range quietTraffic {
		t.printErrors(name+", quiet "+q.name, beside[i].Errors)
		t.report(name, judgeQuiet(q.name, alone[i], beside[i]))
	}
	t.report(name, judgeBallots(t.ballots()-ballots))
}

// measureQuiet runs all loads of the quiet table at the same time.
func (t *trial) measureQuiet(warmup time.Duration) (reports [len(quietTraffic)]*perf.Report) {
	var loads sync.WaitGroup
	for i, q := range quietTraffic {
		c := q.config(t.quiet, q.rate)
		c.Warmup, c.Ops = warmup, max(1, int64(q.rate*t.config.Duration.Seconds()))
		loads.Go(func() {
			r, err := perf.Run(t.ctx, c)
			t.check(err)
			reports[i] = cmp.Or(r, &perf.Report{})
		})
	}
	loads.Wait()
	return reports
}

// ballots returns the sum of the ballots of all partitions. It grows with every change of a primary
// or of a partition's members.
func (t *trial) ballots() (sum int64) {
	t.withClient(t.target, func(ctx context.Context, client *clientlib.Client) error {
		for _, table := range []string{benchTable, quietTable} {
			config, err := client.QueryConfig(ctx, table)
			if err != nil {
				return err
			}
			for _, p := range config.Partitions {
				sum += int64(p.Ballot)
			}
		}
		return nil
	})
	return sum
}

// memory returns the highest resident memory that a running replica server has had, and the names
// of those that have ended. A control group's own peak would include the page cache.
func (t *trial) memory() (peak conf.Size, ended []string) {
	var running []perf.Process
	for _, n := range t.target.cluster.Nodes {
		switch pid := n.PID(); {
		case n.Kind != onebox.Replica:
		case pid == 0:
			ended = append(ended, n.Name)
		default:
			running = append(running, perf.Process{PID: pid})
		}
	}
	return conf.Size(1e6 * highestMemory(t.session, running)), ended
}

// report keeps findings for the table, unless the session has failed.
func (t *trial) report(situation string, findings ...finding) {
	for _, f := range findings {
		f.situation = situation
		if t.ok() {
			t.findings = append(t.findings, f)
		}
	}
}
