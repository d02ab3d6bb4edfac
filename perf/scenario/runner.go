package scenario

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"pegasus/conf/onebox"
	"pegasus/perf"
)

// stage is a set of contenders that run at the same time, and the loads that are measured on them.
// They take turns within each round, because a shared machine changes its speed by half within
// minutes: only ratios within a round are reliable.
type stage struct {
	contenders []contender
	before     func(*target) // prepares each target
	loads      []load
	// script runs after the loads, with the first target. It is for measurements that depend on
	// earlier results or on events, and calls session.measure for each.
	script func(*target)
}

// contender starts a system and returns its targets: usually one, and none if it is not installed.
type contender func() []*target

// target is a running system that loads are aimed at.
type target struct {
	name    string
	config  perf.Config      // the command line, with addresses, driver and watched processes
	cluster *onebox.Cluster  // if this process started one
	served  served           // if the gate started one
	redis   perf.RedisTarget // if it speaks the Redis protocol
	etcd    *perf.EtcdGroup  // if it is etcd
}

// load is a measurement that is repeated for each target and round.
type load struct {
	name    string
	set     func(*perf.Config) // changes the target's configuration; may be nil
	preload bool               // the first round writes all records first
	once    bool               // it has only one round
	// measure replaces perf.Run. It returns nil if the load does not apply to the target.
	measure func(*target, perf.Config) *sample
	columns []column // replace those of the scenario
}

// sample is one measurement.
type sample struct {
	perf.Report
	extra values // figures that a report lacks, by the head of their column
	note  string
}

type values map[string]float64

// result holds the rounds of one load on one target.
type result struct {
	load     *load
	target   *target
	rounds   []*sample
	baseline *result // the same load on the baseline contender, or nil
}

// session is a run of a scenario. Its first error cancels ctx and is the outcome of the run. After
// that, measurements return empty samples at once and print nothing, so that scripts need not check
// every step.
type session struct {
	*options
	ctx            context.Context
	fail           context.CancelCauseFunc
	stdout, stderr io.Writer

	cleanups  []func() error
	round     int
	results   []*result
	findings  []finding // of the scenarios that have aims
	footnotes []string
	live      bool     // measurements are printed when they end
	printed   []column // of the last live row
}

// errNothing fails a measurement in which every operation failed.
var errNothing = errors.New("no operation succeeded")

// run runs the selected scenario.
func (o *options) run(ctx context.Context, stdout, stderr io.Writer) error {
	s := &session{options: o, stdout: stdout, stderr: stderr, live: o.row.live}
	s.ctx, s.fail = context.WithCancelCause(ctx)
	defer s.fail(nil)
	if !o.row.endless && o.deadline > 0 {
		// Each measurement has its own deadlines; this one also ends external programs that hang.
		defer s.limit(o.deadline, " (--deadline changes it)")()
	}
	stages := slices.DeleteFunc(o.row.stages(s), func(st stage) bool {
		return o.only != "" && !slices.ContainsFunc(st.loads, o.selects)
	})
	if len(stages) == 0 {
		s.check(fmt.Errorf("no load has %q in its name", o.only))
	}
	for _, st := range stages {
		s.runConfirmed(st)
	}
	s.cleanUp(0)
	if o.row.print != nil {
		o.row.print(s)
	} else {
		s.printResults()
	}
	for _, line := range s.footnotes {
		s.printf("%s", line)
	}
	if s.ok() && o.row.conclude != nil {
		o.row.conclude(s)
	}
	if o.row.child && ctx.Err() != nil {
		return nil
	}
	return context.Cause(s.ctx)
}

func (o *options) selects(l load) bool { return strings.Contains(l.name, o.only) }

// confirmations is how often a stage with a suspect result is repeated.
const confirmations = 2

// runConfirmed runs a stage, and adds the rounds of its repetitions if a result is suspect. Each
// repetition starts new contenders, because more rounds on the same stores would measure warmer keys.
func (s *session) runConfirmed(st stage) {
	first := len(s.results)
	s.runStage(st)
	end := len(s.results)
	if s.row.suspect == nil || !slices.ContainsFunc(s.results[first:], s.row.suspect) {
		return
	}
	for range confirmations {
		s.runStage(st)
		for i, again := range s.results[end:] {
			r := s.results[first+i]
			r.rounds = append(r.rounds, again.rounds...)
		}
		s.results = s.results[:end]
	}
}

func (s *session) runStage(st stage) {
	defer s.cleanUp(len(s.cleanups))
	var targets []*target
	for _, start := range st.contenders {
		if s.ok() {
			targets = append(targets, start()...)
		}
	}
	for _, t := range targets {
		if s.ok() && st.before != nil {
			st.before(t)
		}
	}
	loads := slices.DeleteFunc(slices.Clone(st.loads), func(l load) bool { return !s.selects(l) })
	if s.row.interleave {
		s.results = append(s.results, s.compare(targets, loads, s.rounds)...)
	} else {
		for i := range loads {
			s.results = append(s.results, s.compare(targets, loads[i:i+1], s.rounds)...)
		}
	}
	if s.ok() && st.script != nil {
		st.script(append(targets, nil)[0])
	}
}

// compare measures the loads on all targets, round by round. It returns nothing after an error.
func (s *session) compare(targets []*target, loads []load, rounds int) []*result {
	var results []*result
	base := max(0, slices.IndexFunc(targets, func(t *target) bool { return t.name == s.row.baseline }))
	for i := range loads {
		for _, t := range targets {
			results = append(results, &result{load: &loads[i], target: t})
		}
		if same := results[i*len(targets):]; len(same) > 1 {
			for _, r := range same {
				r.baseline = same[base]
			}
		}
	}
	for s.round = 0; s.round < rounds; s.round++ {
		for _, r := range results {
			if s.round > 0 && r.load.once {
				continue
			}
			if m := s.measure(r.target, *r.load); m != nil {
				r.rounds = append(r.rounds, m)
			}
		}
	}
	s.round = 0
	if !s.ok() {
		return nil
	}
	return slices.DeleteFunc(results, func(r *result) bool { return len(r.rounds) == 0 })
}

// measure runs a load once, checks its outcome, and prints its row if the scenario is live.
func (s *session) measure(t *target, l load) *sample {
	if !s.ok() {
		return &sample{extra: values{}}
	}
	c := t.config
	c.Preload = l.preload && s.round == 0
	if l.set != nil {
		l.set(&c)
	}
	var m *sample
	if l.measure == nil {
		m = s.perform(c)
	} else if m = l.measure(t, c); m == nil {
		return nil
	}
	where := strings.Trim(l.name+", "+t.name, ", ")
	if s.row.strict && m.Failed+m.Misses > 0 {
		s.check(fmt.Errorf("%s: %d operations found nothing, %d failed: %v", where, m.Misses, m.Failed, m.Errors))
	}
	for text, n := range m.Errors {
		_, _ = fmt.Fprintf(s.stderr, "%s, %d times: %s\n", where, n, text)
	}
	if s.ok() && s.live {
		s.printLive(&result{load: &l, target: t, rounds: []*sample{m}})
	}
	return m
}

// bind turns a function of the session into a load.measure.
func (s *session) bind(measure func(*session, *target, perf.Config) *sample) func(*target, perf.Config) *sample {
	return func(t *target, c perf.Config) *sample { return measure(s, t, c) }
}

// record prints the row of a sample that a script has measured itself.
func (s *session) record(t *target, name string, m *sample) *sample {
	return s.measure(t, load{name: name, measure: func(*target, perf.Config) *sample { return m }})
}

// perform runs one configuration without printing a row. It fails if no operation succeeds, except
// in a phase that an event ends.
func (s *session) perform(c perf.Config) *sample {
	m := &sample{extra: values{}}
	if !s.ok() {
		return m
	}
	if r, err := perf.Run(s.ctx, c); s.check(err) {
		m.Report = *r
		if r.Ops == 0 && c.Until == nil {
			s.check(fmt.Errorf("%v: %w: %v", &c.Work, errNothing, r.Errors))
		}
	}
	return m
}

// preload writes all records of a configuration.
func (s *session) preload(c perf.Config) {
	c.Preload, c.Warmup, c.Duration, c.Ops = true, 0, 0, 1
	s.perform(c)
}

// background returns a Config.During that runs c as an open load of the given rate.
func (s *session) background(c perf.Config, rate float64) func(context.Context) error {
	return func(during context.Context) error {
		c.Preload, c.Warmup, c.Duration, c.Ops, c.Until, c.Rate, c.Processes = false, 0, 0, 0, during.Done(), rate, nil
		_, err := perf.Run(s.ctx, c)
		return err
	}
}

// find returns the result of a load on a target.
func (s *session) find(load, target string) *result {
	return s.results[slices.IndexFunc(s.results, func(r *result) bool { return r.load.name == load && r.target.name == target })]
}

// check fails the session if err is not nil, and reports whether the session goes on.
func (s *session) check(err error) bool {
	if err != nil {
		s.fail(err)
	}
	return s.ok()
}

func (s *session) ok() bool { return s.ctx.Err() == nil }

// limit fails the session unless stop is called within d.
func (s *session) limit(d time.Duration, hint string) (stop func() bool) {
	return time.AfterFunc(d, func() { s.fail(fmt.Errorf("%w after %v%s", perf.ErrDeadline, d, hint)) }).Stop
}

// sleep waits for d, and reports whether the session goes on.
func (s *session) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-s.ctx.Done():
	}
	return s.ok()
}

// onStop registers a function for the end of the current stage, or else of the scenario.
func (s *session) onStop(f func() error) { s.cleanups = append(s.cleanups, f) }

// cleanUp calls all registered functions but the first keep, in reverse order.
func (s *session) cleanUp(keep int) {
	var err error
	for _, f := range slices.Backward(s.cleanups[keep:]) {
		err = cmp.Or(err, f())
	}
	s.cleanups = s.cleanups[:keep]
	s.check(err)
}

// tempDir returns a folder that is removed as onStop describes.
func (s *session) tempDir() string {
	dir, err := os.MkdirTemp("", "pegasus-bench-")
	if err != nil {
		s.fail(err)
		return os.DevNull // no file can be made in it, whereas "" is the working directory
	}
	s.onStop(func() error { return os.RemoveAll(dir) })
	return dir
}

// writeFile creates a file, also after an error, so that a partial run leaves its report.
func (s *session) writeFile(name string, write func(io.Writer) error) {
	f, err := os.Create(name)
	if err == nil {
		err = errors.Join(write(f), f.Close())
	}
	s.check(err)
}
