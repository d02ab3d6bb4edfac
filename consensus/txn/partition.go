package txn

import (
	"slices"
	"time"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

const (
	// tickInterval is the resolution of deadlines, and the delay for which deletions are gathered.
	tickInterval = 50 * time.Millisecond
	// checkInterval is the age from which a lock, a decision or a request is checked on, and the
	// interval of those checks. They do not wait for each other, because a server may have stopped
	// answering.
	checkInterval = int64(200 * time.Millisecond)
	// inDoubtAge is the age from which an intent is taken to wait for an outage.
	inDoubtAge = time.Second
	// MaxActive bounds each of a partition's coordinators, locking transactions and waiting
	// requests.
	MaxActive = 16384
)

// Partition is the transaction state of a primary, for one reign and one partition count: the
// transactions that it coordinates, and its branches of those that lock its keys. The driver calls
// it, and runs the callbacks of its Host, on one goroutine. All times are Host.Now values.
//
// A branch that has not ended is in either branches or reservations. Until the Partition is closed,
// which is final, a tick is scheduled while any of the four lists has an entry.
type Partition struct {
	// blockers is 0 if no request needs to ask Admits. It counts the branches and the waiters that
	// have not ended, and is positive in any state but stateServing.
	blockers int
	state    state

	host     Host
	stats    *Stats
	ownRange Range
	layout   Layout
	lastID   ID // Its Term is fixed, and its Serial grows with each attempt and each token.

	// An attempt that starts before guardUntil guards its locks, if it has Options.Extended.
	openedAt, guardUntil int64
	// overdueUntil holds, for each bucket of hashes, the latest time at which an overdue branch
	// with an exclusive lock there has ended. It is nil before the first overdue branch ends.
	overdueUntil *[overdueBuckets]int64

	locks lockTable
	slots slotAllocator

	branches map[ID]*branch
	// attempts holds the running attempts of this home. One that commits with participants enters
	// decisions before it leaves attempts, and stays there until its record is deleted.
	attempts  map[ID]*attempt
	decisions map[ID]*decision
	// reservations holds the branches in stageReserved, by Reservation.ID.
	reservations map[uint64]*branch
	// wholeBranches holds the branches that have or await WholePartition.
	wholeBranches []*branch

	// The lists give the tick a reproducible order. It removes the entries that have ended.
	branchList   []*branch
	decisionList []*decision
	coordinators []*coordinator
	waiters      []*waiter

	activeCoordinators, activeWaiters int // They count the list entries that have not ended.
	inDoubtCount                      int // It counts the branches in doubt that have not ended.
	tickScheduled                     bool
}

type state uint8

const (
	stateLoading state = iota
	stateServing
	stateClosed
)

// Open returns a Partition that loads its records. term must be random and not 0.
func Open(host Host, stats *Stats, own Range, term uint64) *Partition {
	p := OpenEmpty(host, stats, own, term)
	if !plantedbug.Is(ServeBeforeLoad) {
		p.state, p.blockers = stateLoading, 1
	}
	p.load()
	return p
}

// OpenEmpty is Open for a primary that has found no record, and has had no transaction since.
func OpenEmpty(host Host, stats *Stats, own Range, term uint64) *Partition {
	return &Partition{
		state: stateServing, host: host, stats: stats, ownRange: own, layout: Layout{ownRange: own}, lastID: ID{Term: term}, locks: newLockTable(),
		branches: map[ID]*branch{}, attempts: map[ID]*attempt{}, decisions: map[ID]*decision{},
		reservations: map[uint64]*branch{}, openedAt: host.Now(),
	}
}

// Range returns the hashes of the partition.
func (p *Partition) Range() Range { return p.ownRange }

// Idle reports whether Admits is true for every request.
func (p *Partition) Idle() bool { return p.blockers == 0 }

// Serving reports whether the records are loaded and the Partition is not closed.
func (p *Partition) Serving() bool { return p.state == stateServing }

// Closed reports whether the Partition must be replaced.
func (p *Partition) Closed() bool { return p.state == stateClosed }

// Unused reports whether it is as OpenEmpty returns it.
func (p *Partition) Unused() bool {
	return p.Idle() && p.slots.highest == 0 && p.lastID.Serial == 0
}

// Complete reports whether the partition's log has its share of every decided transaction.
func (p *Partition) Complete() bool { return p.CompleteAt(p.host.Now()) }

// CompleteAt is Complete for the transactions that were decided before a time of the host's clock.
func (p *Partition) CompleteAt(at int64) bool {
	return p.Serving() && !slices.ContainsFunc(p.branchList, func(b *branch) bool { return b.mayWrite() && b.preparedAt <= at })
}

func (p *Partition) load() {
	s := &Step{Kind: Load}
	p.execute(s, func(o Outcome) {
		if o != Executed {
			p.after(tickInterval, p.load)
			return
		}
		p.slots.load(s.Loaded)
		p.recoverRecords(s.Loaded[min(1, len(s.Loaded)):])
		if p.state == stateLoading {
			p.state = stateServing
			p.blockers--
			p.endWaits()
		}
		p.tick()
	})
}

// recoverRecords takes over the intents and decisions of earlier primaries.
func (p *Partition) recoverRecords(records []Record) {
	var intents []*branch
	for _, record := range records {
		r, _ := decodeRecord(record.Content) // ReadRecords has checked it
		if r.mark == markDecision {
			p.addDecision(r.id, record.Slot, r.participants)
			continue
		}
		// A restore into fewer partitions joins the intents of a transaction.
		b := p.branches[r.id]
		if b == nil {
			b = p.addBranch(r.id, r.home)
			b.stage, b.preparedAt, b.queriedAt, b.overdueAt = stagePrepared, 0, b.createdAt-checkInterval, b.createdAt
			intents = append(intents, b)
		}
		b.deletions, b.effects = append(b.deletions, Record{Slot: record.Slot}), append(b.effects, r.effects...)
		b.locks = append(b.locks, slices.DeleteFunc(r.locks, func(l Lock) bool {
			return !l.whole && !p.ownRange.Contains(l.Hash) || l.whole && plantedbug.Is(ForgetWholeLock)
		})...)
	}
	for _, b := range intents {
		p.enqueueClaim(b)
	}
}

// Close ends all activity. The coordinators fail, and the waiting requests must ask again.
func (p *Partition) Close() {
	if p.state == stateClosed {
		return
	}
	p.state = stateClosed
	p.blockers++
	for _, c := range p.coordinators {
		c.fail(proto.ErrInvalidState)
	}
	for _, b := range p.branchList {
		b.answer(&Response{Status: Retry})
		p.host.Reserve(-b.memoryBytes)
		b.memoryBytes = 0
	}
	p.endWaits()
}

// execute runs a step. done is not called once the Partition is closed.
func (p *Partition) execute(s *Step, done func(Outcome)) {
	s.Done = func(o Outcome) {
		if o == Unknown && !plantedbug.Is(UnknownIsRejected) {
			p.Close()
		}
		if p.state != stateClosed {
			done(o)
		}
	}
	p.host.Execute(s)
}

// respondAfterFence responds with a status once a new mutation has committed; see the package
// comment.
func (p *Partition) respondAfterFence(status Status, respond func(*Response)) {
	p.host.Execute(&Step{Kind: Resolve, Unblocks: status == Aborted, Done: func(o Outcome) {
		if o != Executed || p.state == stateClosed {
			status = Retry
		}
		respond(p.response(status))
	}})
}

func (p *Partition) after(d time.Duration, fn func()) {
	p.host.After(d, func() {
		if p.state != stateClosed {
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
		if p.state != stateClosed && done != nil {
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
	return &Response{Status: s, Count: p.ownRange.Count, Timestamp: p.host.Timestamp()}
}

// Handle takes a request of another partition, which it may keep. It calls respond once, possibly
// before it returns.
func (p *Partition) Handle(r *Request, respond func(*Response)) {
	switch {
	case p.state != stateServing || !p.ownRange.Contains(r.Hash):
		respond(&Response{Status: Retry})
	case r.Kind == KindLock:
		p.handleLock(r, respond)
	case r.Kind == KindRead:
		p.handleRead(r, respond)
	case r.Kind == KindPrepare:
		p.handlePrepare(r, respond)
	case r.Kind == KindConfirm:
		respond(p.response(p.handleConfirm(r)))
	case r.Kind == KindCommit:
		p.handleCommit(r, respond)
	case r.Kind == KindAbort:
		p.abortBranch(p.branches[r.ID])
		respond(p.response(OK))
	case r.Kind == KindProbe:
		respond(p.response(p.branches[r.ID].probeStatus()))
	case r.Kind == KindQuery:
		p.handleQuery(r, respond)
	default:
		respond(p.response(Retry))
	}
}

// startTicking is called when a list has grown.
func (p *Partition) startTicking() {
	if !p.tickScheduled {
		p.tickScheduled = true
		p.after(tickInterval, func() {
			p.tickScheduled = false
			p.tick()
		})
	}
}

// tick enforces the deadlines, and repeats the messages that may have been lost.
func (p *Partition) tick() {
	now := p.host.Now()
	for _, w := range p.waiters {
		p.checkWaiter(w, now)
	}
	for _, b := range p.branchList {
		p.checkBranch(b, now)
		p.markIfInDoubt(b, now)
	}
	for _, c := range p.coordinators {
		c.check(now)
	}
	p.checkDecisions(now)
	p.waiters = slices.DeleteFunc(p.waiters, func(w *waiter) bool { return w.resume == nil })
	p.branchList = slices.DeleteFunc(p.branchList, func(b *branch) bool { return b.stage == stageEnded })
	p.coordinators = slices.DeleteFunc(p.coordinators, func(c *coordinator) bool { return c.hasEnded })
	if len(p.waiters)+len(p.branchList)+len(p.coordinators)+len(p.decisionList) > 0 {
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
	for _, b := range p.branchList {
		if d := b.doubt(now); b.stage == stagePrepared && d.Age >= age {
			list = append(list, d)
		}
	}
	for _, d := range p.decisionList {
		if waited := time.Duration(now - d.createdAt); len(d.unacknowledged) > 0 && waited >= age {
			list = append(list, Doubt{Partition: d.unacknowledged[0].Index, Age: waited})
		}
	}
	return list
}

// Leftover describes the state of a Partition that should have none, or returns "".
func (p *Partition) Leftover() string {
	switch {
	case p.state != stateServing:
		return "not serving"
	case p.blockers+p.inDoubtCount > 0 || len(p.locks.byHash)+len(p.locks.byClient) > 0 || p.locks.wholePartition.head != nil:
		return "locks"
	case p.activeCoordinators+len(p.attempts) > 0:
		return "coordinators"
	case len(p.decisions) > 0 || len(p.slots.free) != int(p.slots.highest):
		return "records"
	}
	return ""
}
