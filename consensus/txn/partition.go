package txn

import (
	"slices"
	"time"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

const (
	// tickEvery is the resolution of deadlines, and the delay for which deletions are gathered.
	tickEvery = 50 * time.Millisecond
	// askEvery is the age from which a lock, a decision or a request is checked on, and the
	// interval of those checks. They do not wait for each other, because a server may have stopped
	// answering.
	askEvery = int64(200 * time.Millisecond)
	// doubtAfter is the age from which an intent is taken to wait for an outage.
	doubtAfter = time.Second
	// MaxActive bounds each of a partition's coordinators, locking transactions and waiting
	// requests.
	MaxActive = 16384
)

// Partition is the transaction state of a primary, for one reign and one partition count.
type Partition struct {
	// busy is 0 if no request needs to ask Admits. It counts the holdings, the waiters, and a state
	// other than serving.
	busy  int
	state state

	host   Host
	stats  *Stats
	own    Range
	layout Layout
	last   ID // the newest attempt or token

	// Times of the host's clock. overdueUntil has the latest end of an overdue holding for each
	// bucket of hashes, and is nil before the first.
	opened, guardUntil int64
	overdueUntil       *[overdueBuckets]int64

	locks lockTable
	slots slots

	holdings  map[ID]*holding
	running   map[ID]*attempt
	decisions map[ID]*decision
	// reservations has the holdings in the stage reserved, by Reservation.ID.
	reservations map[uint64]*holding

	// The lists give the tick a reproducible order. It removes the entries that have ended.
	holdingList  []*holding
	decisionList []*decision
	coordinators []*coordinator
	waiters      []*waiter

	coordinating, waiting int
	doubts                int // holdings that are inDoubt
	ticking               bool
}

type state uint8

const (
	loading state = iota
	serving
	closed
)

// Open returns a Partition that loads its records. term must be random and not 0.
func Open(host Host, stats *Stats, own Range, term uint64) *Partition {
	p := OpenEmpty(host, stats, own, term)
	if !plantedbug.Is(ServeBeforeLoad) {
		p.state, p.busy = loading, 1
	}
	p.load()
	return p
}

// OpenEmpty is Open for a primary that has found no record, and has had no transaction since.
func OpenEmpty(host Host, stats *Stats, own Range, term uint64) *Partition {
	return &Partition{
		state: serving, host: host, stats: stats, own: own, layout: Layout{own: own}, last: ID{Term: term}, locks: newLockTable(),
		holdings: map[ID]*holding{}, running: map[ID]*attempt{}, decisions: map[ID]*decision{},
		reservations: map[uint64]*holding{}, opened: host.Now(),
	}
}

// Range returns the hashes of the partition.
func (p *Partition) Range() Range { return p.own }

// Idle reports whether Admits is true for every request.
func (p *Partition) Idle() bool { return p.busy == 0 }

// Serving reports whether the records are loaded and the Partition is not closed.
func (p *Partition) Serving() bool { return p.state == serving }

// Closed reports whether the Partition must be replaced.
func (p *Partition) Closed() bool { return p.state == closed }

// Unused reports whether it is as OpenEmpty returns it.
func (p *Partition) Unused() bool {
	return p.Idle() && p.slots.highest == 0 && p.last.Serial == 0
}

// Complete reports whether the partition's log has its share of every decided transaction.
func (p *Partition) Complete() bool { return p.CompleteAt(p.host.Now()) }

// CompleteAt is Complete for the transactions that were decided before a time of the host's clock.
func (p *Partition) CompleteAt(at int64) bool {
	return p.Serving() && !slices.ContainsFunc(p.holdingList, func(h *holding) bool { return h.mayWrite() && h.prepared <= at })
}

func (p *Partition) load() {
	s := &Step{Kind: Load}
	p.execute(s, func(o Outcome) {
		if o != Executed {
			p.after(tickEvery, p.load)
			return
		}
		p.slots.load(s.Loaded)
		p.restore(s.Loaded[min(1, len(s.Loaded)):])
		if p.state == loading {
			p.state = serving
			p.busy--
			p.endWaits()
		}
		p.check()
	})
}

// restore takes over the intents and decisions of earlier primaries.
func (p *Partition) restore(records []Record) {
	var intents []*holding
	for _, record := range records {
		r, _ := decodeRecord(record.Content) // ReadRecords has checked it
		if r.mark == markDecision {
			p.addDecision(r.id, record.Slot, r.participants)
			continue
		}
		// A restore into fewer partitions joins the intents of a transaction.
		h := p.holdings[r.id]
		if h == nil {
			h = p.addHolding(r.id, r.home)
			h.stage, h.prepared, h.checked, h.overdueAt = prepared, 0, h.since-askEvery, h.since
			intents = append(intents, h)
		}
		h.slots, h.effects = append(h.slots, Record{Slot: record.Slot}), append(h.effects, r.effects...)
		h.locks = append(h.locks, slices.DeleteFunc(r.locks, func(l Lock) bool { return !p.own.Contains(l.Hash) })...)
	}
	for _, h := range intents {
		p.claim(h)
	}
}

// Close ends all activity. The coordinators fail, and the waiting requests must ask again.
func (p *Partition) Close() {
	if p.state == closed {
		return
	}
	p.state = closed
	p.busy++
	for _, c := range p.coordinators {
		c.fail(proto.ErrInvalidState)
	}
	for _, h := range p.holdingList {
		h.answer(&Response{Status: Retry})
		p.host.Reserve(-h.bytes)
		h.bytes = 0
	}
	p.endWaits()
}

// execute runs a step. done is not called once the Partition is closed.
func (p *Partition) execute(s *Step, done func(Outcome)) {
	s.Done = func(o Outcome) {
		if o == Unknown && !plantedbug.Is(UnknownIsRejected) {
			p.Close()
		}
		if p.state != closed {
			done(o)
		}
	}
	p.host.Execute(s)
}

// fence responds with a status once a new mutation has committed; see the package comment.
func (p *Partition) fence(status Status, respond func(*Response)) {
	p.host.Execute(&Step{Kind: Resolve, Unblocks: status == Aborted, Done: func(o Outcome) {
		if o != Executed || p.state == closed {
			status = Retry
		}
		respond(p.response(status))
	}})
}

func (p *Partition) after(d time.Duration, fn func()) {
	p.host.After(d, func() {
		if p.state != closed {
			fn()
		}
	})
}

// send passes a request to another partition. done gets Retry in place of no response.
func (p *Partition) send(r *Request, done func(*Response)) {
	r.Timestamp = p.host.Timestamp()
	p.host.Send(r, func(resp *Response) {
		if resp == nil {
			resp = &Response{Status: Retry}
		}
		if p.state != closed && done != nil {
			done(resp)
		}
	})
}

// observe adopts a timestamp of a decided transaction, however far ahead it is.
func (p *Partition) observe(timestamp int64) {
	if plantedbug.Is(IgnoreTimestamps) || plantedbug.Is(IgnoreSkewedTimestamps) && p.host.Skewed(timestamp) {
		return
	}
	p.host.Observe(timestamp)
}

// tryObserve is observe for an undecided transaction, which must fail if it returns false.
func (p *Partition) tryObserve(timestamp int64) bool {
	skewed := p.host.Skewed(timestamp)
	if !skewed && !plantedbug.Is(IgnoreTimestamps) {
		p.host.Observe(timestamp)
	}
	return !skewed
}

func (p *Partition) response(s Status) *Response {
	return &Response{Status: s, Count: p.own.Count, Timestamp: p.host.Timestamp()}
}

// Handle takes a request of another partition, which it may keep. It calls respond once, possibly
// before it returns.
func (p *Partition) Handle(r *Request, respond func(*Response)) {
	switch {
	case p.state != serving || !p.own.Contains(r.Hash):
		respond(&Response{Status: Retry})
	case r.Kind == KindLock:
		p.lock(r, respond)
	case r.Kind == KindRead:
		p.readMore(r, respond)
	case r.Kind == KindPrepare:
		p.prepare(r, respond)
	case r.Kind == KindConfirm:
		respond(p.response(p.confirm(r)))
	case r.Kind == KindCommit:
		p.commit(r, respond)
	case r.Kind == KindAbort:
		p.abort(p.holdings[r.ID])
		respond(p.response(OK))
	case r.Kind == KindProbe:
		respond(p.response(p.holdings[r.ID].probe()))
	case r.Kind == KindQuery:
		p.query(r, respond)
	default:
		respond(p.response(Retry))
	}
}

// startTicking is called when a list has grown.
func (p *Partition) startTicking() {
	if !p.ticking {
		p.ticking = true
		p.after(tickEvery, func() {
			p.ticking = false
			p.check()
		})
	}
}

// check enforces the deadlines, and repeats the messages that may have been lost.
func (p *Partition) check() {
	now := p.host.Now()
	for _, w := range p.waiters {
		p.checkWaiter(w, now)
	}
	for _, h := range p.holdingList {
		p.checkHolding(h, now)
		p.checkDoubt(h, now)
	}
	for _, c := range p.coordinators {
		c.check(now)
	}
	p.checkDecisions(now)
	p.waiters = slices.DeleteFunc(p.waiters, func(w *waiter) bool { return w.resume == nil })
	p.holdingList = slices.DeleteFunc(p.holdingList, func(h *holding) bool { return h.stage == ended })
	p.coordinators = slices.DeleteFunc(p.coordinators, func(c *coordinator) bool { return c.ended })
	if len(p.waiters)+len(p.holdingList)+len(p.coordinators)+len(p.decisionList) > 0 {
		p.startTicking()
	}
}

// Doubt describes an intent that waits for its home, or a decision that waits for a participant.
type Doubt struct {
	Partition int32 // the index of the awaited partition
	Age       time.Duration
	Effects   []byte // of an intent
}

// Doubts returns the intents and decisions of a minimum age.
func (p *Partition) Doubts(age time.Duration) (list []Doubt) {
	now := p.host.Now()
	for _, h := range p.holdingList {
		if d := h.doubt(now); h.stage == prepared && d.Age >= age {
			list = append(list, d)
		}
	}
	for _, d := range p.decisionList {
		if waited := time.Duration(now - d.since); len(d.pending) > 0 && waited >= age {
			list = append(list, Doubt{Partition: d.pending[0].Index, Age: waited})
		}
	}
	return list
}

// Leftover describes the state of a Partition that should have none, or returns "".
func (p *Partition) Leftover() string {
	switch {
	case p.state != serving:
		return "not serving"
	case p.busy+p.doubts > 0 || len(p.locks.hashes)+len(p.locks.clients) > 0 || p.locks.whole.head != nil:
		return "locks"
	case p.coordinating+len(p.running) > 0:
		return "coordinators"
	case len(p.decisions) > 0 || len(p.slots.free) != int(p.slots.highest):
		return "records"
	}
	return ""
}
