package serversim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"pegasus/netcore/testenv/simnet"
	"pegasus/shard/sim/simcluster"
)

const (
	// recoveryTime bounds the wait for a healthy cluster after the last fault.
	recoveryTime = 3 * time.Minute
	// settleTime lets the last fault show before that wait, and all routes and links follow after it.
	settleTime = 5 * time.Second
	calmTime   = 2 * time.Second
	// restTime bounds the wait for the servers to forget their clients, also the vanished ones.
	restTime = 2 * simnet.KeepAlive
)

// phase is a part of a run.
type phase uint8

const (
	storming   phase = iota // with faults and operations
	recovering              // clients wait
	calm                    // every request must succeed
	draining                // only the contention goes on, for the requests of calm
	over
)

// Failure is the first violation in a run.
type Failure struct {
	Checker, Text string
}

func (f *Failure) Error() string { return f.Checker + ": " + f.Text }

// Result describes a run.
type Result struct {
	Failure *Failure // nil if it has passed
	// Report has the settings, the faults and the servers' logs. It is set after a failure.
	Report    string
	Simulated time.Duration
	// Counts has the numbers of operations, and of the events that a run should exercise, by name.
	Counts map[string]int
}

// world is the state of a run. Its goroutines hold mu except while they wait.
type world struct {
	Result
	*settings
	seed    uint64
	cluster *simcluster.Cluster

	mu       sync.Mutex
	streams  uint64
	phase    phase
	calmFrom time.Duration // 0 until then
	// countsLocalReads suspends short leases and dialogues with broadcasts, which end read leases.
	countsLocalReads bool
	ticks            int // of the logical clock that orders calls and replies
	numbers          int
	events           []string

	// The goroutines that end with the phases storming, calm and draining.
	troublemakers, clients, contenders sync.WaitGroup

	tables       [tableCount]*table
	disturbances disturbances
	history      history
	// audits run after the clients have ended.
	audits []func()
	// cleanups end the clients that the audits need.
	cleanups []func()
}

// Options vary the run of a seed.
type Options struct {
	Report        bool // Result.Report is always set.
	OnlyPrimaries bool // The seed has no local reads, and keeps its other settings.
}

// Run simulates a seed.
func Run(t *testing.T, seed uint64, options Options) Result {
	w := &world{settings: drawSettings(seed, options), seed: seed, Result: Result{Counts: map[string]int{}}}
	o := w.settings.cluster
	o.Replica = w.configure
	err := simcluster.Run(t, o, func(c *simcluster.Cluster) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.cluster = c
		w.run()
		w.Simulated = w.now()
	})
	if err != nil && w.Failure == nil {
		w.Failure = &Failure{"rest", err.Error()}
	}
	if (w.Failure != nil || options.Report) && w.cluster != nil {
		w.Report = fmt.Sprintf("%v\n%s\nservers:\n%s", w.settings, strings.Join(w.events, "\n"), w.cluster.Logs(reportedLogLines))
	}
	return w.Result
}

const reportedLogLines = 400

func (w *world) run() {
	if !w.createTables() {
		return
	}
	for _, start := range w.workloads {
		start(w)
	}
	startFaults(w)
	startOperations(w)
	startHoarder(w)
	startCrowding(w)
	startLocalReads(w)
	w.sleep(w.storm)
	w.enter(recovering, &w.troublemakers)
	w.sleep(settleTime)
	w.must("progress", "the recovery", recoveryTime, w.healthy)
	w.must("progress", "the return of local reads", recoveryTime, w.restoreLocalReads)
	w.sleep(settleTime)
	w.calmFrom = w.now()
	w.enter(calm, &w.troublemakers)
	w.checkLocalShare()
	w.sleep(w.calmFrom + calmTime - w.now())
	w.enter(draining, &w.clients)
	w.enter(over, &w.contenders)
	for _, audit := range w.audits {
		if w.Failure == nil {
			audit()
		}
	}
	for _, cleanup := range w.cleanups {
		cleanup()
	}
	w.must("rest", "the servers' rest", restTime, w.atRest)
}

// enter begins a phase, and waits for the goroutines that end with the one before.
func (w *world) enter(p phase, ending *sync.WaitGroup) {
	w.phase = p
	w.note("phase %s", [...]string{recovering: "recovering", calm: "calm", draining: "draining", over: "over"}[p])
	w.wait(ending.Wait)
}

func (w *world) atRest(ctx context.Context) error {
	var errs []error
	for _, s := range w.cluster.Replicas {
		if left := s.Node.Leftovers(ctx); len(left) > 0 {
			errs = append(errs, fmt.Errorf("%s has %q", s.Name, left))
		}
	}
	return errors.Join(errs...)
}

// spawn starts a goroutine of the run.
func (w *world) spawn(group *sync.WaitGroup, f func(random)) {
	r := w.newRandom()
	group.Go(func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		f(r)
	})
}

func (w *world) newRandom() random {
	w.streams++
	return newRandom(w.seed, w.streams)
}

// wait runs a function that blocks, and that does not use the world.
func (w *world) wait(f func()) {
	w.mu.Unlock()
	defer w.mu.Lock()
	f()
}

func (w *world) sleep(d time.Duration) { w.wait(func() { time.Sleep(d) }) }

// call is wait for a request with a time limit.
func (w *world) call(limit time.Duration, f func(context.Context) error) (err error) {
	w.wait(func() {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		err = f(ctx)
	})
	return err
}

// must repeats a step until it succeeds, and fails the run if that takes too long.
func (w *world) must(checker, step string, limit time.Duration, try func(context.Context) error) bool {
	if w.Failure != nil {
		return false
	}
	var err error
	w.wait(func() { err = simcluster.Await(limit, try) })
	if err != nil {
		w.fail(checker, "%s is not complete %v", step, err)
	}
	return err == nil
}

// goesOn pauses a client, and reports whether it should do something more.
func (w *world) goesOn(pause time.Duration, until phase) bool {
	w.sleep(pause)
	for w.phase == recovering && w.Failure == nil {
		w.sleep(100 * time.Millisecond)
	}
	return w.phase < until && w.Failure == nil
}

func (w *world) now() time.Duration { return time.Since(simcluster.Epoch) }

// moment is a time, with the order of the events at that time.
type moment struct {
	tick int // from 1
	at   time.Duration
}

func (w *world) moment() moment {
	w.ticks++
	return moment{w.ticks, w.now()}
}

// inCalm reports whether a request has begun after the recovery.
func (w *world) inCalm(call time.Duration) bool { return w.calmFrom != 0 && call >= w.calmFrom }

// elementLen is the length of every result of unique.
const elementLen = 7

func (w *world) unique() string {
	w.numbers++
	return fmt.Sprintf("%06d,", w.numbers)
}

func (w *world) note(format string, args ...any) {
	w.events = append(w.events, fmt.Sprintf("%.4fs ", w.now().Seconds())+fmt.Sprintf(format, args...))
}

func (w *world) fail(checker, format string, args ...any) {
	if w.Failure == nil {
		w.Failure = &Failure{checker, fmt.Sprintf(format, args...)}
		w.note("FAILED %s", checker)
	}
}
