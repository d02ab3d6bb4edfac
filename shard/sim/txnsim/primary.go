package txnsim

import (
	"fmt"
	"slices"
	"time"

	"pegasus/consensus/txn"
	"pegasus/netcore/proto"
)

// primary is one reign of a replica, and the txn.Host. It is deposed when its group has another.
type primary struct {
	*run
	g     *group
	own   txn.Range
	reign int // names it in the trace
	part  *txn.Partition

	view      *store // after the mutations in flight
	queue     []*entry
	inherited int // uncommitted mutations of earlier primaries
	holding   bool
	held      []work   // by a split
	asking    []func() // requests that wait for the next Partition

	timestamp, skew, mapAge int64
	frozen                  int64 // until this time
	closed, silent, fenced  bool
}

// work is a step or an admitted write. evaluate returns nil if it needs no mutation.
type work struct {
	evaluate func() *mutation
	done     func(txn.Outcome)
	unblocks bool // a group of one member commits it too
}

// entry is evaluated work that waits for its mutation, if it has one, and for the earlier ones.
type entry struct {
	mutation *mutation
	due      int64
	done     func(txn.Outcome)
}

func (e *entry) end(o txn.Outcome) {
	if done := e.done; done != nil {
		e.done = nil
		done(o)
	}
}

func (p *primary) String() string {
	return fmt.Sprintf("%d/%d@%d", p.own.Index, p.own.Count, p.reign)
}

// trace notes an event of a primary.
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
	p.part = open(p, &p.stats, p.own, p.rng.Uint64()|1)
	if p.g.primary == p {
		p.routes = append(p.routes, route{p.Now(), p.own, p})
	}
	p.askAgain()
}

func (p *primary) closePartition() {
	if p.part != nil {
		p.part.Close()
	}
	for _, w := range take(&p.held) {
		p.after(0, func() { w.done(txn.Rejected) })
	}
}

func (p *primary) askAgain() {
	for _, ask := range take(&p.asking) {
		ask()
	}
}

// close ends the reign.
func (p *primary) close() {
	p.trace("closes")
	p.closed = true
	p.closePartition()
	for _, e := range take(&p.queue) {
		if e.mutation != nil {
			e.end(txn.Unknown)
		}
		e.end(txn.Rejected)
	}
	p.askAgain()
}

func take[T any](list *[]T) (taken []T) {
	taken, *list = *list, nil
	return taken
}

// after runs fn later, once the server is not frozen.
func (p *primary) after(d int64, fn func()) {
	p.run.After(d, func() {
		if wait := p.frozen - p.Now(); wait > 0 {
			p.after(wait, fn)
			return
		}
		fn()
		if p.part.Closed() && !p.closed {
			p.open()
		}
	})
}

// submit gives work its place in the partition's order.
func (p *primary) submit(w work) {
	if p.holding && !p.closed {
		p.held = append(p.held, w)
		return
	}
	m := w.evaluate()
	if p.closed || p.strikes(p.o.Trouble) || m != nil && p.Now() < p.g.alone && !w.unblocks {
		p.after(0, func() { w.done(txn.Rejected) })
		return
	}
	if m == nil {
		p.enqueue(nil, w.done)
		return
	}
	if p.strikes(p.o.Trouble / 2) {
		p.g.stalled = p.Now() + p.upTo(300*millisecond)
	}
	e := p.enqueue(p.stamp(m), w.done)
	if p.strikes(p.o.Trouble / 2) {
		p.after(p.upTo(e.due-p.Now()), func() { e.end(txn.Unknown) })
	}
	if len(m.records) > 0 && p.g.primary == p {
		p.aimAt(p.g, e.due)
	}
}

// fence commits an empty mutation, which replaces the tails of earlier primaries. A write in such a
// tail may have found a record alive, so no client may see an expiry before then.
func (p *primary) fence() {
	p.enqueue(p.stamp(&mutation{}), func(o txn.Outcome) { p.fenced = o == txn.Executed })
}

func (p *primary) releaseHeld() {
	p.holding = false
	for _, w := range take(&p.held) {
		p.submit(w)
	}
}

func (p *primary) stamp(m *mutation) *mutation {
	p.timestamp = max(p.timestamp+1, p.Now()+p.skew)
	m.timestamp, m.count = p.timestamp, p.own.Count
	return m
}

func (p *primary) enqueue(m *mutation, done func(txn.Outcome)) *entry {
	e := &entry{m, p.Now() + p.upTo(p.o.Latency/10), done}
	if m != nil {
		p.view.apply(p.history, m)
		e.due = max(p.Now(), p.g.stalled) + p.upTo(2*p.o.Latency)
	}
	p.queue = append(p.queue, e)
	p.after(e.due-p.Now(), p.advance)
	return e
}

// advance ends the first entry if it is due. A deposed primary commits nothing.
func (p *primary) advance() {
	if len(p.queue) == 0 {
		return
	}
	e := p.queue[0]
	if e.due > p.Now() || e.mutation != nil && p.g.primary != p {
		return
	}
	if p.queue = p.queue[1:]; len(p.queue) > 0 && p.queue[0].due <= p.Now() {
		p.after(0, p.advance)
	}
	if e.mutation != nil {
		p.g.commit(e.mutation)
	}
	e.end(txn.Executed)
}

// Execute implements txn.Host.
func (p *primary) Execute(s *txn.Step) {
	done := once(p.run, "Done", s.Done)
	switch {
	case s.Kind == txn.Decide:
		t := s.Transaction.(*transaction)
		p.decide(t.request, s.Records, func() (reply, []int32) { return t.reply, decode(s.Payload) }, done)
	case (s.Kind == txn.Read || s.Kind == txn.Prepare) && p.strikes(p.o.Trouble/4):
		outcome := txn.Invalid
		if p.oneIn(2) {
			outcome, s.Err = txn.Rejected, proto.ErrBusy
		}
		p.after(0, func() { done(outcome) })
	case s.Kind == txn.Read && !p.holding && !p.closed && !p.changing(decode(s.Payload)) && p.oneIn(2):
		p.evaluate(s) // it need not wait for the writes of other keys
		p.after(0, func() { done(txn.Executed) })
	default:
		s.Degraded = s.Unblocks && p.Now() < p.g.alone
		p.submit(work{func() *mutation { return p.evaluate(s) }, done, s.Degraded})
	}
}

// changing reports whether a mutation in flight writes any of the keys.
func (p *primary) changing(keys []int32) bool {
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
		s.Result = encode(nil, p.view.effects(p.history, decode(s.Payload))...)
		records := slices.Clone(s.Records)
		records[0].Content = slices.Concat(records[0].Content, s.Result)
		return &mutation{records: records}
	default:
		return &mutation{records: s.Records, effects: p.within(decode(s.Payload), p.own.Contains)}
	}
	return nil
}

// After implements txn.Host.
func (p *primary) After(d time.Duration, fn func()) { p.after(int64(d), fn) }

// Leased implements txn.Host.
func (p *primary) Leased() bool {
	return p.g.primary == p && p.inherited == 0 && p.Now() >= p.g.unleased
}

// Timestamp implements txn.Host.
func (p *primary) Timestamp() int64 { return p.timestamp }

// Observe implements txn.Host.
func (p *primary) Observe(timestamp int64) { p.timestamp = max(p.timestamp, timestamp) }

// Skewed implements txn.Host.
func (p *primary) Skewed(int64) bool { return p.o.Refusals && p.strikes(50) }

// Reserve implements txn.Host.
func (p *primary) Reserve(bytes int) bool {
	if bytes > 0 && p.strikes(p.o.Trouble/2) {
		return false
	}
	p.reserved += bytes
	return true
}
