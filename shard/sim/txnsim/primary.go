package txnsim

import (
	"fmt"
	"slices"
	"time"

	"pegasus/consensus/txn"
	"pegasus/netcore/proto"
)

// primary is one term of a replica as primary, and implements txn.Host. It is deposed once
// g.primary differs from it. It may then keep serving until it is closed, but commits nothing.
type primary struct {
	*run
	g        *group
	keyRange txn.Range // A deposed primary keeps its range when the group splits.
	traceID  int
	part     *txn.Partition

	// view is the state after its committed mutations and those in queue. Writes evaluate on it.
	view         *store
	queue        []*entry // These entries complete in order.
	inherited    int      // It counts the uncommitted mutations of earlier primaries.
	splitting    bool     // During a split, new work waits in heldBySplit.
	heldBySplit  []work
	awaitingOpen []func() // These retry requests once the Partition has been replaced.

	// timestamp is the highest one that the primary has assigned or observed. Its clock is ahead by
	// skew, and its partition map is routeAge old. All are nanoseconds.
	timestamp, skew, routeAge int64
	pausedUntil               int64 // Its timers and incoming messages wait until this time.
	// A closed primary refuses all work, and a crashed one also sends nothing. fenced is set once
	// the mutation of fence has committed.
	closed, crashed, fenced bool
}

// work is a step or an admitted write. evaluate returns nil if it needs no mutation.
type work struct {
	evaluate func() *mutation
	done     func(txn.Outcome)
	degraded bool // A group with only one member commits it too.
}

// entry is evaluated work that waits for its mutation, if it has one, and for the earlier ones.
type entry struct {
	mutation *mutation
	due      int64
	done     func(txn.Outcome)
}

func (e *entry) complete(o txn.Outcome) {
	if done := e.done; done != nil {
		e.done = nil
		done(o)
	}
}

func (p *primary) String() string {
	return fmt.Sprintf("%d/%d@%d", p.keyRange.Index, p.keyRange.Count, p.traceID)
}

// trace prints an event of a primary to Options.Trace.
func (p *primary) trace(format string, args ...any) {
	if w := p.o.Trace; w != nil {
		fmt.Fprintf(w, "%9.3f %v %s\n", float64(p.Now())/float64(millisecond), p, fmt.Sprintf(format, args...))
	}
}

// open replaces the Partition.
func (p *primary) open() {
	p.closePartition()
	open := txn.Open
	if len(p.view.slots)+len(p.queue) == 0 {
		open = txn.OpenEmpty
	}
	p.trace("opens")
	p.part = open(p, &p.stats, p.keyRange, p.rng.Uint64()|1)
	if p.g.primary == p {
		p.routes = append(p.routes, route{p.Now(), p.keyRange, p})
	}
	p.retryAwaiting()
}

func (p *primary) closePartition() {
	if p.part != nil {
		p.part.Close()
	}
	for _, w := range take(&p.heldBySplit) {
		p.afterUnpaused(0, func() { w.done(txn.Rejected) })
	}
}

func (p *primary) retryAwaiting() {
	for _, ask := range take(&p.awaitingOpen) {
		ask()
	}
}

// close ends the primary's term. Its uncommitted mutations get an unknown outcome.
func (p *primary) close() {
	p.trace("closes")
	p.closed = true
	p.closePartition()
	for _, e := range take(&p.queue) {
		if e.mutation != nil {
			e.complete(txn.Unknown)
		}
		e.complete(txn.Rejected)
	}
	p.retryAwaiting()
}

func take[T any](list *[]T) (taken []T) {
	taken, *list = *list, nil
	return taken
}

// afterUnpaused runs fn after a delay, or at the end of a pause that is then in effect.
func (p *primary) afterUnpaused(d int64, fn func()) {
	p.run.After(d, func() {
		if wait := p.pausedUntil - p.Now(); wait > 0 {
			p.afterUnpaused(wait, fn)
			return
		}
		fn()
		if p.part.Closed() && !p.closed {
			p.open()
		}
	})
}

// submit evaluates work and queues it, unless a split holds it or a fault rejects it.
func (p *primary) submit(w work) {
	if p.splitting && !p.closed {
		p.heldBySplit = append(p.heldBySplit, w)
		return
	}
	m := w.evaluate()
	if p.closed || p.injectFault(p.o.StepFaultRate) || m != nil && p.Now() < p.g.aloneUntil && !w.degraded {
		p.afterUnpaused(0, func() { w.done(txn.Rejected) })
		return
	}
	if m == nil {
		p.enqueue(nil, w.done)
		return
	}
	if p.injectFault(p.o.StepFaultRate / 2) {
		p.g.stalledUntil = p.Now() + p.upTo(300*millisecond)
	}
	e := p.enqueue(p.stamp(m), w.done)
	if p.injectFault(p.o.StepFaultRate / 2) {
		p.afterUnpaused(p.upTo(e.due-p.Now()), func() { e.complete(txn.Unknown) })
	}
	if len(m.records) > 0 && p.g.primary == p {
		p.maybeFailOverBefore(p.g, e.due)
	}
}

// fence commits an empty mutation, which replaces the tails of earlier primaries. A write in such a
// tail may have found a record alive, so no client may see an expiry before then.
func (p *primary) fence() {
	p.enqueue(p.stamp(&mutation{}), func(o txn.Outcome) { p.fenced = o == txn.Executed })
}

func (p *primary) releaseHeld() {
	p.splitting = false
	for _, w := range take(&p.heldBySplit) {
		p.submit(w)
	}
}

func (p *primary) stamp(m *mutation) *mutation {
	p.timestamp = max(p.timestamp+1, p.Now()+p.skew)
	m.timestamp, m.partitionCount = p.timestamp, p.keyRange.Count
	return m
}

func (p *primary) enqueue(m *mutation, done func(txn.Outcome)) *entry {
	e := &entry{m, p.Now() + p.upTo(p.o.Latency/10), done}
	if m != nil {
		p.view.apply(p.history, m)
		e.due = max(p.Now(), p.g.stalledUntil) + p.upTo(2*p.o.Latency)
	}
	p.queue = append(p.queue, e)
	p.afterUnpaused(e.due-p.Now(), p.completeNext)
	return e
}

// completeNext completes the first entry if it is due. A deposed primary commits nothing.
func (p *primary) completeNext() {
	if len(p.queue) == 0 {
		return
	}
	e := p.queue[0]
	if e.due > p.Now() || e.mutation != nil && p.g.primary != p {
		return
	}
	if p.queue = p.queue[1:]; len(p.queue) > 0 && p.queue[0].due <= p.Now() {
		p.afterUnpaused(0, p.completeNext)
	}
	if e.mutation != nil {
		p.g.commit(e.mutation)
	}
	e.complete(txn.Executed)
}

// Execute implements txn.Host.
func (p *primary) Execute(s *txn.Step) {
	done := expectOnce(p.run, "Done", s.Done)
	switch {
	case s.Kind == txn.Decide:
		t := s.Transaction.(*transaction)
		p.decide(t.request, s.Records, func() (reply, []int32) { return t.reply, decode(s.Payload) }, done)
	case (s.Kind == txn.Read || s.Kind == txn.Prepare) && p.injectFault(p.o.StepFaultRate/4):
		outcome := txn.Invalid
		if p.oneIn(2) {
			outcome, s.Err = txn.Rejected, proto.ErrBusy
		}
		p.afterUnpaused(0, func() { done(outcome) })
	case s.Kind == txn.Read && !p.splitting && !p.closed && !p.hasWriteInFlight(decode(s.Payload)) && p.oneIn(2):
		p.evaluate(s) // it need not wait for the writes of other keys
		p.afterUnpaused(0, func() { done(txn.Executed) })
	default:
		s.Degraded = s.Unblocks && p.Now() < p.g.aloneUntil
		p.submit(work{func() *mutation { return p.evaluate(s) }, done, s.Degraded})
	}
}

// hasWriteInFlight reports whether a mutation in flight writes any of the keys.
func (p *primary) hasWriteInFlight(keys []int32) bool {
	return slices.ContainsFunc(p.queue, func(e *entry) bool {
		return e.mutation != nil && slices.ContainsFunc(e.mutation.effects, func(v int32) bool { return slices.Contains(keys, p.versions[v].key) })
	})
}

func (p *primary) evaluate(s *txn.Step) *mutation {
	switch s.Kind {
	case txn.Load:
		s.Loaded = p.view.records()
	case txn.Read:
		s.Result = encode(nil, p.view.read(decode(s.Payload))...)
	case txn.Prepare:
		s.Result = encode(nil, p.view.evaluateWrites(p.history, decode(s.Payload))...)
		records := slices.Clone(s.Records)
		records[0].Content = slices.Concat(records[0].Content, s.Result)
		return &mutation{records: records}
	default:
		return &mutation{records: s.Records, effects: p.filterVersions(decode(s.Payload), p.keyRange.Contains)}
	}
	return nil
}

// After implements txn.Host.
func (p *primary) After(d time.Duration, fn func()) { p.afterUnpaused(int64(d), fn) }

// Leased implements txn.Host.
func (p *primary) Leased() bool {
	return p.g.primary == p && p.inherited == 0 && p.Now() >= p.g.noLeaseUntil
}

// Timestamp implements txn.Host.
func (p *primary) Timestamp() int64 { return p.timestamp }

// Observe implements txn.Host.
func (p *primary) Observe(timestamp int64) { p.timestamp = max(p.timestamp, timestamp) }

// Skewed implements txn.Host.
func (p *primary) Skewed(int64) bool { return p.o.ReportSkew && p.injectFault(50) }

// Reserve implements txn.Host.
func (p *primary) Reserve(bytes int) bool {
	if bytes > 0 && p.injectFault(p.o.StepFaultRate/2) {
		return false
	}
	p.reservedBytes += bytes
	return true
}

// EndsReadLeasesBy implements txn.Host. Only primaries answer reads in this model.
func (p *primary) EndsReadLeasesBy(int64) bool { return true }
