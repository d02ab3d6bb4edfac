package scenario

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"pegasus/perf"
)

// minProfile is the shortest measurement that has room for profiles.
const minProfile = 2 * time.Second

// singleLoad runs the load of the command line and prints its whole report.
func singleLoad(s *session, t *target) {
	c := t.config
	if s.profile != "" {
		planned := c.Duration
		if c.Ops > 0 && c.Rate > 0 {
			planned = time.Duration(float64(c.Ops) / c.Rate * float64(time.Second))
		}
		if planned < minProfile {
			s.check(fmt.Errorf("--profile needs a --duration, or --ops at a --rate, of at least %v", minProfile))
		}
		if !slices.ContainsFunc(c.Processes, func(p perf.Process) bool { return p.Debug != "" }) {
			s.check(errors.New("--profile needs daemons with debug ports: the --onebox-dir of a cluster that was started by pegasus-onebox --debug"))
		}
		// Not the context of the measured phase: on a busy machine profiles arrive after its end.
		c.During = func(context.Context) error { return perf.Profile(s.ctx, c.Processes, planned-time.Second, s.profile) }
	}
	var reports []*perf.Report
	for i := 0; i < s.repeat && s.ok(); i++ {
		r, err := perf.Run(s.ctx, c)
		if s.check(err) && s.repeat > 1 {
			_, _ = fmt.Fprintf(s.stderr, "run %d: %.0f ops/s, servers %.2f us/op\n", i+1, r.PerSec, r.ServerUSPerOp)
		}
		c.Preload, reports = false, append(reports, r)
	}
	if !s.ok() || s.profile != "" && !s.check(perf.ProfileTexts(s.ctx, s.profile)) {
		return
	}
	r := perf.Median(reports)
	write := r.WriteText
	if s.json {
		write = r.WriteJSON
	}
	if s.check(write(s.stdout)) && r.Ops == 0 {
		s.check(errNothing)
	}
}
