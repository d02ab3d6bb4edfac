package redis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"pegasus/conf/onebox"
	"pegasus/conf/testcluster"
	"pegasus/netcore/testenv"
)

// outageLength is far longer than the time for which the Redis port holds a command.
const outageLength = 30 * time.Second

// jobChains is the number of jobs that a jobSystem adds, half of them to each of its two queues.
const jobChains = 16

// jobSystem is a framework with a program that takes the arguments `work CONCURRENCY` and `add FILE
// RUNS PAUSE`. An added job appends a byte to the file, pauses for some milliseconds, and adds
// itself again until it has run that often.
type jobSystem struct {
	name, dir string
	command   []string

	marks  string        // the folder of those files
	rounds int           // calls of expectProgress
	exited chan struct{} // closed when the worker has ended
	log    []byte        // the worker's output, once it has ended
}

func installJobSystems(t testing.TB) []*jobSystem {
	python := installPythonFrom(t, "celery_worker.txt")
	return []*jobSystem{
		{name: "Celery", dir: python, command: []string{filepath.Join(python, "bin/python"), source(t, "celery_worker.py")}},
		{name: "Sidekiq", dir: installSidekiq(t), command: []string{"sh", source(t, "ruby.sh"), source(t, "sidekiq_worker.rb")}},
		{name: "BullMQ", dir: installBullMQ(t), command: []string{"node", source(t, "bullmq.js")}},
	}
}

func (s *jobSystem) run(ctx context.Context, at target, args ...string) ([]byte, error) {
	return programUntil(ctx, at, s.dir, slices.Concat(s.command, args)...)
}

// startWorker starts a worker that runs until the test ends.
func (s *jobSystem) startWorker(t testing.TB, at target, concurrency string) {
	s.marks, s.exited = t.TempDir(), make(chan struct{})
	go func() {
		defer close(s.exited)
		s.log, _ = s.run(t.Context(), at, "work", concurrency) // any exit before the end is a failure
	}()
	t.Cleanup(func() {
		<-s.exited
		if t.Failed() {
			t.Logf("the output of %s ends with:\n%s", s.name, s.log[max(0, len(s.log)-4000):])
		}
	})
}

// expectProgress checks that the worker is still running and processes new jobs.
func (s *jobSystem) expectProgress(t *testing.T, at target) {
	s.rounds++
	mark := filepath.Join(s.marks, fmt.Sprint(s.rounds))
	testenv.Succeeds(t, "adding jobs for "+s.name, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), testenv.Timeout)
		defer cancel()
		if out, err := s.run(ctx, at, "add", mark, "1000000", "20"); err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	})
	testenv.Eventually(t, s.name+" processes a new job", func() bool {
		select {
		case <-s.exited:
			t.Fatalf("the worker of %s has exited", s.name)
		default:
		}
		_, err := os.Stat(mark)
		return err == nil
	})
}

// TestWorkersOutliveOutages has busy workers with default connection settings go through one fault
// after another, while their table moves from the single layout to spread. They are connected to a
// server that is not the primary at first.
func TestWorkersOutliveOutages(t *testing.T) {
	testcluster.ShortLeases(t)
	if !allFrameworks() {
		t.Skip("runs with " + envFrameworks + "=all")
	}
	systems := installJobSystems(t)
	c := startCluster(t, single, 3)
	for _, s := range systems {
		concurrency := "2"
		if s.name == "Celery" { // its pool of processes sometimes loses tasks when it reconnects
			concurrency = "1"
		}
		s.startWorker(t, c.target, concurrency)
	}
	expectProgress := func() {
		for _, s := range systems {
			s.expectProgress(t, c.target)
		}
	}
	expectProgress()

	client := connect(t, c.target)
	silenceServer := func() {
		t.Log("a primary falls silent")
		must(t, c.Pause(c.primary.Name))
		testenv.Succeeds(t, "the table has new primaries", func() error { return client.DBSize(t.Context()).Err() })
		expectProgress()
		must(t, c.Kill(c.primary.Name))
		must(t, c.Start(c.primary.Name))
		c.Settle()
	}
	silenceServer()
	c.Shell().Succeeds(t, "pegasus-shell set_layout temp spread -p 16 --yes")
	expectProgress()
	silenceServer()

	addresses, err := c.Redis()
	must(t, err)
	own := c.At(c.Replicas()[slices.Index(addresses, c.address)]).Name
	metas := c.Names(onebox.Meta)
	others := slices.DeleteFunc(c.Names(onebox.Replica), func(name string) bool { return name == own })
	for _, outage := range []struct {
		name     string
		killed   []string
		restarts bool // the workers' server is restarted during the outage
	}{
		{"all servers are down", slices.Concat(metas, others, []string{own}), false},
		{"the workers' server is isolated", slices.Concat(metas, others), false},
		{"the workers' server has restarted alone", slices.Concat(metas, others), true},
		{"the table has too few replicas", others, false},
	} {
		c.Settle()
		t.Log(outage.name)
		must(t, c.Kill(outage.killed...))
		var restart sync.WaitGroup
		var restartErr error
		if outage.restarts {
			must(t, c.Kill(own))
			restart.Go(func() { restartErr = c.Start(own) }) // it returns once the meta server is back
		}
		time.Sleep(outageLength)
		err := c.Start(outage.killed...)
		restart.Wait()
		must(t, errors.Join(err, restartErr))
		expectProgress()
	}
}
