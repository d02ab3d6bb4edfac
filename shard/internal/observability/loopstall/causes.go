package loopstall

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"pegasus/netcore/loop/lag"
)

// Cause is a reason for which a loop did not read its sockets.
type Cause uint8

// The causes.
const (
	CPU       Cause = iota // the loop computed
	RunQueue               // other threads had the processors
	Throttled              // the control group had used up its CPU quota
	GC                     // the garbage collector stopped the loop, or made it assist
	Disk                   // the loop was in a file operation or a page fault
	Lock                   // the loop waited for a mutex or for the Go scheduler
	Paused                 // the process or the virtual machine did not run
	Unknown                // the loop was blocked between two samples
	Causes                 // the number of causes
)

func (c Cause) String() string {
	return [Causes]string{"cpu", "run_queue", "throttled", "gc", "disk", "lock", "paused", "unknown"}[c]
}

// Breakdown divides a time by cause.
type Breakdown [Causes]time.Duration

// Main returns the cause of the largest part.
func (b *Breakdown) Main() Cause { return Cause(slices.Index(b[:], slices.Max(b[:]))) }

func (b *Breakdown) add(other *Breakdown) {
	for c, d := range other {
		b[c] += d
	}
}

// move attributes at most d of one cause to another, and returns the rest of d.
func (b *Breakdown) move(from, to Cause, d time.Duration) time.Duration {
	moved := min(max(d, 0), b[from])
	b[from] -= moved
	b[to] += moved
	return d - moved
}

// String lists the parts of at least a millisecond, the largest first.
func (b *Breakdown) String() string {
	var causes []Cause
	for c, d := range b {
		if d >= time.Millisecond {
			causes = append(causes, Cause(c))
		}
	}
	slices.SortStableFunc(causes, func(x, y Cause) int { return cmp.Compare(b[y], b[x]) })
	parts := make([]string, len(causes))
	for i, c := range causes {
		parts[i] = fmt.Sprintf("%v=%v", c, b[c].Round(time.Millisecond))
	}
	return strings.Join(parts, " ")
}

// counters only grow, and cover the whole process.
type counters struct{ throttled, gcPauses, gcAssists time.Duration }

// sample is one look at the process.
type sample struct {
	at time.Time
	// late is how long before at the sample was due.
	late time.Duration
	counters
	// states has Disk, Lock or Paused for each loop that was overdue, and otherwise Unknown.
	states []Cause
}

// divide explains the stall of a loop with the samples around it, of which the last is the newest.
func divide(s *lag.Stall, loop int, samples []sample) (b Breakdown) {
	b[Unknown] = s.Duration()
	b.move(Unknown, CPU, s.CPU)
	b.move(Unknown, RunQueue, s.RunQueue)

	before, after := &samples[0], &samples[len(samples)-1]
	var seen Breakdown
	var late time.Duration
	for i := range samples {
		p := &samples[i]
		if !p.at.After(s.Began) {
			before = p
			continue
		}
		if state := p.states[loop]; state != Unknown && !p.at.After(s.Ended) {
			seen[state] += period
		}
		due := p.at.Add(-p.late)
		late += max(p.late-max(s.Began.Sub(due), 0)-max(p.at.Sub(s.Ended), 0), 0)
	}
	// Late samples show that other threads did not run either. On a busy machine all samples are a
	// little late, which says less than a sight of the blocked loop.
	if blocked := seen[Disk] + seen[Lock]; late > blocked {
		seen[Paused] += late
	}
	b.move(Unknown, GC, after.gcPauses-before.gcPauses)
	if blocked, total := b[Unknown], seen[Disk]+seen[Lock]+seen[Paused]; total >= minEvidence {
		for _, c := range []Cause{Disk, Lock, Paused} {
			b.move(Unknown, c, time.Duration(float64(blocked)*float64(seen[c])/float64(total)))
		}
	}

	// Depending on the kernel, a throttled thread counts as ready or as asleep. The time of assists
	// is that of all goroutines, and so an upper bound.
	throttled, assists := after.throttled-before.throttled, after.gcAssists-before.gcAssists
	for _, c := range []Cause{RunQueue, Paused, Unknown} {
		throttled = b.move(c, Throttled, throttled)
	}
	b.move(CPU, GC, b.move(Lock, GC, assists))
	return b
}

// minEvidence exceeds the usual lateness of a timer.
const minEvidence = 5 * time.Millisecond
