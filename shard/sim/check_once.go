package sim

import (
	"fmt"
	"slices"

	"pegasus/clientlib/route"
	"pegasus/netcore/proto"
)

// onceChecker follows the writes of pipelines through the committed history. It does not read
// receipts: primaries report the evaluations of each mutation. It checks that
//
//   - a write is executed at most once, in a parent and its children together;
//   - its client gets the reply of that execution, or of a local answer if there is none;
//   - a write that was reported as not executed never is;
//   - a write is not executed before its predecessor, nor after its acknowledgement;
//   - in clean fail-overs every write succeeds.
type onceChecker struct {
	s      *Sim
	writes []*write // in the order of their issue
	open   int      // writes that have not ended, and attempts that a relay holds back
	// evaluations is the number of the latest one. Executions in a lane are committed in this order.
	evaluations uint64
	mutations   map[uint64][]evaluation // by fingerprint
	fences      map[lane]proto.WriteID  // the executed attempt with the highest acknowledgement
	counts      OnceCounts
}

// OnceCounts show how much a run has exercised writes with IDs.
type OnceCounts struct {
	Succeeded, Unknown, NotExecuted int // writes
	Repeated, Early, Expired, Local int // answers of primaries
	// Inherited counts the writes that a parent executed and whose result came after a split.
	Inherited           int
	Withdrawn           int // mutations
	Evictions           int
	Restored, Forgotten int // stores that were opened with and without a snapshot
}

// evaluation is one run of a write on a primary. It is an execution once its mutation is committed.
type evaluation struct {
	*attempt
	number uint64
	// early says that the predecessor was neither evaluated nor ended at that time.
	early bool
}

// fate is the checker's knowledge of a write.
type fate struct {
	executed   uint64 // number of the evaluation; 0: none
	executedIn int    // partition
	local      []uint64
	answered   uint64 // the evaluation whose reply the client has got
	ended      bool
	denied     bool // reported as not executed
}

// lane names the writes of a pipeline that no split separates.
type lane struct {
	from   *pipeline
	stream *route.Stream
	part   uint64
}

func (c *onceChecker) lane(w *write) lane {
	return lane{w.from, w.stream, c.s.hashes[w.key] % uint64(c.s.o.most())}
}

func newOnceChecker(s *Sim) *onceChecker {
	return &onceChecker{s: s, mutations: map[uint64][]evaluation{}, fences: map[lane]proto.WriteID{}}
}

func (c *onceChecker) fail(w *write, format string, args ...any) {
	c.s.fail("once", c.s.home(w.key), "write %d of ID %d %s: %v", w.id.Seq, w.id.Client, fmt.Sprintf(format, args...), &w.op)
}

func (c *onceChecker) issued(w *write) {
	c.writes = append(c.writes, w)
	c.open++
}

func (c *onceChecker) evaluated(a *attempt) evaluation {
	c.evaluations++
	return evaluation{attempt: a, number: c.evaluations, early: a.id.After != 0 && !a.after.ended && len(a.after.local) == 0}
}

func (c *onceChecker) answeredLocally(e evaluation) {
	e.write.local = append(e.write.local, e.number)
	c.counts.Local++
}

func (c *onceChecker) proposed(print uint64, list []evaluation) { c.mutations[print] = list }

// decided is called when a mutation extends the history of a partition.
func (c *onceChecker) decided(part int, print uint64) {
	for _, e := range c.mutations[print] {
		w, fence := e.write, c.fences[c.lane(e.write)]
		switch {
		case w.executed != 0:
			c.fail(w, "is executed twice")
		case w.denied:
			c.fail(w, "is executed after it was reported as not executed")
		case w.answered != 0:
			c.fail(w, "is executed after its client has got another reply")
		case e.early && e.after.executed == 0:
			c.fail(w, "is executed before write %d", e.id.After)
		// After an eviction the horizon is the only fence, and a clock that was set back evades it.
		case !e.id.IsZero() && e.id.Seq <= fence.Acked && e.id.Issued <= fence.Issued:
			c.fail(w, "is executed after write %d has acknowledged it", fence.Seq)
		}
		w.executed, w.executedIn = e.number, part
		if e.id.Acked > fence.Acked {
			c.fences[c.lane(w)] = e.id
		}
	}
}

// ended takes the outcome that a client reports.
func (c *onceChecker) ended(w *write, step route.Step, reply []byte) {
	w.ended = true
	c.open--
	switch step {
	case route.Done:
		c.counts.Succeeded++
		w.answered = evaluationOf(reply)
		if w.answered != w.executed && (w.executed != 0 || !slices.Contains(w.local, w.answered)) {
			c.fail(w, "gets the reply of evaluation %d, but its execution is %d", w.answered, w.executed)
		}
		if w.executed != 0 && w.executedIn != c.s.home(w.key) {
			c.counts.Inherited++
		}
		return
	case route.Doubtful:
		c.counts.Unknown++
	default:
		c.counts.NotExecuted++
		w.denied = true
		if w.executed != 0 {
			c.fail(w, "is reported as not executed after its execution")
		}
	}
	if c.s.o.Once.CleanFailOvers {
		c.fail(w, "does not succeed in a clean fail-over (unknown: %v)", !w.denied)
	}
}

// awaitEnds lets time pass until all writes have ended and no attempt is held back.
func (c *onceChecker) awaitEnds() {
	for c.open > 0 && c.s.failure == nil {
		c.s.runFor(100 * millisecond)
	}
}

// checkOrder demands that no write is evaluated before an earlier one of its lane that succeeded.
// route.OrderRepeats lets a refused write be overtaken.
func (c *onceChecker) checkOrder() {
	latest := map[lane]*write{}
	for _, w := range c.writes {
		if w.from.order != route.OrderAll {
			continue
		}
		l := c.lane(w)
		l.stream = nil // the order also holds across a change of the ID
		if earlier, at := latest[l], max(w.executed, w.answered); earlier != nil && at != 0 && at < earlier.answered {
			c.fail(w, "overtakes write %d (%v)", earlier.id.Seq, &earlier.op)
		}
		if w.answered != 0 {
			latest[l] = w
		}
	}
}
