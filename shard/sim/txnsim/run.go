package txnsim

import (
	"fmt"
	"math/rand/v2"
	"runtime/debug"

	"pegasus/consensus/txn"
	"pegasus/shard/sim"
)

// run is the simulation of one table. A restored copy has its own run, and shares the history. All
// randomness derives from the seed, so equal options give an equal run.
type run struct {
	sim.World
	*history
	o         Options
	rng       *rand.Rand
	keyHashes []uint64 // It holds the hash of each key; some collide on purpose.
	groups    []*group // Their ranges cover every hash exactly once.
	routes    []route  // It lists every change of the partition map, oldest first.

	faultsActive  bool // It is set until Options.FaultDuration has passed.
	activeClients int  // It counts the unfinished clients and probes.
	// recoveryDeadline is the time by which all keys must be writable after the latest isolated
	// failover. The next one waits until then.
	recoveryDeadline int64
	// reservedBytes and pendingCallbacks must return to 0 when the table has settled.
	reservedBytes    int
	pendingCallbacks int
	stats            txn.Stats
	counts           Counts
	traceHash        uint64 // It becomes Result.Hash.
}

// Counts says how much a run has exercised.
type Counts struct {
	Requests, Commits, Failovers, Splits, Restores int
	// RevivedTails counts failovers that brought back a tail which the previous primary lacked.
	RevivedTails int
	// FurtherReads counts the rounds of reads after the first, and FurtherLocks their locks.
	FurtherReads, FurtherLocks int
}

// Result is the outcome of a run.
type Result struct {
	Counts
	Options Options
	Failure *Violation // It is nil if the run passed.
	Hash    uint64     // It covers the requests between partitions and their times.
	Events  uint64
}

// Violation is the finding of a checker.
type Violation struct{ Checker, Text string }

// Error describes the violation.
func (v *Violation) Error() string { return v.Checker + ": " + v.Text }

// Run runs one seed's options.
func Run(o Options) (res Result) {
	r := &run{history: newHistory(o.Keys), o: o, rng: rand.New(rand.NewPCG(o.Seed, 0x7a1)), faultsActive: true}
	defer func() {
		r.counts.Requests, r.counts.Commits = len(r.ops), int(r.stats.Commits)
		res = Result{Counts: r.counts, Options: o, Hash: r.traceHash, Events: r.Events()}
		switch p := recover().(type) {
		case nil:
		case *Violation:
			res.Failure = p
		default:
			res.Failure = &Violation{"panic", fmt.Sprintf("%v\n%s", p, debug.Stack())}
		}
	}()
	for range o.Keys {
		r.keyHashes = append(r.keyHashes, r.rng.Uint64N(uint64(96+4*o.Keys))) // some are equal
	}
	for i := range int32(o.Partitions) {
		r.addGroup(txn.Range{Index: i, Count: int32(o.Partitions)}, newStore(o.Keys), nil).elect()
	}
	for i := range o.Clients {
		r.activeClients++
		(&client{run: r, id: uint64(i + 1), opsAfterFaults: 3}).scheduleNext()
	}
	r.scheduleFaults()
	r.RunUntil(o.FaultDuration)
	r.faultsActive = false
	for r.activeClients > 0 && r.Now() < o.FaultDuration+15*second {
		r.RunUntil(r.Now() + 100*millisecond)
	}
	if r.activeClients > 0 {
		r.fail("live", "%d clients do not finish", r.activeClients)
		return res
	}
	if o.Faults == NoFaults && r.stats.Timeouts > 0 {
		r.fail("live", "%d lock waits have expired without a fault", r.stats.Timeouts)
	}
	r.check(r.settle("rest"), r.fail)
	return res
}

// settle waits for all transactions to end, checks that they left nothing behind, and returns the
// final version of each key.
func (r *run) settle(checker string) []int32 {
	r.RunUntil(r.Now() + 15*second)
	for _, g := range r.groups {
		if left := g.primary.part.Leftover(); left != "" {
			r.fail(checker, "partition %v is not at rest: %s", g.keyRange, left)
		}
		delete(g.state.slots, 0)
		if len(g.state.slots) > 0 {
			r.fail(checker, "partition %v keeps %d records", g.keyRange, len(g.state.slots))
		}
	}
	if r.reservedBytes != 0 || r.pendingCallbacks != 0 {
		r.fail(checker, "%d bytes are still reserved, and %d callbacks were never called", r.reservedBytes, r.pendingCallbacks)
	}
	return r.committedVersions()
}

// committedVersions returns the committed version of each key.
func (r *run) committedVersions() []int32 {
	versions := make([]int32, r.o.Keys)
	for _, g := range r.groups {
		for key, hash := range r.keyHashes {
			if g.keyRange.Contains(hash) {
				versions[key] = g.state.values[key]
			}
		}
	}
	return versions
}

// fail ends the run, unless the checker is turned off.
func (r *run) fail(checker, format string, args ...any) {
	if r.o.OnlyChecker == "" || r.o.OnlyChecker == checker {
		panic(&Violation{checker, fmt.Sprintf("at %d ms: ", r.Now()/millisecond) + fmt.Sprintf(format, args...)})
	}
}

// expectOnce wraps a callback that must be called exactly once.
func expectOnce[T any](r *run, name string, fn func(T)) func(T) {
	called := false
	r.pendingCallbacks++
	return func(v T) {
		if called {
			r.fail("rest", "%s is called twice", name)
			return
		}
		called = true
		r.pendingCallbacks--
		fn(v)
	}
}

func (r *run) upTo(d int64) int64 { return r.rng.Int64N(d + 1) }

func (r *run) oneIn(n int) bool { return r.rng.IntN(n) == 0 }

// injectFault draws whether a fault with a rate per mille happens now. It is false outside a storm.
func (r *run) injectFault(rate int) bool {
	return r.faultsActive && r.o.Faults == Storm && r.rng.IntN(1000) < rate
}
