package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"pegasus/netcore/testenv"
)

// maxRepeats bounds the repeated tests of a run. More timeouts than that are no accident.
const maxRepeats = 5

// runner runs jobs, and collects their verdicts.
type runner struct {
	events         io.Writer
	repeatTimeouts bool

	mu       sync.Mutex
	failures []error
	timeouts []timeout
	times    []string
}

// timeout is a test that has timed out in a wait.
type timeout struct {
	*outcome
	job     job // runs only this test
	verdict string
}

func (r *runner) runPhases(phases []phase) {
	began := time.Now()
	for i, p := range phases {
		if i > 0 { // a run that is killed prints no summary
			fmt.Fprintf(os.Stderr, "== %s, after %v\n", p.name, time.Since(began).Round(time.Second))
		}
		start, slots := time.Now(), make(chan struct{}, p.width)
		var running sync.WaitGroup
		for _, j := range p.jobs {
			slots <- struct{}{}
			running.Go(func() {
				r.runJob(j, r.repeatTimeouts && !j.quick)
				<-slots
			})
		}
		running.Wait()
		r.times = append(r.times, fmt.Sprintf("%s: %v", p.name, time.Since(start).Round(time.Second)))
	}
	for i := range r.timeouts {
		t := &r.timeouts[i]
		switch {
		case !t.repeatable():
			t.verdict = "was not repeated, because it has another fault"
		case len(r.timeouts) > maxRepeats:
			t.verdict = fmt.Sprintf("was not repeated, because more than %d tests timed out", maxRepeats)
		case r.passesAlone(t):
			t.verdict = "passed when it was repeated alone"
			continue
		default:
			t.verdict = "did not pass when it was repeated alone"
		}
		r.failures = append(r.failures, fmt.Errorf("%s %s timed out, and %s", t.pkg, t.name, t.verdict))
	}
}

func (r *runner) passesAlone(t *timeout) bool {
	again := r.runJob(t.job, false)[[2]string{t.pkg, t.name}]
	return again != nil && again.action == "pass"
}

func (r *runner) runJob(j job, markTimeouts bool) outcomes {
	results, err := r.execute(j, markTimeouts)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		subject := j.tests[0].folder
		if n := len(j.tests.folders()); n > 1 {
			subject = fmt.Sprint(n, " packages")
		}
		r.failures = append(r.failures, fmt.Errorf("the tests of %s: %w", subject, err))
	}
	for _, o := range results {
		if markTimeouts && o.timedOut() {
			r.timeouts = append(r.timeouts, timeout{outcome: o, job: j.only(o)})
		}
	}
	return results
}

// only narrows a job to a test. The folder of a job with several packages is in the import path.
func (j job) only(o *outcome) job {
	t := j.tests[0]
	t.name = o.name
	if len(j.tests.folders()) > 1 {
		t.folder = strings.TrimPrefix(o.pkg, "pegasus/")
	}
	j.tests, j.names, j.parallel = tests{t}, "", 1
	return j
}

// execute runs a job and passes its events on, in whole lines.
func (r *runner) execute(j job, markTimeouts bool) (outcomes, error) {
	cmd, mark := j.command(), testenv.EnvMarkTimeouts+"="
	if markTimeouts {
		mark += "1"
	}
	cmd.Env = append(cmd.Env, mark)
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	results := outcomes{}
	for lines := bufio.NewReader(out); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return results, cmd.Wait()
		}
		var e event
		if json.Unmarshal(line, &e) == nil {
			results.add(e)
			r.mu.Lock()
			_, _ = r.events.Write(line) // the formatter's exit status reports its failure
			r.mu.Unlock()
		}
	}
}

// summarize names the tests that timed out, and returns the failures of the run.
func (r *runner) summarize(w io.Writer) error {
	for _, t := range r.timeouts {
		fmt.Fprintf(w, "\n=== TIMED OUT: %s %s %s. Its first output:\n%s", t.pkg, t.name, t.verdict, &t.output)
	}
	fmt.Fprintln(w, "Times:", strings.Join(r.times, "; "))
	return errors.Join(r.failures...)
}
