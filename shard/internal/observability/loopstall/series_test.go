package loopstall

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"pegasus/netcore/loop/lag"
	"pegasus/netcore/proto"
)

// timeline is a recorder of two loops on a clock that the test advances.
type timeline struct {
	*Recorder
	now time.Time
	log *observer.ObservedLogs
}

func newTimeline(slowAfter time.Duration) *timeline {
	core, log := observer.New(zap.WarnLevel)
	l := &timeline{New(Config{SlowAfter: new(atomic.Int64), Logger: zap.New(core)}, 2), time.Unix(1000, 0), log}
	l.SlowAfter.Store(int64(slowAfter))
	l.advance(l.now)
	return l
}

func (l *timeline) stall(shard int, causes Breakdown) {
	var total time.Duration
	for _, d := range causes {
		total += d
	}
	l.Add(Stall{At: l.now, ended: l.now, Shard: shard, Total: total, Causes: causes})
}

// run advances the clock, and stalls loop i for causes[i] in every 100 ms.
func (l *timeline) run(d time.Duration, causes ...Breakdown) {
	for range d / (100 * ms) {
		l.now = l.now.Add(100 * ms)
		for shard, b := range causes {
			l.stall(shard, b)
		}
		l.advance(l.now)
	}
}

func (l *timeline) detail() (text string) {
	for _, p := range l.problemsAt(l.now) {
		text += p.Detail
	}
	return text
}

func TestShortStallsAreReportedByTheirShare(t *testing.T) {
	for _, c := range []struct {
		each Breakdown
		want string
	}{
		{Breakdown{Throttled: 70 * ms, CPU: 5 * ms}, "75% of 10s: throttled=7s cpu=500ms"},
		{Breakdown{Throttled: 10 * ms}, "10% of 10s: throttled=1s"},
		{Breakdown{GC: 6 * ms, Disk: 5 * ms}, "11% of 10s: gc=600ms disk=500ms"},
		{Breakdown{Paused: 12 * ms, Unknown: 8 * ms}, "20% of 10s: paused=1.2s unknown=800ms"},
		{Breakdown{RunQueue: 50 * ms}, "50% of 10s: run_queue=5s"},
		{Breakdown{CPU: 80 * ms}, "80% of 10s: cpu=8s"},
		{each: Breakdown{CPU: 49 * ms}},
		{each: Breakdown{RunQueue: 49 * ms}},
		{each: Breakdown{CPU: 10 * ms, RunQueue: 15 * ms, Lock: 15 * ms, GC: 9 * ms}},
	} {
		l := newTimeline(Notable)
		l.run(seriesWindow, c.each)
		if c.want != "" {
			c.want = "event loop 0 had 100 short stalls that took " + c.want
		}
		if got := l.detail(); got != c.want {
			t.Errorf("%v: got %q, want %q", &c.each, got, c.want)
		}
	}
}

func TestSeriesIsReportedOnceForTheWorstLoop(t *testing.T) {
	l := newTimeline(Notable)
	l.stall(1, Breakdown{Throttled: 90 * ms})
	l.run(seriesWindow, Breakdown{Throttled: 20 * ms}, Breakdown{Throttled: 60 * ms})

	want := "event loop 1 stalled for 90ms in stage wake-up: throttled=90ms; the longest of 101 short stalls that took 60% of 10s: throttled=6.09s"
	if list, _ := l.Newest(Kept); len(list) != 1 || list[0].String() != want {
		t.Errorf("slow log: %v, want %q", list, want)
	}
	if got := fmt.Sprint(l.Events()); got != "[{loop-throttled [{1000 90}] 90}]" {
		t.Errorf("events: %s", got)
	}
	if lines := l.log.All(); len(lines) != 1 || !strings.HasSuffix(want, "; the longest of "+fmt.Sprint(lines[0].ContextMap()["series"])) {
		t.Errorf("log: %v", lines)
	}
	if list := l.problemsAt(l.now); len(list) != 1 || list[0].Severity != proto.SeverityInfo || !strings.Contains(list[0].Remedy, "CPU limit") {
		t.Errorf("problems: %v", list)
	}
	if sum := l.sums[1]; sum.stalls != 101 || sum.causes[Throttled] != 6090*ms {
		t.Errorf("the metrics count %d stalls: %v", sum.stalls, &sum.causes)
	}
}

func TestSeriesClearsAfterItsCauseEnds(t *testing.T) {
	l := newTimeline(0) // without a slow log
	l.run(seriesWindow, Breakdown{Throttled: 70 * ms})
	for range 100 {
		if l.detail() == "" {
			t.Fatalf("no problem at %v", l.now)
		}
		l.run(time.Second, Breakdown{Throttled: 70 * ms})
	}
	l.run(problemWindow)
	if _, total := l.Newest(0); l.detail() != "" || total != 11 || l.log.Len() != 0 {
		t.Errorf("a minute later: problem %q, %d entries, %d log lines", l.detail(), total, l.log.Len())
	}
}

func TestSeriesAndLongStallsShareOneProblem(t *testing.T) {
	const long = "event loop 1 stalled for 5s in stage wake-up: disk=5s"
	l := newTimeline(Notable)
	l.run(seriesWindow-time.Second, Breakdown{Throttled: 20 * ms})
	l.stall(1, Breakdown{Disk: 5 * time.Second})
	l.run(time.Second)
	if got, want := l.detail(), "event loop 0 had 90 short stalls that took 18% of 10s: throttled=1.8s; "+long; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	// The series follows the long stall in the slow log, but expires before it.
	l.run(problemWindow - 2*time.Second)
	if got := l.detail(); got != long {
		t.Errorf("got %q, want %q", got, long)
	}
}

func TestSeriesOutlastsItsEntryInTheSlowLog(t *testing.T) {
	l := newTimeline(10 * ms)
	l.run(seriesWindow, Breakdown{Throttled: 70 * ms})
	for range Kept {
		l.stall(1, Breakdown{CPU: 10 * ms})
	}
	if got := l.detail(); !strings.HasSuffix(got, "throttled=7s") {
		t.Errorf("got %q", got)
	}
}

// scriptedLoop reports the stalls that a test sends to it.
type scriptedLoop chan lag.Stall

func (l scriptedLoop) Stalls() <-chan lag.Stall     { return l }
func (scriptedLoop) Overdue() (time.Duration, bool) { return 0, false }
func (scriptedLoop) ThreadID() int                  { return 0 }

func TestRunAnnouncesACPULimitAndItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var throttled, changes atomic.Int64
		r := New(Config{SlowAfter: new(atomic.Int64), Throttled: func() time.Duration { return time.Duration(throttled.Load()) }}, 1)
		loop := make(scriptedLoop, 1)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go r.Run(ctx, []Loop{loop}, func() { changes.Add(1) })

		time.Sleep(ms) // the stalls lie between the times of the samples
		for range seriesWindow / (100 * ms) {
			began := time.Now()
			time.Sleep(75 * ms)
			throttled.Add(int64(75 * ms))
			loop <- lag.Stall{Began: began, Ended: time.Now(), RunQueue: 75 * ms}
			time.Sleep(25 * ms)
		}
		want := "event loop 0 had 100 short stalls that took 75% of 10s: throttled=7.5s"
		if list := r.Problems(); len(list) != 1 || list[0].Detail != want || changes.Load() != 1 {
			t.Errorf("%d changes, problems %v, want %q", changes.Load(), list, want)
		}
		time.Sleep(problemWindow)
		if list := r.Problems(); list != nil || changes.Load() != 2 {
			t.Errorf("a minute later: %d changes, problems %v", changes.Load(), list)
		}
	})
}

func TestAddingUpAllocatesNothing(t *testing.T) {
	l := newTimeline(Notable)
	s := Stall{Total: 20 * ms, Causes: Breakdown{CPU: 20 * ms}}
	allocs := testing.AllocsPerRun(10, func() {
		l.count(&s, Notable)
		l.run(seriesWindow)
	})
	if allocs != 0 {
		t.Errorf("%v allocations in a window", allocs)
	}
}
