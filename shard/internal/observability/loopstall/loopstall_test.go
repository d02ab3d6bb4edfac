package loopstall

import (
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"pegasus/netcore/loop/lag"
	"pegasus/netcore/testenv"
)

const ms = time.Millisecond

func TestStallIsDividedByCause(t *testing.T) {
	began := time.Now()
	at := func(after, late time.Duration, state Cause, c counters) sample {
		return sample{at: began.Add(after), late: late, counters: c, states: []Cause{Unknown, state}}
	}
	for _, c := range []struct {
		want          string
		cpu, runQueue time.Duration
		during        []Cause
		late          time.Duration
		grown         counters
	}{
		{want: "cpu=150ms run_queue=50ms", cpu: 150 * ms, runQueue: 50 * ms, during: []Cause{Paused, Paused}},
		{want: "disk=190ms cpu=10ms", cpu: 10 * ms, during: []Cause{Disk, Disk, Disk}, late: 30 * ms},
		{want: "disk=150ms lock=50ms", during: []Cause{Disk, Disk, Disk, Lock}},
		{want: "throttled=160ms run_queue=40ms", runQueue: 200 * ms, grown: counters{throttled: 160 * ms}},
		{want: "throttled=200ms", late: 180 * ms, grown: counters{throttled: 400 * ms}},
		{want: "disk=200ms", during: []Cause{Disk}, grown: counters{throttled: 400 * ms}},
		{want: "gc=170ms cpu=30ms", cpu: 80 * ms, late: 100 * ms, grown: counters{gcPauses: 120 * ms, gcAssists: 50 * ms}},
		{want: "paused=200ms", late: 180 * ms},
		{want: "unknown=200ms", late: ms},
	} {
		// Counts from before the last sample ahead of the stall do not belong to it.
		old := counters{time.Second, time.Second, time.Second}
		samples := []sample{at(-60*ms, 0, Lock, counters{}), at(-10*ms, 0, Lock, old)}
		for i, state := range c.during {
			samples = append(samples, at(time.Duration(i+1)*40*ms, 0, state, old))
		}
		samples = append(samples, at(201*ms, c.late, Lock,
			counters{old.throttled + c.grown.throttled, old.gcPauses + c.grown.gcPauses, old.gcAssists + c.grown.gcAssists}))
		b := divide(&lag.Stall{Began: began, Ended: began.Add(200 * ms), CPU: c.cpu, RunQueue: c.runQueue}, 1, samples)
		if b.String() != c.want || !strings.HasPrefix(c.want, b.Main().String()) {
			t.Errorf("%v, mainly %v; want %s", &b, b.Main(), c.want)
		}
	}
}

func TestBlockedThreadIsClassified(t *testing.T) {
	var pipe [2]int
	if err := unix.Pipe(pipe[:]); err != nil {
		t.Fatal(err)
	}
	defer unix.Close(pipe[0])
	tid, release := make(chan int), make(chan struct{})
	defer close(release)
	go func() {
		runtime.LockOSThread()
		tid <- unix.Gettid()
		_, _ = unix.Read(pipe[0], make([]byte, 1))
		<-release
	}()
	id := <-tid
	testenv.Eventually(t, "a read that blocks", func() bool { return threadState(id, true) == Disk })
	unix.Close(pipe[1])
	testenv.Eventually(t, "a parked goroutine", func() bool { return threadState(id, true) == Lock })
	if running, fault := classify("running\n", true), classify("-1 0x7ffd 0x4010\n", false); running != Paused || fault != Disk {
		t.Errorf("running: %v; in a page fault: %v", running, fault)
	}
}

func TestRecorderKeepsNotableStalls(t *testing.T) {
	r := New(Config{SlowAfter: new(atomic.Int64), Logger: zap.NewNop()}, 2)
	now := time.Now()
	add := func(d time.Duration, cause Cause) {
		var b Breakdown
		b[cause] = d
		r.explained(1, &lag.Stall{Began: now.Add(-d), Ended: now, Stage: lag.Apply, Table: "docs"}, b)
	}
	add(Notable-1, CPU)
	add(400*ms, Disk)
	if _, total := r.Newest(Kept); total != 1 || r.sums[1].stalls != 2 || r.problemsAt(now) != nil {
		t.Errorf("%d kept, %d counted, problems %v", total, r.sums[1].stalls, r.problemsAt(now))
	}
	add(150*ms, GC)
	want := "event loop 1 stalled for 400ms in stage apply of table docs: disk=400ms; 2 stalls of 550ms together in the last minute"
	if list := r.problemsAt(now); len(list) != 1 || list[0].Detail != want {
		t.Errorf("problems %v, want %q", list, want)
	}
	if list := r.problemsAt(now.Add(problemWindow)); list != nil {
		t.Errorf("a minute later: %v", list)
	}

	r.SlowAfter.Store(int64(20 * ms))
	for range Kept {
		add(20*ms, CPU)
	}
	if list, total := r.Newest(2 * Kept); len(list) != Kept || total != Kept+2 || list[0].Seq != Kept+1 {
		t.Errorf("%d of %d stalls with a low threshold", len(list), total)
	}
	r.ResetEvents([]string{"loop-gc"})
	if events := r.Events(); len(events) != 2 || events[0].Name != "loop-cpu" || events[1].Longest != 400 {
		t.Errorf("events %v", events)
	}
}

func TestEventsAreMergedBySecondAndBounded(t *testing.T) {
	merged := Merge([]Event{
		{Name: "b", Spikes: []Spike{{1, 10}, {3, 30}}, Longest: 99}, {Name: "a", Spikes: []Spike{{1, 5}}},
		{Name: "b", Spikes: []Spike{{2, 20}, {3, 25}}},
	})
	if got := fmt.Sprint(merged); got != "[{a [{1 5}] 5} {b [{1 10} {2 20} {3 30}] 99}]" {
		t.Errorf("merged: %s", got)
	}
	var e Event
	for i := range int64(keptSpikes + 1) {
		e.Add(Spike{i, 1000 - i})
	}
	if len(e.Spikes) != keptSpikes || e.Spikes[0].At != 1 || e.Longest != 1000 {
		t.Errorf("%d spikes from %d, the longest %d", len(e.Spikes), e.Spikes[0].At, e.Longest)
	}
}
