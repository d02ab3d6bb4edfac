// Package loopstall records the stalls of a server's event loops with their causes, for the slow
// log, the metrics, `health` and LATENCY.
//
// A loop reports a stall with its own CPU and run queue time (package lag). The rest is known only
// off the loops: the Recorder samples the process's throttling and garbage collection, and the
// system call in which an overdue loop is blocked. The rules that divide a stall are in causes.go.
package loopstall

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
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

	// A problem is listed while the notable stalls of the last problemWindow add up to problemSum.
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

	ended time.Time // monotonic
}

// String describes the stall in one line.
func (s *Stall) String() string {
	text := fmt.Sprintf("event loop %d stalled for %v in stage %v", s.Shard, s.Total.Round(time.Millisecond), s.Stage)
	if s.Table != "" {
		text += " of table " + s.Table
	}
	return text + ": " + s.Causes.String()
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
}

// loopSum counts all stalls of a loop, also the short ones.
type loopSum struct {
	stalls uint64
	causes Breakdown
}

// New returns the recorder of a server with so many loops.
func New(c Config, loops int) *Recorder { return &Recorder{Config: c, sums: make([]loopSum, loops)} }

// Run samples the loops until the context ends. changed is called when the problem begins or ends.
func (r *Recorder) Run(ctx context.Context, loops []Loop, changed func()) {
	s := sampler{loops: loops, process: newProcess(r.Throttled)}
	timer := time.NewTimer(period)
	defer timer.Stop()
	listed := false
	for due := time.Now(); ; {
		s.look(due, r.explained)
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
	r.keep(&s, min(cmp.Or(slow, Notable), Notable))
	if slow > 0 && s.Total >= max(slow, Notable) {
		r.Logger.Warn("event loop stalled", zap.Int("shard", s.Shard), zap.Duration("for", s.Total), zap.Stringer("stage", s.Stage),
			zap.String("table", s.Table), zap.Stringer("causes", &s.Causes))
	}
}

func (r *Recorder) keep(s *Stall, threshold time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	sum := &r.sums[s.Shard]
	sum.stalls++
	for c, d := range s.Causes {
		sum.causes[c] += d
	}
	if s.Total < threshold {
		return
	}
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
	for i := len(r.recent) - 1; i >= 0 && now.Sub(r.recent[i].ended) < problemWindow; i-- {
		if s := &r.recent[i]; s.Total >= Notable {
			sum, count = sum+s.Total, count+1
			if worst == nil || s.Total > worst.Total {
				worst = s
			}
		}
	}
	if sum < problemSum {
		return nil
	}
	detail := worst.String()
	if count > 1 {
		detail += fmt.Sprintf("; %d stalls of %v together in the last minute", count, sum.Round(time.Millisecond))
	}
	return []proto.Problem{problem.LoopStalled.New("", detail)}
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
