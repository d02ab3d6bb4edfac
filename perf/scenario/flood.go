package scenario

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"pegasus/perf"
)

// floodFlag, followed by a floodJob as JSON, is the command line of a child process that generates
// the load of a situation. In a process of its own it cannot delay the measuring clients.
const floodFlag = "--flood"

// interval is the resolution of the overload scenario.
const interval = 500 * time.Millisecond

// intervalsIn rounds a duration up to intervals.
func intervalsIn(d time.Duration) int { return int((d + interval - 1) / interval) }

type floodJob struct {
	Situation string
	Endpoint  endpoint
	Rate      float64 // 0 means a closed load
	Intervals int
	Nice      int // is added to the nice value of the process
}

// tally counts the operations that ended within some time. Unsent is a part of Failed.
type tally struct {
	Elapsed                   time.Duration
	Succeeded, Failed, Unsent int64
	Errors                    map[string]int64
}

func (t tally) perSecond(n int64) float64 { return float64(n) / t.Elapsed.Seconds() }

// runFlood is the child process. It prints a tally for each interval.
func runFlood(ctx context.Context, text string, stdout io.Writer) error {
	var j floodJob
	if err := json.Unmarshal([]byte(text), &j); err != nil {
		return err
	}
	i := slices.IndexFunc(situations, func(s situation) bool { return s.name == j.Situation })
	if i < 0 {
		return fmt.Errorf("unknown situation %q", j.Situation)
	}
	c := situations[i].config(j.Endpoint, j.Rate)
	c.Duration = time.Duration(j.Intervals) * interval
	ended := make(chan error, 1)
	go func() {
		ended <- perf.RunIntervals(context.WithoutCancel(ctx), c, j.Intervals, func(r *perf.Report) error {
			return json.NewEncoder(stdout).Encode(tally{r.Elapsed, r.Ops, r.Failed, r.Unsent(), r.Errors})
		})
	}()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done(): // without waiting for slow readers
		return nil
	}
}

// flood is a running child process.
type flood struct {
	s       *session
	tallies *json.Decoder
	stop    func()
}

func startFlood(s *session, j floodJob) *flood {
	text, err := json.Marshal(j)
	s.check(err)
	ctx, cancel := context.WithCancel(s.ctx)
	in, out := io.Pipe()
	tallies := json.NewDecoder(in)
	go func() {
		s.check(child(ctx, "nice", out, nil, "-n", strconv.Itoa(j.Nice), self(), floodFlag, string(text)))
		_ = out.Close()
	}()
	return &flood{s, tallies, func() {
		cancel()
		_, _ = io.Copy(io.Discard, in) // until the process has ended
	}}
}

// next waits for the intervals of a duration, and returns their sum.
func (f *flood) next(d time.Duration) tally {
	sum := tally{Errors: map[string]int64{}}
	for range intervalsIn(d) {
		var t tally
		if !f.s.check(f.tallies.Decode(&t)) {
			break
		}
		sum.Elapsed += t.Elapsed
		sum.Succeeded, sum.Failed, sum.Unsent = sum.Succeeded+t.Succeeded, sum.Failed+t.Failed, sum.Unsent+t.Unsent
		for text, n := range t.Errors {
			sum.Errors[text] += n
		}
	}
	return sum
}
