package redissim

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"time"

	"pegasus/shard/sim"
)

const (
	stormTime = 20 * time.Second
	// calmTime is the time after the storm within which every client must finish.
	calmTime = 40 * time.Second
)

// Result describes a run.
type Result struct {
	Failure *Failure // the first, or nil
	Counts  Counts
	Spread  SpreadCounts
	Hash    uint64 // of the sizes and times of all replies
}

// Failure is the finding of a checker.
type Failure struct {
	Checker, Detail string
	At              time.Duration
}

func (f *Failure) Error() string { return fmt.Sprintf("%s at %v: %s", f.Checker, f.At, f.Detail) }

// Counts show how much a run has exercised.
type Counts struct {
	Replies, Refusals, UnknownWrites  int
	Commits, Aborts                   int // of transactions
	Popped, Empty                     int // blocking pops
	Timeouts, HalfCloses              int
	Scans, Flushes                    int
	Failovers, Splits, Merges, Stalls int
}

// world is the state of a run.
type world struct {
	clock   sim.World
	seed    uint64
	streams uint64 // random generators so far
	storm   time.Duration
	Result

	servers []*server // the first ones have the Redis ports, and never fail
	tables  []*table
	apps    int32
	reigns  uint64
	conns   []*conn

	// outages counts the faults that keep a partition from serving, and lastOutage is when one began.
	outages    int
	lastOutage time.Duration

	history history
	working int // clients that have not finished
	trace   func(format string, args ...any)

	// The following belong to RunSpread.
	ledger       *ledger
	transactions transactionTotals
	gentle       bool             // nothing fails, so no client may get an error
	scarce       bool             // homes sometimes lack memory
	aim          func(*partition) // unless nil, it is told of each step with a mutation
}

// Run runs a seed. trace, unless nil, gets its events.
func Run(seed uint64, trace func(format string, args ...any)) Result {
	w := &world{seed: seed, storm: stormTime, trace: trace}
	r := w.newRand()
	w.addServers()
	w.tables = []*table{w.newTable(dataTable, "", 1<<r.IntN(3), r), w.newTable(walkedTable, "", 1<<r.IntN(3), r)}
	w.history.tags = 1 + r.IntN(maxTags)
	for i := range 2 + r.IntN(maxClients-1) {
		startClient(w, i)
	}
	startWalker(w)
	startFaults(w)
	if w.runClients(); w.Failure == nil {
		w.history.check(w)
	}
	return w.Result
}

func (w *world) addServers() {
	for i := range serverCount {
		w.servers = append(w.servers, newServer(w, i))
	}
}

// runClients runs the storm, and then until the clients have finished.
func (w *world) runClients() {
	for w.now() < w.storm+calmTime && w.Failure == nil && (w.storming() || w.working+len(w.conns) > 0) {
		w.clock.RunUntil(w.clock.Now() + int64(time.Second))
	}
	if w.working+len(w.conns) > 0 {
		w.fail("live", "%d clients have not finished, and %d connections are open", w.working, len(w.conns))
	}
}

func (w *world) now() time.Duration { return time.Duration(w.clock.Now()) }

func (w *world) storming() bool { return w.now() < w.storm }

// after schedules an event, which ends like a turn of the ports' event loops.
func (w *world) after(d time.Duration, fn func()) {
	w.clock.After(int64(d), func() {
		if w.Failure == nil {
			fn()
			w.endTurn()
		}
	})
}

// random is a generator of the run.
type random struct{ *rand.Rand }

func (w *world) newRand() random {
	w.streams++
	return random{rand.New(rand.NewPCG(w.seed, w.streams))}
}

func (r random) between(least, most time.Duration) time.Duration {
	return least + time.Duration(r.Int64N(int64(most-least)))
}

func pick[T any](r random, of ...T) T { return of[r.IntN(len(of))] }

func (w *world) fail(checker, format string, args ...any) {
	if w.Failure == nil {
		w.Failure = &Failure{Checker: checker, Detail: fmt.Sprintf(format, args...), At: w.now()}
	}
}

func (w *world) note(format string, args ...any) {
	if w.trace != nil {
		w.trace("%12v "+format, append([]any{w.now()}, args...)...)
	}
}

// digest adds a reply to the hash of the run, without its text: that of RANDOMKEY is not seeded.
func (w *world) digest(reply []byte) {
	w.Hash = (w.Hash*31+uint64(bytes.Count(reply, []byte("\n"))))*31 + uint64(w.now())
}

// channel delivers events in order, like one direction of a connection.
type channel struct {
	w    *world
	rand random
	last time.Duration
}

func (w *world) newChannel() *channel { return &channel{w: w, rand: w.newRand()} }

func (c *channel) send(deliver func()) {
	c.last = max(c.last+1, c.w.now()+c.rand.between(50*time.Microsecond, 400*time.Microsecond))
	c.w.after(c.last-c.w.now(), deliver)
}
