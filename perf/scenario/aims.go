package scenario

import (
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"pegasus/conf"
	"pegasus/perf"
)

// The aims of the overload scenario.
const (
	leastGoodput   = 0.8 // of the peak rate
	mostRecovery   = 5 * time.Second
	mostSlowdown   = 3.0 // times the latency without the overload
	serverMemory   = 1 * conf.GiB
	leastSentShare = 0.9 // of the offered rate; with less, the servers were not put to the test
)

type verdict string

const (
	met          verdict = "met"
	missed       verdict = "MISSED"
	inconclusive verdict = "inconclusive"
)

func metIf(condition bool) verdict {
	if condition {
		return met
	}
	return missed
}

// finding compares a measurement with an aim.
type finding struct {
	situation, aim, measured string
	verdict                  verdict
}

// judgeGoodput compares the rate of timely successes under an offered rate with the peak rate.
func judgeGoodput(peak, offered float64, load tally) finding {
	share, sent := load.perSecond(load.Succeeded)/peak, load.perSecond(load.Succeeded+load.Failed-load.Unsent)
	f := finding{
		aim:      fmt.Sprintf("%.0f %% of the peak succeeds", 100*leastGoodput),
		measured: fmt.Sprintf("%.0f %% of %.0f/s; sent %.0f/s of %.0f/s", 100*share, peak, sent, offered),
		verdict:  metIf(share >= leastGoodput),
	}
	// A collapse under less than the offered rate is still a miss, if that exceeded the peak.
	if sent < leastSentShare*offered && (f.verdict == met || sent < peak) {
		f.verdict = inconclusive
	}
	return f
}

func judgeBallots(changes int64) finding {
	return finding{aim: "no fail-over", measured: fmt.Sprintf("%d ballot changes", changes), verdict: metIf(changes == 0)}
}

// recovery finds the time after an overload from which latency is normal.
type recovery struct {
	usual  time.Duration // the p90 before the overload; intervals are too short for a p99
	since  time.Duration // the start of the current series of normal intervals
	normal int           // its length
}

// normalIntervals is how many intervals in a row must be normal.
const normalIntervals = 3

// add takes an interval that began so long after the overload.
func (r *recovery) add(began time.Duration, interval *perf.Report) {
	if interval.Ops == 0 || interval.Failed > 0 || float64(interval.All.P90) > mostSlowdown*float64(r.usual) {
		r.normal = 0
	} else if r.normal++; r.normal == 1 {
		r.since = began
	}
}

func (r *recovery) complete() bool { return r.normal >= normalIntervals }

func (r *recovery) judge(watched time.Duration) finding {
	f := finding{aim: fmt.Sprintf("normal latency within %v", mostRecovery), measured: fmt.Sprintf("not within %v", watched), verdict: missed}
	if r.complete() {
		f.measured, f.verdict = fmt.Sprintf("%.1fs", r.since.Seconds()), metIf(r.since <= mostRecovery)
	}
	return f
}

// judgeQuiet compares one kind of request to the quiet table, alone and beside a flood.
func judgeQuiet(kind string, alone, beside *perf.Report) finding {
	ratio := micros(beside.All.P99) / micros(alone.All.P99)
	f := finding{
		aim: fmt.Sprintf("%s: no errors, %.0f times the p99", kind, mostSlowdown),
		measured: fmt.Sprintf("%d of %d failed; %s times (%s ms, alone %s)", beside.Failed, beside.Ops+beside.Failed,
			number(1, ratio), number(1, micros(beside.All.P99)/1000), number(1, micros(alone.All.P99)/1000)),
		verdict: metIf(beside.Failed == 0 && ratio <= mostSlowdown),
	}
	if alone.Failed > 0 || alone.Ops == 0 {
		f.measured, f.verdict = fmt.Sprintf("%s; %d failed alone", f.measured, alone.Failed), inconclusive
	}
	return f
}

// judgeMemory takes the highest resident memory of the surviving servers, and the names of the
// others.
func judgeMemory(peak conf.Size, ended []string) finding {
	f := finding{
		aim: fmt.Sprintf("within %v", serverMemory), measured: fmt.Sprintf("%d MiB, no server killed", peak/conf.MiB),
		verdict: metIf(peak <= serverMemory && len(ended) == 0),
	}
	if len(ended) > 0 {
		f.measured = "killed or crashed: " + strings.Join(ended, ", ")
	}
	return f
}

// printFindings prints the table of aims, also after an error.
func printFindings(s *session) {
	if len(s.findings) == 0 {
		return
	}
	w, count := tabwriter.NewWriter(s.stdout, 0, 0, 2, ' ', 0), map[verdict]int{}
	_, _ = fmt.Fprintln(w, "situation\taim\tmeasured\tverdict") // Flush has the error
	for _, f := range s.findings {
		_, _ = fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", f.situation, f.aim, f.measured, f.verdict)
		count[f.verdict]++
	}
	s.check(w.Flush())
	s.printf("%d met, %d missed, %d inconclusive", count[met], count[missed], count[inconclusive])
}

func printResultsAndFindings(s *session) {
	s.printResults()
	s.printf("")
	printFindings(s)
}
