// Package loopstall records the stalls of a server's event loops with their causes, for the slow
// log, the metrics, `health` and LATENCY.
//
// A loop reports a stall with its own CPU and run queue time (package lag). The rest is known only
// off the loops: the Recorder samples the process's throttling and garbage collection, and the
// system call in which an overdue loop is blocked. The rules that divide a stall are in causes.go.
// Stalls that are too short to be kept singly are added up by the rules in series.go.
package loopstall

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/clustertime"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/loop/lag"
	"pegasus/netcore/metric/export"
	"pegasus/netcore/proto"
)

const (
	// period is the time between samples, so that a notable stall contains at least one.
	period = 50 * time.Millisecond
	// keptSamples is the length of the history. A longer stall is divided as its end is.
	keptSamples = 128

	// Notable is the length from which every stall is kept. A lower slow threshold keeps more.
	Notable = 100 * time.Millisecond
	// Kept is the number of stalls that are kept.
	Kept = 256

	// A problem is listed while the notable stalls of the last problemWindow add up to problemSum,
	// or while a series was reported within it.
	problemWindow = time.Minute
	problemSum    = 500 * time.Millisecond
)

// Stall is an explained stall.
type Stall struct {
	Seq    uint64
	At     time.Time // its end, in cluster time
	Shard  int
	Stage  lag.Stage
	Table  string
	Total  time.Duration
	Causes Breakdown
	// Series is set if the stall is kept as the longest of many short ones.
	Series *Series

	ended time.Time // monotonic
}

// String describes the stall in one line.
func (s *Stall) String() string {
	text := fmt.Sprintf("event loop %d stalled for %v in stage %v", s.Shard, s.Total.Round(time.Millisecond), s.Stage)
	if s.Table != "" {
		text += " of table " + s.Table
	}
	text += ": " + s.Causes.String()
	if s.Series != nil {
		text += "; the longest of " + s.Series.String()
	}
	return text
}

// Loop is the part of a lag.Meter that other goroutines may use.
type Loop interface {
	Stalls() <-chan lag.Stall
	Overdue() (d time.Duration, inTurn bool)
	ThreadID() int
}

// Config describes the server.
type Config struct {
	Clock *clustertime.Clock
	// SlowAfter is the server's slow threshold in nanoseconds; 0 means that the slow log is off.
	SlowAfter *atomic.Int64
	// Throttled, if set, returns the total time for which the CPU quota has stopped the process.
	Throttled func() time.Duration
	Logger    *zap.Logger
}

// Recorder holds the recent stalls of a server. Its methods may be called from any goroutine.
type Recorder struct {
	Config

	mu     sync.Mutex
	recent []Stall // the oldest first
	total  uint64
	sums   []loopSum
	events [Causes]Event
	short  window
	// series is the last stall that was kept for its series. Others may have displaced it in recent.
	series *Stall
}

// loopSum counts all stalls of a loop, also the short ones.
type loopSum struct {
	stalls uint64
	causes Breakdown
}

// New returns the recorder of a server with so many loops.
func New(c Config, loops int) *Recorder {
	return &Recorder{Config: c, sums: make([]loopSum, loops), short: window{loops: make([]windowLoop, loops)}}
}

// Run samples the loops until the context ends. changed is called when the problem begins or ends.
func (r *Recorder) Run(ctx context.Context, loops []Loop, changed func()) {
	s := sampler{loops: loops, process: newProcess(r.Throttled)}
	timer := time.NewTimer(period)
	defer timer.Stop()
	listed := false
	for due := time.Now(); ; {
		s.look(due, r.explained)
		r.advance(time.Now())
		if now := len(r.Problems()) > 0; now != listed {
			listed = now
			changed()
		}
		due = time.Now().Add(period)
		timer.Reset(period)
		select {
		case <-timer.C:
		case <-ctx.Done():
			return
		}
	}
}

// sampler keeps the history of samples.
type sampler struct {
	loops   []Loop
	process *process
	samples []sample
}

// look takes a sample, and explains the stalls that have ended before it.
func (s *sampler) look(due time.Time, explained func(shard int, stall *lag.Stall, causes Breakdown)) {
	var p sample
	if len(s.samples) == keptSamples {
		p.states = s.samples[0].states[:0]
		s.samples = slices.Delete(s.samples, 0, 1)
	}
	p.at = time.Now()
	stalled := false
	for _, l := range s.loops {
		state := Unknown
		if overdue, inTurn := l.Overdue(); overdue >= minEvidence {
			state = threadState(l.ThreadID(), inTurn)
		}
		p.states, stalled = append(p.states, state), stalled || len(l.Stalls()) > 0
	}
	p.late, p.counters = p.at.Sub(due), s.process.read(p.at, stalled)
	s.samples = append(s.samples, p)
	for i, l := range s.loops {
		for stalled && len(l.Stalls()) > 0 {
			stall := <-l.Stalls()
			explained(i, &stall, divide(&stall, i, s.samples))
		}
	}
}

func (r *Recorder) explained(shard int, measured *lag.Stall, causes Breakdown) {
	r.Add(Stall{
		At: r.Clock.Now().Add(time.Until(measured.Ended)), ended: measured.Ended, Shard: shard,
		Stage: measured.Stage, Table: measured.Table, Total: measured.Duration(), Causes: causes,
	})
}

// Add records a stall.
func (r *Recorder) Add(s Stall) {
	slow := time.Duration(r.SlowAfter.Load())
	r.count(&s, min(cmp.Or(slow, Notable), Notable))
	if slow > 0 && s.Total >= max(slow, Notable) {
		r.Logger.Warn("event loop stalled", zap.Int("shard", s.Shard), zap.Duration("for", s.Total), zap.Stringer("stage", s.Stage),
			zap.String("table", s.Table), zap.Stringer("causes", &s.Causes))
	}
}

// advance records the series of a window that has ended.
func (r *Recorder) advance(now time.Time) {
	r.mu.Lock()
	s := r.short.advance(now)
	if s != nil {
		r.series = s
		r.keep(s)
	}
	r.mu.Unlock()
	if s != nil && r.SlowAfter.Load() > 0 {
		r.Logger.Warn("event loop stalled repeatedly", zap.Int("shard", s.Shard), zap.Stringer("series", s.Series))
	}
}

// count adds a stall to the sums, and keeps it if it reaches the threshold.
func (r *Recorder) count(s *Stall, threshold time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	sum := &r.sums[s.Shard]
	sum.stalls++
	sum.causes.add(&s.Causes)
	if s.Total < Notable {
		r.short.add(s)
	}
	if s.Total >= threshold {
		r.keep(s)
	}
}

// keep adds a stall to the slow log and to its event. The caller holds mu.
func (r *Recorder) keep(s *Stall) {
	if len(r.recent) == Kept {
		r.recent = slices.Delete(r.recent, 0, 1)
	}
	s.Seq = r.total
	r.recent, r.total = append(r.recent, *s), r.total+1
	r.events[s.Causes.Main()].Add(Spike{At: s.At.Unix(), Millis: s.Total.Milliseconds()})
}

// Newest returns up to n stalls, the newest first, and how many have been kept since the start.
func (r *Recorder) Newest(n int) ([]Stall, uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := slices.Clone(r.recent[max(len(r.recent)-n, 0):])
	slices.Reverse(list)
	return list, r.total
}

// Problems is a source for a problem.Registry.
func (r *Recorder) Problems() []proto.Problem { return r.problemsAt(time.Now()) }

func (r *Recorder) problemsAt(now time.Time) []proto.Problem {
	r.mu.Lock()
	defer r.mu.Unlock()
	var worst *Stall
	var sum time.Duration
	count := 0
	// The stall of a series is kept later than it ended, so recent is not sorted by time.
	for i := len(r.recent) - 1; i >= 0; i-- {
		if s := &r.recent[i]; s.Total >= Notable && now.Sub(s.ended) < problemWindow {
			sum, count = sum+s.Total, count+1
			if worst == nil || s.Total > worst.Total {
				worst = s
			}
		}
	}
	var details []string
	if s := r.series; s != nil && now.Sub(s.ended) < problemWindow {
		details = append(details, fmt.Sprintf("event loop %d had %v", s.Shard, s.Series))
	}
	if sum >= problemSum {
		details = append(details, worst.String())
		if count > 1 {
			details = append(details, fmt.Sprintf("%d stalls of %v together in the last minute", count, sum.Round(time.Millisecond)))
		}
	}
	if details == nil {
		return nil
	}
	return []proto.Problem{problem.LoopStalled.New("", strings.Join(details, "; "))}
}

// Families adds the metrics of the stalls.
func (r *Recorder) Families(f *export.Families) {
	r.mu.Lock()
	sums := slices.Clone(r.sums)
	r.mu.Unlock()
	for i, sum := range sums {
		shard := strconv.Itoa(i)
		f.Counter("pegasus_loop_stalls_total", "Times that the event loop left its sockets unread for 10 ms or more.", float64(sum.stalls), "shard", shard)
		for c, d := range sum.causes {
			f.Counter("pegasus_loop_stall_seconds_total", "Length of the event loop's stalls by cause: cpu, run_queue, throttled, gc, disk, lock, paused or unknown.",
				d.Seconds(), "shard", shard, "cause", Cause(c).String())
		}
	}
}
