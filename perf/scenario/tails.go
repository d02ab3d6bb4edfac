package scenario

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"

	"pegasus/conf"
	"pegasus/perf"
)

// The tails scenario measures the slowest gets of an open load, beside puts whose memtables are
// flushed and compacted all the time. The same load on a C server that only echoes shows the tail
// of the client and the machine.

const (
	tailShare  = 0.7 // of the peak
	tailRounds = 5
	tailCache  = 256 * conf.MiB
	// tailPuts is the rate of puts per second. With values of 1,000 bytes, each replica flushes
	// every four seconds.
	tailPuts = 2000.0
)

// tailPutCount, if not 0, is the number of puts of each round. Tests set it, so that the amount of
// data written does not depend on the speed of the machine.
var tailPutCount int64

// openDepth returns the depth for an open load. It needs more lanes than a closed load of the same
// throughput, because it does not wait when a server does.
func openDepth(closed int) int { return min(8*closed, perf.MaxDepth) }

func tails(s *session, t *target) {
	c := &t.config
	c.Work.Mix = perf.Mix{perf.Get: 1}
	puts := *c
	puts.Work.Mix, puts.Depth = perf.Mix{perf.Put: 1}, openDepth(c.Depth)
	puts.Warmup, puts.Duration, puts.Ops, puts.Rate, puts.Processes = 0, 0, tailPutCount, tailPuts, nil
	c.During = func(during context.Context) error {
		if puts.Ops == 0 {
			puts.Until = during.Done()
		}
		if m := s.perform(puts); m.Failed > m.Ops/10 { // some were due and not started at the end
			return fmt.Errorf("puts beside gets failed: %v", m.Errors)
		}
		return nil
	}
	s.printf("%d records of %d bytes, %.0f MB in each server, block cache %v", c.Work.Records, c.Work.ValueSize,
		float64(c.Work.Records)*float64(c.Work.ValueSize+c.Work.KeySize)/1e6, s.cacheOr(tailCache))
	peak := s.measure(t, load{name: "closed", preload: true})
	c.Rate, c.Depth = tailShare*peak.PerSec, puts.Depth
	var ratios []float64
	for range tailRounds {
		ratios = append(ratios, tailRatio(s.measure(t, load{name: "open", measure: func(t *target, c perf.Config) *sample {
			flushes, compactions := backgroundWork(s, t)
			m := metered(func() *sample { return s.perform(c) })
			flushesAfter, compactionsAfter := backgroundWork(s, t)
			m.extra["flushes"], m.extra["compactions"] = float64(flushesAfter-flushes), float64(compactionsAfter-compactions)
			return m
		}})))
	}
	s.printf("p99.9 is %.1f times p50, the median of %d rounds", perf.MedianOf(ratios), tailRounds)

	c.During, c.Conns = nil, s.servers*c.Conns // as many connections as the gets had in all
	if r, err := perf.EchoLoad(s.ctx, s.tempDir(), *c); errors.Is(err, exec.ErrNotFound) {
		s.printf("without gcc it is not known what client and machine alone would come to")
	} else if s.check(err) {
		m := &sample{Report: *r}
		s.printf("an echo server alone, at the same rate: p50 %.0f us, p99 %.0f, p99.9 %.0f, which is %.1f times p50", p50(m), p99(m), p999(m), tailRatio(m))
	}
}

// backgroundWork counts the events in the logs that RocksDB keeps beside the data of each replica.
func backgroundWork(s *session, t *target) (flushes, compactions int) {
	s.check(perf.EachFile(t.cluster.Dir, "LOG*", func(path string, _ fs.FileInfo) error {
		text, err := os.ReadFile(path)
		flushes += bytes.Count(text, []byte(`"event": "flush_finished"`))
		compactions += bytes.Count(text, []byte(`"event": "compaction_finished"`))
		return err
	}))
	return flushes, compactions
}
