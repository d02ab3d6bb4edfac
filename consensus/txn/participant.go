package txn

import (
	"math"
	"slices"
	"time"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// branch is the state of an attempt at one partition, which may be its home: its locks, and later
// its intent. It lasts from the request for the locks, or from the loading of the intent, until
// their release. Once the intent is committed to the log, only the home's outcome ends the branch.
type branch struct {
	id    ID
	home  int32 // home is the index of the coordinating partition.
	stage stage
	// token identifies the grant of the locks, and a further read, a prepare or a confirmation must
	// name it. It is 0 until the first reads are complete, and for a loaded intent.
	token uint64
	claim claim
	// otherClaims are granted, and hold its further locks and those of the reservations that it has
	// taken over.
	otherClaims []*claim
	locks       []Lock
	// isGuarded makes reads wait for the exclusive locks although there is no intent. It is set by
	// Request.Guard, or at the home before a decision that an expiry could overtake.
	isGuarded   bool
	reservation reservationState

	deletions    []Record  // deletions has the records that delete the intent, once that exists.
	effects      []byte    // effects has the writes that a commit applies, from stagePrepared on.
	blockedReads []*waiter // blockedReads may still list reads whose wait has ended.

	respond        func(*Response) // respond answers the request in progress, or is nil.
	isLocal        bool            // The coordinator is this Partition, so no query is sent.
	abortRequested bool            // An abort came in stagePreparing, and follows that step.
	inDoubt        bool            // The intent has waited for inDoubtAge. It is never cleared.
	memoryBytes    int             // memoryBytes is the memory that the host has reserved for it.

	// These are Host.Now values. preparedAt is the start of the Prepare step, and 0 before that or
	// for a loaded intent. queriedAt starts the interval until the next query to the home.
	// lockDeadline ends the wait in stageQueued. From overdueAt on, a record that the transaction
	// has found alive may have expired. It starts as createdAt for guarded locks and for a loaded
	// intent, and otherwise as the constant never; setLifetime replaces it.
	createdAt, preparedAt, queriedAt, lockDeadline, overdueAt int64
}

// stage is the progress of a branch. The code compares stages, so their order matters.
type stage uint8

const (
	stageQueued    stage = iota // It waits for its locks.
	stageReading                // It has its locks, and a Read step is in progress.
	stageLocked                 // It waits for the next request of the home.
	stageReserved               // Its transaction has ended, and a Reservation keeps the locks.
	stagePreparing              // Its intent is being replicated.
	stagePrepared               // Its intent waits for the outcome.
	stageResolving              // Its intent is being deleted. A failure returns to stagePrepared.
	stageEnded
)

const never = math.MaxInt64

// LockBytes estimates the memory of a lock, with its entry and its queue.
const LockBytes = 160

// hasIntent reports whether the transaction may be committed without this partition's knowledge.
func (b *branch) hasIntent() bool { return b.stage >= stagePreparing && b.stage != stageEnded }

// mayWrite reports whether it has an intent that may have effects.
func (b *branch) mayWrite() bool {
	return b.hasIntent() && (b.stage == stagePreparing || len(b.effects) > 0)
}

func (b *branch) blocksReads() bool {
	return b.mayWrite() || b.isGuarded && (b.stage == stageReading || b.stage == stageLocked)
}

func isWhole(locks []Lock) bool { return len(locks) > 0 && locks[0].whole }

func (b *branch) doubt(now int64) Doubt {
	return Doubt{Partition: b.home, Age: time.Duration(now - max(b.createdAt, b.preparedAt)), Effects: b.effects}
}

// answer responds to the request in progress, if there is one.
func (b *branch) answer(r *Response) {
	if respond := b.respond; respond != nil {
		b.respond = nil
		respond(r)
	}
}

// probeStatus returns Missing unless a response is still to come. A branch alone does not show
// that: it may be an inherited intent, or its response may be lost. b may be nil.
func (b *branch) probeStatus() Status {
	if b == nil || b.respond == nil && !plantedbug.Is(ProbeFindsIntent) {
		return Missing
	}
	return Retry
}

func (p *Partition) addBranch(id ID, home int32) *branch {
	now := p.host.Now()
	b := &branch{id: id, home: home, createdAt: now, queriedAt: now, overdueAt: never}
	p.branches[id], p.branchList = b, append(p.branchList, b)
	p.blockers++
	p.startTicking()
	return b
}

func (p *Partition) enqueueClaim(b *branch) {
	b.claim.branch = b
	locks, whole := b.locks, isWhole(b.locks)
	if whole {
		locks, p.wholeBranches = nil, append(p.wholeBranches, b)
	}
	p.locks.enqueue(&b.claim, locks)
	b.claim.join(&p.locks.wholePartition, whole)
}

func (p *Partition) refusalResponse(code proto.ErrCode) *Response {
	r := p.response(Refused)
	r.Err = code
	return r
}

// failureResponse returns the response after a step that was not executed.
func (p *Partition) failureResponse(s *Step, o Outcome) *Response {
	r := p.response(Retry)
	if o == Invalid {
		r.Status, r.Result = Failed, s.Result
	} else if s.Err != proto.ErrOK {
		r.Status, r.Err = Refused, s.Err
	}
	return r
}

func (p *Partition) handleLock(r *Request, respond func(*Response)) {
	// With another count, two requests of a transaction could meet in one partition and deadlock,
	// or one could lock the keys of the other half.
	if r.Count != p.ownRange.Count && !plantedbug.Is(LockAnyCount) {
		respond(p.response(Misrouted))
		return
	}
	if p.branches[r.ID] != nil {
		respond(p.response(Retry))
		return
	}
	if p.reservations[r.Reservation.ID] == nil && p.failsOnConflict(r) {
		respond(p.response(Conflict))
		return
	}
	bytes := len(r.Payload) + LockBytes*len(r.Locks)
	if len(p.branches) >= MaxActive || p.wouldStall(r.Locks) || !p.host.Reserve(bytes) {
		respond(p.refusalResponse(proto.ErrBusy))
		return
	}
	b := p.addBranch(r.ID, r.Home)
	b.locks, b.respond, b.memoryBytes, b.lockDeadline = slices.Clip(r.Locks), respond, bytes, b.createdAt+int64(r.Wait)
	b.isLocal = r.ID.Term == p.lastID.Term
	b.claim.clientBeganAt, b.isGuarded, b.reservation.Reservation = b.createdAt-int64(r.Age), r.Guard, r.Reservation
	if b.isGuarded { // its lifetime is unknown until the prepare
		b.overdueAt = b.createdAt
	}
	if p.reservations[r.Reservation.ID] != nil {
		if p.takeOverReservation(b) {
			p.executeReads(b, r.Payload)
			return
		}
		if p.failsOnConflict(r) {
			p.releaseBranch(b, p.response(Conflict))
			return
		}
	}
	p.enqueueClaim(b)
	b.claim.overtakeYounger()
	if b.claim.blockedEntries == 0 {
		p.executeReads(b, r.Payload)
		return
	}
	b.claim.onGranted = func() {
		p.countWait(b.createdAt)
		p.executeReads(b, r.Payload)
	}
}

// wouldStall reports whether waiting for some locks would hold back all writes during an outage.
func (p *Partition) wouldStall(locks []Lock) bool { return isWhole(locks) && p.inDoubtCount > 0 }

// failsOnConflict counts a request for locks that are taken, and reports whether it must not wait.
func (p *Partition) failsOnConflict(r *Request) bool {
	if p.locks.admits(r.Locks) && p.locks.wholePartition.admits(isWhole(r.Locks)) {
		return false
	}
	p.stats.Conflicts++
	return r.Wait <= 0
}

func (p *Partition) countWait(since int64) {
	p.stats.Waits++
	p.stats.WaitNanos += uint64(p.host.Now() - since)
}

// executeReads completes a grant, or a further read.
func (p *Partition) executeReads(b *branch, reads []byte) {
	if p.state == stateClosed {
		return
	}
	b.stage = stageReading
	if b.reliesOnGuard() && !p.host.EndsReadLeasesBy(p.host.Now()) {
		p.after(readLeasePoll, func() {
			if b.stage == stageReading {
				p.executeReads(b, reads)
			}
		})
		return
	}
	s := &Step{Kind: Read, Payload: reads}
	done := func(o Outcome) {
		switch {
		case b.stage == stageEnded:
		case o != Executed:
			p.releaseBranch(b, p.failureResponse(s, o))
		default:
			b.stage = stageLocked
			if b.token == 0 {
				p.lastID.Serial++
				b.token = max(p.lastID.Term+p.lastID.Serial, 1)
			}
			r := p.response(OK)
			r.Token, r.Result = b.token, s.Result
			b.answer(r)
		}
	}
	if len(reads) == 0 { // its writes follow the earlier ones in the log
		done(Executed)
	} else {
		p.execute(s, done)
	}
}

// releaseBranch ends a branch that has no intent, and answers its request in progress. r may be
// nil.
func (p *Partition) releaseBranch(b *branch, r *Response) {
	p.removeBranch(b)
	p.unblockReads(b)
	for _, c := range b.otherClaims {
		p.locks.release(c)
	}
	p.locks.release(&b.claim)
	if r == nil && b.respond != nil {
		r = p.response(Retry)
	}
	b.answer(r)
}

// removeBranch ends a branch, but not its claims.
func (p *Partition) removeBranch(b *branch) {
	p.noteOverdue(b)
	if b.stage == stageReserved {
		delete(p.reservations, b.reservation.ID)
	} else {
		delete(p.branches, b.id)
	}
	if b.inDoubt {
		p.inDoubtCount--
	}
	if isWhole(b.locks) {
		p.wholeBranches = slices.DeleteFunc(p.wholeBranches, func(other *branch) bool { return other == b })
	}
	p.blockers--
	p.host.Reserve(-b.memoryBytes)
	b.stage, b.memoryBytes, b.locks, b.effects = stageEnded, 0, nil, nil
}

func (p *Partition) unblockReads(b *branch) {
	for _, w := range takeAll(&b.blockedReads) {
		p.unblockRead(w)
	}
}

// intactBranch returns the branch that a request names, if its locks have lasted since the grant.
func (p *Partition) intactBranch(r *Request) *branch {
	if b := p.branches[r.ID]; b != nil && b.stage == stageLocked && (b.token == r.Token || plantedbug.Is(IgnoreToken)) {
		return b
	}
	return nil
}

func (p *Partition) handleRead(r *Request, respond func(*Response)) {
	b := p.intactBranch(r)
	if b == nil {
		respond(p.response(Retry))
		return
	}
	b.respond = respond
	if refusal := p.addLocks(b, r.Locks); refusal != nil {
		p.releaseBranch(b, refusal)
		return
	}
	p.executeReads(b, r.Payload)
}

// addLocks gives a branch further locks at once, or returns the reason why it cannot.
func (p *Partition) addLocks(b *branch, locks []Lock) (refusal *Response) {
	if len(locks) == 0 {
		return nil
	}
	if !p.host.Reserve(LockBytes * len(locks)) {
		return p.refusalResponse(proto.ErrBusy)
	}
	b.memoryBytes += LockBytes * len(locks)
	c := &claim{branch: b}
	if !p.locks.extend(c, locks, b) && !plantedbug.Is(IgnoreFurtherConflict) {
		p.stats.Conflicts++
		return p.response(Conflict)
	}
	b.otherClaims = append(b.otherClaims, c)
	if !plantedbug.Is(FurtherLocksInMemory) {
		b.locks = append(b.locks, locks...)
	}
	return nil
}

func (p *Partition) handleConfirm(r *Request) Status {
	b := p.intactBranch(r)
	if b == nil {
		return Retry
	}
	leased := p.host.Leased() || plantedbug.Is(ConfirmWithoutLease)
	p.reserveOrRelease(b)
	if !leased {
		return Retry
	}
	return OK
}

func (p *Partition) handlePrepare(r *Request, respond func(*Response)) {
	b := p.intactBranch(r)
	if b == nil {
		respond(p.response(Retry))
		return
	}
	b.respond = respond
	if !p.tryObserve(r.Timestamp) {
		p.releaseBranch(b, p.response(Skewed))
		return
	}
	if !p.host.Reserve(2 * len(r.Payload)) { // the writes and the effects
		p.releaseBranch(b, p.refusalResponse(proto.ErrBusy))
		return
	}
	b.stage, b.preparedAt, b.memoryBytes = stagePreparing, p.host.Now(), b.memoryBytes+2*len(r.Payload)
	b.setLifetime(r.Lifetime)
	if len(b.otherClaims) > 0 { // a repeated request adds its locks again
		b.locks = Distinct(slices.Clone(b.locks))
	}
	s := &Step{Kind: Prepare, Payload: r.Payload, Records: p.slots.allocate(encodeIntentHeader(b.id, b.home, b.locks))}
	p.execute(s, func(o Outcome) {
		p.slots.finishAllocation(s.Records, o == Executed)
		if o != Executed {
			p.releaseBranch(b, p.failureResponse(s, o))
			return
		}
		b.stage, b.deletions, b.effects = stagePrepared, []Record{{Slot: s.Records[0].Slot}}, s.Result
		b.answer(p.response(OK))
		if b.abortRequested {
			p.abortBranch(b)
		}
	})
}

func (p *Partition) handleCommit(r *Request, respond func(*Response)) {
	switch b := p.branches[r.ID]; {
	case b != nil && b.stage == stagePrepared:
		b.respond = respond
		p.observe(r.Timestamp)
		p.resolveIntent(b, true)
	case b != nil && b.hasIntent():
		respond(p.response(Retry))
	case plantedbug.Is(AcknowledgeWithoutFence):
		respond(p.response(OK))
	default:
		p.respondAfterFence(OK, respond)
	}
}

// abortBranch ends the branch of a transaction that will never commit. b may be nil.
func (p *Partition) abortBranch(b *branch) {
	switch {
	case b == nil, b.stage >= stageResolving, b.stage == stageReserved:
	case b.stage == stagePreparing:
		b.abortRequested = true
	case b.stage == stagePrepared:
		p.resolveIntent(b, false)
	default:
		p.releaseBranch(b, nil)
	}
}

// resolveIntent deletes an intent. If that fails, the next query repeats it.
func (p *Partition) resolveIntent(b *branch, commit bool) {
	b.stage = stageResolving
	s := &Step{Kind: Resolve, Records: slices.Clone(b.deletions), Unblocks: true}
	if commit {
		s.Payload = b.effects
	}
	p.execute(s, func(o Outcome) {
		if o != Executed {
			b.stage = stagePrepared
			b.answer(p.response(Retry))
			return
		}
		p.slots.release(s.Records)
		if s.Degraded { // this may be the only copy of the effects, so the decision must stay
			p.releaseBranch(b, nil)
		} else {
			p.releaseBranch(b, p.response(OK))
		}
	})
}

// checkBranch asks the home about a branch that has lasted for a while. That includes the queued
// ones: otherwise those of a dead home would each hold the lock for a further interval.
func (p *Partition) checkBranch(b *branch, now int64) {
	if b.stage == stageQueued && (now >= b.lockDeadline || p.wouldStall(b.locks)) && p.state != stateClosed {
		p.stats.Timeouts++
		p.countWait(b.createdAt)
		p.releaseBranch(b, nil)
	}
	if b.stage >= stageResolving || b.stage == stageReserved || b.isLocal || now-b.queriedAt < checkInterval || plantedbug.Is(KeepOrphanedLocks) && !b.hasIntent() {
		return
	}
	b.queriedAt = now
	p.send(&Request{Kind: KindQuery, ID: b.id, Hash: uint64(b.home), Prepared: b.hasIntent()}, func(r *Response) {
		switch {
		case r.Status == Running:
		case r.Status == Committed && b.stage == stagePrepared:
			p.observe(r.Timestamp)
			p.resolveIntent(b, true)
		case r.Status == Aborted, !b.hasIntent(), plantedbug.Is(IntentsExpire):
			p.abortBranch(b)
		}
	})
}
