package overload

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

const (
	// A table with a congested queue is named if it has at least minShare of the time. Otherwise it
	// is the victim of the table that uses the most.
	minShare = 0.1
	// takeOver is how much more time a table must use to replace the named one.
	takeOver = 1.5
	// othersNamed bounds the other affected tables in a problem.
	othersNamed = 3
)

// Table is a table's part of a Sample.
type Table struct {
	ID   int32
	Name string
	Counters
}

// Sample holds the counters of one event loop. A sample whose time has not advanced is no news.
type Sample struct {
	At     time.Duration // on a monotonic clock
	Tables []Table
}

// Load summarizes the recent requests of a table on the server.
type Load struct {
	ID     int32
	Name   string
	Busy   float64 // seconds used per second
	Queued int
	// Delay is the mean delay on the table's worst loop, or the age of requests that still wait
	// there if that is more.
	Delay      time.Duration
	ShedPerSec float64

	congested bool
	contended float64 // the part of Busy on loops with a congested queue
}

// Queues watches the queues of a server. The zero value is ready for use.
type Queues struct {
	loops   []loop
	round   int // index in queue.rounds
	alarm   alarm
	culprit int32
}

type loop struct {
	at     time.Duration
	queues map[int32]*queue
}

// Observe ends a round, with a sample of each loop. It returns the loads in the order of the table
// IDs, and the problem if the server is overloaded.
func (w *Queues) Observe(samples []Sample) ([]Load, []proto.Problem) {
	if w.loops == nil {
		w.loops = make([]loop, len(samples))
	}
	w.round = (w.round + 1) % window
	congested := false
	byTable := map[int32]*Load{}
	for i := range w.loops {
		congested = w.loops[i].advance(&samples[i], w.round) || congested
		w.loops[i].addTo(byTable, w.round)
	}
	loads := make([]Load, 0, len(byTable))
	for _, l := range byTable {
		loads = append(loads, *l)
	}
	slices.SortFunc(loads, func(a, b Load) int { return cmp.Compare(a.ID, b.ID) })
	if !w.alarm.note(congested) || !slices.ContainsFunc(loads, func(l Load) bool { return l.congested }) {
		w.culprit = 0
		return loads, nil
	}
	return loads, []proto.Problem{w.describe(slices.Clone(loads))}
}

// advance records a round and reports whether a queue was congested in it.
func (l *loop) advance(s *Sample, index int) (congested bool) {
	if s.At <= l.at {
		for _, q := range l.queues {
			q.rounds[index] = round{}
		}
		return false
	}
	queues := make(map[int32]*queue, len(s.Tables))
	for _, t := range s.Tables {
		q := l.queues[t.ID]
		if q == nil {
			q = &queue{last: t.Counters}
		}
		q.name, queues[t.ID] = t.Name, q
		q.rounds[index] = q.advance(t.Counters, s.At, s.At-cmp.Or(l.at, s.At))
		congested = congested || q.rounds[index].congested
	}
	l.at, l.queues = s.At, queues
	return congested
}

// addTo adds the window of each queue to the load of its table.
func (l *loop) addTo(loads map[int32]*Load, newest int) {
	contended := false
	for _, q := range l.queues {
		contended = contended || slices.ContainsFunc(q.rounds[:], func(r round) bool { return r.congested })
	}
	for id, q := range l.queues {
		t := loads[id]
		if t == nil {
			t = &Load{ID: id, Name: q.name}
			loads[id] = t
		}
		var sum round
		for _, r := range q.rounds {
			sum.Used, sum.Waits, sum.Waited, sum.Shed = sum.Used+r.Used, sum.Waits+r.Waits, sum.Waited+r.Waited, sum.Shed+r.Shed
			sum.length += r.length
			t.congested = t.congested || r.congested
		}
		if sum.length == 0 {
			continue
		}
		busy := sum.Used.Seconds() / sum.length.Seconds()
		t.Busy += busy
		if contended {
			t.contended += busy
		}
		t.Queued += q.last.Queued
		t.Delay = max(t.Delay, sum.Waited/time.Duration(max(sum.Waits, 1)), q.rounds[newest].standing)
		t.ShedPerSec += float64(sum.Shed) / sum.length.Seconds()
	}
}

// describe names the table that causes the congestion. It reorders the loads.
func (w *Queues) describe(loads []Load) proto.Problem {
	total := 0.0
	for _, l := range loads {
		total += l.contended
	}
	suspect := func(l Load) bool { return l.congested && l.contended >= minShare*total }
	anySuspect := slices.ContainsFunc(loads, suspect)
	blame := func(l Load) float64 {
		switch {
		case anySuspect && !suspect(l):
			return -1
		case l.ID == w.culprit:
			return l.contended * takeOver
		}
		return l.contended
	}
	culprit := slices.MaxFunc(loads, func(a, b Load) int {
		return cmp.Or(cmp.Compare(blame(a), blame(b)), cmp.Compare(a.Queued, b.Queued))
	})
	w.culprit = culprit.ID

	detail := fmt.Sprintf("table %s has the longest queue", culprit.Name)
	if total > 0 {
		detail = fmt.Sprintf("table %s uses %.0f %% of the request time", culprit.Name, 100*culprit.contended/total)
	}
	detail += " (" + culprit.figures() + ")"
	others := slices.DeleteFunc(loads, func(l Load) bool { return !l.congested && l.Delay < longWait || l.ID == culprit.ID })
	slices.SortStableFunc(others, func(a, b Load) int { return cmp.Compare(b.Delay, a.Delay) })
	var names []string
	for _, l := range others[:min(len(others), othersNamed)] {
		names = append(names, fmt.Sprintf("%s (%s)", l.Name, l.figures()))
	}
	if len(others) > othersNamed {
		names = append(names, fmt.Sprintf("%d more", len(others)-othersNamed))
	}
	if len(names) > 0 {
		detail += "; also affected: " + strings.Join(names, ", ")
	}
	p := problem.Overloaded.New("", detail)
	p.AppID = culprit.ID
	return p
}

func (l *Load) figures() string {
	return fmt.Sprintf("queue delay %v, %d queued, %.1f shed per second", l.Delay.Round(time.Millisecond), l.Queued, l.ShedPerSec)
}
