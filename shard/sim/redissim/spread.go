package redissim

import (
	"bytes"
	"runtime"
	"slices"
	"time"

	"pegasus/consensus/txn"
	"pegasus/netcore/proto"
)

const (
	spreadStormTime = 6 * time.Second
	// restTime is the time within which all locks and records must end after the last request.
	restTime = 20 * time.Second
)

// SpreadCounts show how much a run has exercised in the spread layout.
type SpreadCounts struct {
	// The following count requests across hash tags.
	Reads, Writes, Scripts, BlockingMoves, UnknownWrites int
	IntactWatches, BrokenWatches                         int

	Batches    int // of queued writes
	LockWaits  int // of requests with one hash tag
	OffLoop    int // stretches of evaluations that have paused
	Recoveries int // primaries that have found intents or decisions
	NoMemory   int // evaluations that were refused memory
	ToSpread   int // changes of the layout
	ToSingle   int
}

// transactionTotals accounts for the transactions of all primaries.
type transactionTotals struct {
	stats    txn.Stats
	open     int // requests across hash tags without a reply
	reserved int // bytes
}

// RunSpread is Run for tables in the spread layout, which may change to single and back.
func RunSpread(seed uint64, trace func(format string, args ...any)) Result {
	paused := pausedEvaluations()
	w := &world{seed: seed, storm: spreadStormTime, trace: trace}
	r := w.newRand()
	w.ledger, w.gentle = newLedger(w), r.IntN(3) == 0
	w.addServers()
	if r.IntN(3) == 0 {
		w.tables = append(w.tables, w.newTable(dataTable, proto.LayoutSingle, 1, r))
	} else {
		w.tables = append(w.tables, w.newTable(dataTable, proto.LayoutSpread, 1<<r.IntN(4), r))
	}
	startSpreadClients(w, r)
	if r.IntN(4) == 0 {
		w.tables = append(w.tables, w.newTable(walkedTable, proto.LayoutSpread, 1<<r.IntN(3), r))
		startWalker(w)
	}
	startSpreadFaults(w)
	w.runClients()
	for end := w.now() + restTime; w.now() < end && w.Failure == nil && w.leftover() != ""; {
		w.clock.RunUntil(w.clock.Now() + int64(100*time.Millisecond))
	}
	if left := w.leftover(); left != "" {
		w.fail("rest", "not at rest: %s", left)
	}
	w.clock.RunUntil(w.clock.Now() + int64(10*time.Millisecond)) // evaluations end off the loop
	if n := pausedEvaluations() - paused; n > 0 {
		w.fail("rest", "%d evaluations stay paused", n)
	}
	if w.Failure == nil {
		w.ledger.check()
	}
	return w.Result
}

// leftover describes the state of transactions that remains, or returns "".
func (w *world) leftover() string {
	for _, p := range w.partitions() {
		if c := p.coordination; c != nil && c.state.Leftover() != "" {
			return join("partition", p.env.GPID, "has", c.state.Leftover())
		}
	}
	if t := &w.transactions; t.open != 0 || t.reserved != 0 {
		return join(t.open, "requests are unanswered, and", t.reserved, "bytes are reserved")
	}
	// A former primary ends its transactions only when its server wakes up.
	if slices.ContainsFunc(w.servers, func(s *server) bool { return s.hung }) {
		return "a server hangs"
	}
	return ""
}

// pausedEvaluations counts the coroutines of package crosstag in the process.
func pausedEvaluations() int {
	stacks := make([]byte, 256<<10)
	return bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte("crosstag.(*evaluation).ask("))
}

// startSpreadFaults is startFaults for a short run. A gentle one only splits and replaces tables.
func startSpreadFaults(w *world) {
	f := &faults{w, w.newRand()}
	kinds := []func(){f.split, f.changeLayout, f.changeLayout}
	if !w.gentle {
		kinds = f.someOf(f.killServer, f.hangServer, f.failReplica, f.handOver, f.loseMembers,
			f.stall, f.breakLink, f.split, f.changeLayout)
		w.scarce = f.rand.IntN(3) == 0 || w.pausesOften()
		if odds := pick(f.rand, 0, 30, 200); odds > 0 {
			w.aim = func(p *partition) { f.aimAt(p, odds) }
		}
	}
	f.schedule(pick(f.rand, 400*time.Millisecond, time.Second, 3*time.Second), kinds)
}

// aimAt sometimes moves a primary that has just proposed a step of a transaction.
func (f *faults) aimAt(p *partition, odds int) {
	if f.w.storming() && f.rand.IntN(odds) == 0 {
		f.w.after(f.rand.between(0, 3*time.Millisecond), func() {
			f.strike(p, "the primary moves", f.movePrimary)
		})
	}
}

// changeLayout moves a table to the other layout, or gives a spread one other partitions. Requests
// gather meanwhile, so that many of them meet the change.
func (f *faults) changeLayout() {
	t := pick(f.rand, f.w.tables...)
	if t.busy {
		return
	}
	layout, count := proto.LayoutSpread, int32(1)<<f.rand.IntN(4)
	if t.layout == proto.LayoutSingle {
		f.w.Spread.ToSpread++
	} else if f.rand.IntN(3) > 0 {
		layout, count = proto.LayoutSingle, 1
		f.w.Spread.ToSingle++
	}
	t.busy, t.blocked = true, true
	f.w.after(f.rand.between(0, 100*time.Millisecond), func() { f.w.replace(t, layout, count, f.rand) })
}
