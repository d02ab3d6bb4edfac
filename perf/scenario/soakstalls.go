package scenario

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"pegasus/perf"
)

// A trivial echo server is probed beside the soak, from the same process. It shows the delays that
// the machine and the load generator cause alone. The servers' own records must explain the rest.

const (
	echoRate = 1000 // requests per second
	// mostOverEcho bounds the p99 of gets relative to that of the echo server.
	mostOverEcho = 3
	// longStall is the latency of a get from which a cause is expected.
	longStall = 100 * time.Millisecond
	// pollInterval is short because a server keeps few slow requests.
	pollInterval = 250 * time.Millisecond
)

// probeEcho is intervalsOf for the echo server, with the duration and warm-up of c.
func probeEcho(s *session, c perf.Config) <-chan *perf.Report {
	probe := perf.Config{Conns: 1, Depth: c.Depth, Rate: echoRate, Work: c.Work, Warmup: c.Warmup, Duration: c.Duration, Seed: c.Seed}
	probe.Work.Mix = perf.Mix{perf.Get: 1}
	dir := s.tempDir()
	return intervalsBy(s, func(each func(*perf.Report) error) error {
		return perf.WithEcho(s.ctx, dir, probe, func(c perf.Config) error { return perf.RunIntervals(s.ctx, c, soakIntervals, each) })
	})
}

// delay is a recorded delay with its main cause.
type delay struct {
	took  time.Duration
	cause string
}

// unknownCause is the cause of a loop's stall that its server could not explain.
const unknownCause = "loop: unknown"

// delayLog collects the stalls of the servers' loops, and their slow gets.
type delayLog struct {
	mu     sync.Mutex
	next   map[string]uint64 // by URL, the number of the first entry that was not collected
	delays []delay
}

// run polls the servers until the context ends. A failed poll leaves stalls unexplained.
func (l *delayLog) run(ctx context.Context, servers []string) {
	for ticks := time.Tick(pollInterval); ctx.Err() == nil; <-ticks {
		l.poll(ctx, servers)
	}
}

func (l *delayLog) poll(ctx context.Context, servers []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, address := range servers {
		l.read(ctx, "http://"+address+"/stalls")
		l.read(ctx, "http://"+address+"/slow")
	}
}

func (l *delayLog) read(ctx context.Context, url string) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprint(url, "?seen=", l.next[url]), nil)
	if err != nil {
		return
	}
	response, err := (&http.Client{Timeout: time.Minute}).Do(req)
	if err != nil {
		return
	}
	defer response.Body.Close()
	var page struct {
		Total            uint64
		Stalls, Requests []struct {
			Seq       uint64
			Op, Cause string
			Micros    int64            `json:"total_us"`
			Stages    map[string]int64 `json:"stages_us"`
		}
	}
	if json.NewDecoder(response.Body).Decode(&page) != nil {
		return // also without news
	}
	for _, e := range append(page.Stalls, page.Requests...) {
		switch {
		case e.Seq < l.next[url]:
		case e.Cause != "":
			l.delays = append(l.delays, delay{time.Duration(e.Micros) * time.Microsecond, "loop: " + e.Cause})
		case e.Op == "get":
			delete(e.Stages, "loop") // the stall has its own entry
			for stage, micros := range e.Stages {
				l.delays = append(l.delays, delay{time.Duration(micros) * time.Microsecond, "get: " + stage})
			}
		}
	}
	l.next[url] = page.Total
}

// take returns the delays since the last call.
func (l *delayLog) take() []delay {
	l.mu.Lock()
	defer l.mu.Unlock()
	delays := l.delays
	l.delays = nil
	return delays
}

// causeOf explains the slowest get of an interval by the longest recorded delay, which must be at
// least half as long. It returns "" if no get was slow.
func causeOf(slowestGet, slowestEcho time.Duration, delays []delay) string {
	if slowestGet <= longStall {
		return ""
	}
	longest := delay{slowestEcho, "echo server too"}
	for _, d := range delays {
		if d.took > longest.took && d.cause != unknownCause {
			longest = d
		}
	}
	if longest.took < slowestGet/2 {
		return unexplained
	}
	return longest.cause
}

const unexplained = "unexplained"

// judgeStalls compares the gets with the echo server, and counts the intervals by the cause of
// their slowest get.
func judgeStalls(points []soakPoint) []finding {
	var gets, echoes, ratios []float64
	causes := map[string]int{}
	for _, p := range points {
		if p.echoP99 > 0 {
			gets, echoes, ratios = append(gets, p.getP99), append(echoes, p.echoP99), append(ratios, p.getP99/p.echoP99)
		}
		if p.cause != "" {
			causes[p.cause]++
		}
	}
	beside := finding{situation: "get p99", aim: fmt.Sprintf("at most %d times that of an echo server", mostOverEcho), verdict: inconclusive}
	if len(ratios) > 0 {
		ratio := perf.MedianOf(ratios)
		beside.measured = fmt.Sprintf("%.1f times; %.1f and %.1f ms", ratio, perf.MedianOf(gets), perf.MedianOf(echoes))
		beside.verdict = metIf(ratio <= mostOverEcho)
	}
	counts := []string{}
	for _, cause := range slices.Sorted(maps.Keys(causes)) {
		counts = append(counts, fmt.Sprintf("%s (%d)", cause, causes[cause]))
	}
	if len(counts) == 0 {
		counts = append(counts, "none")
	}
	return []finding{beside, {
		fmt.Sprintf("gets above %v", longStall), "have a recorded cause", strings.Join(counts, ", "), metIf(causes[unexplained] == 0),
	}}
}
