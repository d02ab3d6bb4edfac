package scenario

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strconv"
	"time"

	"pegasus/netcore/testenv/childprocess"
	"pegasus/perf"
)

// The scenario slowdisk delays every sync of one server, which has primaries and secondaries. Its
// intervals are seconds.
const (
	slowDiskServer = "replica3"
	slowDiskRate   = 500 // puts per second
	secondsBefore  = 5
	secondsSlow    = 25
	// The aim: the p99 is back to slowDiskSlowdown times its normal value within slowDiskSeconds.
	slowDiskSeconds, slowDiskSlowdown = 15, 2
)

func slowDiskStages(s *session) (stages []stage) {
	for _, millis := range []time.Duration{50, 100, 300, 900} {
		stages = append(stages, stage{
			contenders: []contender{s.cluster("", nil)},
			script:     func(t *target) { slowDisk(s, t, millis*time.Millisecond) },
		})
	}
	return stages
}

func slowDisk(s *session, t *target, delay time.Duration) {
	server, err := t.cluster.Node(slowDiskServer)
	if !s.check(err) {
		return
	}
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	tracer := exec.CommandContext(ctx, "strace", "-f", "-qq", "-p", strconv.Itoa(server.PID()),
		"-e", "trace=fdatasync,fsync", "-e", fmt.Sprintf("inject=fdatasync,fsync:delay_exit=%d", delay.Microseconds()))
	tracer.Stderr = io.Discard

	c := t.config
	c.Work.Mix, c.Rate, c.Processes = perf.Mix{perf.Put: 1}, slowDiskRate, nil
	c.Ops, c.Duration = 0, (secondsBefore+secondsSlow)*time.Second
	var seconds []perf.Latencies
	var failed int64
	s.check(perf.RunIntervals(s.ctx, c, secondsBefore+secondsSlow, func(r *perf.Report) error {
		l := r.All
		_, _ = fmt.Fprintf(s.stderr, "second %d: p90 %v, p99 %v, %d failed\n", len(seconds)-secondsBefore, l.P90, l.P99, r.Failed)
		failed += r.Failed
		if r.Ops == 0 || r.Failed > 0 {
			l.P90, l.P99 = time.Second, time.Second
		}
		if seconds = append(seconds, l); len(seconds) == secondsBefore {
			return childprocess.Start(tracer)
		}
		return nil
	}))
	cancel()
	if tracer.Process != nil {
		_ = tracer.Wait() // it was killed; judgeSlowDisk notices if it had no effect
	}
	if s.ctx.Err() == nil {
		f := judgeSlowDisk(delay, seconds[:secondsBefore], seconds[secondsBefore:])
		f.measured += fmt.Sprintf("; %d failed", failed)
		s.findings = append(s.findings, f)
	}
}

// judgeSlowDisk takes the seconds before and with the slow disk. A shared machine spoils the p99 of
// single seconds, so periods are compared by their median second. The p90 shows whether one of the
// eight partitions still waits for the disk.
func judgeSlowDisk(delay time.Duration, before, slow []perf.Latencies) finding {
	typical := func(seconds []perf.Latencies) time.Duration {
		return slices.SortedFunc(slices.Values(seconds), func(a, b perf.Latencies) int { return cmp.Compare(a.P99, b.P99) })[len(seconds)/2].P99
	}
	normal, later := typical(before), typical(slow[slowDiskSeconds:])
	lasted := len(slow)
	for lasted > 0 && slow[lasted-1].P90 < delay {
		lasted--
	}
	f := finding{
		situation: fmt.Sprintf("%v per sync", delay),
		aim:       fmt.Sprintf("%d times the p99 within %d s", slowDiskSlowdown, slowDiskSeconds),
		measured: fmt.Sprintf("waited for the disk for %d s; then %s ms, before %s", lasted,
			number(1, micros(later)/1000), number(1, micros(normal)/1000)),
		verdict: metIf(lasted <= slowDiskSeconds && later <= slowDiskSlowdown*normal),
	}
	if lasted == 0 || slowDiskSlowdown*normal >= delay { // strace could not attach, or the noise hides the delay
		f.verdict = inconclusive
	}
	return f
}
