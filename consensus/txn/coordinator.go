package txn

import (
	"cmp"
	"slices"
	"time"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// The pause between attempts doubles from minBackoff to maxBackoff.
const (
	minBackoff = 2 * time.Millisecond
	maxBackoff = 100 * time.Millisecond
)

// MaxLockRound bounds the requests for locks that a transaction has in flight, so that a host can
// limit their total without refusing a wide transaction for ever.
const MaxLockRound = 1024

// Options are the terms of a transaction.
type Options struct {
	// Age is how long its client has waited.
	Age time.Duration
	// Deadline is the time of the host's clock by which it must have its locks.
	Deadline int64
	// MaxResults bounds the bytes that it reads between two evaluations; 0: no limit.
	MaxResults int
	// Extended says that all servers know reservations, and guarded, further and whole locks.
	Extended    bool
	Reservation Reservation
}

// coordinator drives a client's transaction at its home, one attempt at a time. The client is
// answered once: by Transaction.Fail, or by the host in the Decide step.
type coordinator struct {
	Options
	p       *Partition
	t       Transaction // t is nil once hasEnded is set.
	beganAt int64       // beganAt is the Host.Now value at Begin.
	attempt *attempt    // attempt is nil between attempts.
	// backoff is the delay of the next restart that needs one. Each such restart doubles it, and a
	// Misrouted response resets it.
	backoff time.Duration
	// locksOneByOne requests the locks of one partition at a time, so that each request may wait. A
	// Conflict response sets it, and a Misrouted response clears it.
	locksOneByOne bool
	// guardsLocks makes reads wait for the exclusive locks from their grant on. It is set once an
	// expiry has overtaken this or a recent transaction, and needs Options.Extended.
	guardsLocks bool
	// isDeciding is set when the Decide step is submitted. Only the host answers the client then.
	isDeciding, hasEnded bool
}

// attempt is a run of the protocol. It locks and prepares a partition at most once, so a delayed
// message of one attempt cannot disturb the next. endAttempt releases its locks and its memory.
type attempt struct {
	id    ID
	parts []Part // parts has those of Divide in lock order, and then those that Evaluate has added.
	home  *Part  // home points into parts.
	// pendingRequests counts the requests of the current round that have not succeeded, plus one
	// while sendRound is sending them.
	pendingRequests int
	checkedAt       int64 // checkedAt is the Host.Now value when they were last sent or probed.
	hasAllLocks     bool  // It has the locks of Divide.
	hasFurtherLocks bool  // It has requested others since.
	resultBytes     int   // resultBytes is the memory reserved for the next evaluation's results.
}

// Begin starts a transaction.
func (p *Partition) Begin(t Transaction, o Options) {
	switch {
	case p.state != stateServing:
		t.Fail(proto.ErrInvalidState)
	case p.activeCoordinators >= MaxActive:
		t.Fail(proto.ErrBusy)
	default:
		if !o.Extended {
			o.Reservation = Reservation{}
		}
		c := &coordinator{Options: o, p: p, t: t, beganAt: p.host.Now(), backoff: minBackoff}
		p.coordinators = append(p.coordinators, c)
		p.activeCoordinators++
		p.startTicking()
		c.startAttempt()
	}
}

func (c *coordinator) startAttempt() {
	p := c.p
	if c.hasEnded || c.endIfAbandoned() {
		return
	}
	p.lastID.Serial++
	a := &attempt{id: p.lastID}
	c.guardsLocks = c.Extended && (c.guardsLocks || p.host.Now() < p.guardUntil)
	c.attempt, p.attempts[a.id] = a, a
	c.t.Divide(p.layout.snapshot(), func(parts []Part) {
		if c.attempt != a {
			return
		}
		slices.SortFunc(parts, func(x, y Part) int { return cmp.Compare(x.Range.lockOrder(), y.Range.lockOrder()) })
		home := c.homeIndex(parts)
		if home < 0 {
			c.fail(proto.ErrParentPartitionMisused)
			return
		}
		a.parts, a.home = parts, &parts[home]
		c.lockFrom(a, 0)
	})
}

func (c *coordinator) homeIndex(parts []Part) int {
	return slices.IndexFunc(parts, func(part Part) bool { return part.Range == c.p.ownRange })
}

// endIfAbandoned ends a transaction whose client has left while it lacked a lock. That client may
// have written the key again, and the transaction would undo the newer write. One that meets no
// fault and no long wait goes on, like any other write whose client does not read the reply.
func (c *coordinator) endIfAbandoned() bool {
	waited := c.backoff > minBackoff || c.p.host.Now()-c.beganAt >= checkInterval
	if !waited || !c.t.Abandoned() || plantedbug.Is(OutliveClient) {
		return false
	}
	c.fail(proto.ErrBusy)
	return true
}

// lockFrom requests the locks of the parts from an index on. A request may wait only if it is the
// only one, because no later partition is locked then. That costs no time for the home or for the
// last of the others.
func (c *coordinator) lockFrom(a *attempt, from int) {
	rest := a.parts[from:]
	if len(rest) == 0 {
		a.hasAllLocks = true
		if !c.endIfAbandoned() {
			c.evaluate(a)
		}
		return
	}
	// A deposed home would keep taking locks, each of which lasts until its participant asks.
	if !c.p.host.Leased() && !plantedbug.Is(LockWithoutLease) {
		c.restart(c.backoff)
		return
	}
	remote := len(rest)
	if a.home.Range.lockOrder() >= rest[0].Range.lockOrder() {
		remote--
	}
	wait := time.Duration(max(c.Deadline-c.p.host.Now(), 1))
	if c.locksOneByOne || remote <= 1 || &rest[0] == a.home {
		rest = rest[:1]
	} else if !plantedbug.Is(WaitOutOfOrder) {
		rest, wait = rest[:min(len(rest), MaxLockRound)], 0
	}
	c.sendRound(a, rest, func(part *Part) *Request {
		return c.lockRequest(part.Range, part.Locks, part.Reads, wait)
	}, func() { c.lockFrom(a, from+len(rest)) })
}

func (c *coordinator) lockRequest(r Range, locks []Lock, reads []byte, wait time.Duration) *Request {
	return &Request{
		Kind: KindLock, Count: r.Count, Home: c.p.ownRange.Index, Locks: locks, Wait: wait, Age: c.Age + time.Duration(c.p.host.Now()-c.beganAt),
		Payload: reads, Guard: c.guardsLocks, Reservation: c.Reservation,
	}
}

// evaluate follows the locks, and each round of further reads.
func (c *coordinator) evaluate(a *attempt) {
	c.t.Evaluate(a.parts, func(added ...Part) {
		c.releaseResults(a)
		if c.attempt != a {
			return
		}
		if len(added) > 0 {
			a.parts = append(a.parts, added...)
			a.home = &a.parts[c.homeIndex(a.parts)]
		}
		readsMore := slices.ContainsFunc(a.parts, func(part Part) bool { return len(part.More) > 0 })
		switch {
		case slices.ContainsFunc(a.parts, func(part Part) bool { return part.Stale }), len(added) > MaxLockRound,
			!readsMore && c.expiredDuringLocking(a):
			c.restart(0)
		case !readsMore:
			c.prepare(a)
		case c.p.host.Now() >= c.Deadline:
			c.fail(proto.ErrBusy)
		case len(added) > 0 && !c.p.host.Leased(): // as in lockFrom
			c.restart(c.backoff)
		default:
			c.sendRound(a, a.parts, c.furtherRequest, func() { c.evaluate(a) })
		}
	})
}

// reserveResult returns the response that takes the place of one with a result. Each of many
// participants could otherwise send as much as the whole transaction may read.
func (c *coordinator) reserveResult(r *Response) *Response {
	switch a := c.attempt; {
	case c.MaxResults > 0 && a.resultBytes+len(r.Result) > c.MaxResults:
		return &Response{Status: Oversized}
	case !c.p.host.Reserve(len(r.Result)):
		return c.p.refusalResponse(proto.ErrBusy)
	default:
		a.resultBytes += len(r.Result)
		return r
	}
}

func (c *coordinator) releaseResults(a *attempt) {
	c.p.host.Reserve(-a.resultBytes)
	a.resultBytes = 0
}

// furtherRequest returns the request for Part.More, or nil. Its locks do not wait, because they are
// out of order.
func (c *coordinator) furtherRequest(part *Part) *Request {
	reads, locks := part.More, part.MoreLocks
	part.More, part.MoreLocks, part.Result = nil, nil, nil
	c.attempt.hasFurtherLocks = c.attempt.hasFurtherLocks || len(locks) > 0
	switch {
	case len(reads) == 0:
		return nil
	case part.token != 0:
		return &Request{Kind: KindRead, Token: part.token, Locks: locks, Payload: reads}
	case plantedbug.Is(WaitForFurtherLocks):
		return c.lockRequest(part.Range, locks, reads, time.Duration(c.Deadline-c.p.host.Now()))
	}
	return c.lockRequest(part.Range, locks, reads, 0)
}

// sendRound sends each part its request, unless that is nil, and calls then if all of them succeed.
func (c *coordinator) sendRound(a *attempt, parts []Part, request func(*Part) *Request, then func()) {
	p := c.p
	a.pendingRequests, a.checkedAt = 1, p.host.Now()
	arrived := func() {
		if a.pendingRequests--; a.pendingRequests == 0 && c.attempt == a {
			then()
		}
	}
	for i := 0; i < len(parts) && c.attempt == a; i++ {
		part := &parts[i]
		r := request(part)
		if r == nil {
			continue
		}
		r.ID, r.Hash = a.id, uint64(part.Range.Index)
		part.needsAbort, part.awaitsResponse = true, true
		part.requestCount++
		a.pendingRequests++
		done := func(resp *Response) {
			part.awaitsResponse = false
			if resp.Status == Misrouted && resp.Count > 0 { // also after the attempt has ended
				p.layout.learnCount(part.Range, resp.Count)
			}
			if c.attempt == a {
				if c.handleResponse(part, r.Kind, resp) {
					arrived()
				}
			} else if r.Kind == KindLock && resp.Status == OK && !plantedbug.Is(KeepLateGrants) {
				// The first abort may have overtaken the request.
				p.send(&Request{Kind: KindAbort, ID: a.id, Hash: r.Hash}, nil)
			}
		}
		if part == a.home {
			p.Handle(r, done)
		} else {
			p.send(r, done)
		}
	}
	arrived()
}

// handleResponse takes a response, and ends the attempt unless that is a success.
func (c *coordinator) handleResponse(part *Part, kind Kind, r *Response) bool {
	p := c.p
	if r.Status == OK && kind == KindPrepare && !p.tryObserve(r.Timestamp) {
		r = &Response{Status: Skewed}
	}
	if r.Status == OK && len(r.Result) > 0 {
		r = c.reserveResult(r)
	}
	switch r.Status {
	case OK:
		if kind == KindLock || kind == KindRead {
			part.token, part.Result = r.Token, r.Result
		}
		part.needsAbort = kind != KindConfirm
		return true
	case Conflict:
		part.needsAbort, c.locksOneByOne = false, true
		c.restart(0)
	case Misrouted:
		// During a split many counts may be wrong, which a round of all parts corrects at once.
		c.locksOneByOne, c.backoff = false, minBackoff
		c.restart(c.backoff)
	case Refused:
		c.fail(r.Err)
	case Failed, Skewed, Oversized:
		// An earlier request with the client's ID may have committed, so the receipts have a say.
		c.endAttempt()
		c.t.Reject(r)
		c.submitDecideStep(&Step{}, func(Outcome) {})
	default:
		c.restart(c.backoff)
	}
	return false
}

// prepare follows the evaluation.
func (c *coordinator) prepare(a *attempt) {
	writes := slices.ContainsFunc(a.parts, func(part Part) bool { return len(part.Writes) > 0 })
	var participants []Range
	lifetime := c.lifetime()
	c.sendRound(a, a.parts, func(part *Part) *Request {
		part.Result = nil
		switch {
		case part == a.home, !writes && plantedbug.Is(SkipConfirmation):
			return nil
		case !writes, len(part.Writes) == 0 && plantedbug.Is(ReadLocksInMemory):
			return &Request{Kind: KindConfirm, Token: part.token}
		}
		participants = append(participants, part.Range)
		return &Request{Kind: KindPrepare, Token: part.token, Payload: part.Writes, Lifetime: lifetime}
	}, func() { c.commit(a, participants) })
}

// commit decides an attempt whose participants are prepared. A transaction without writes has none.
func (c *coordinator) commit(a *attempt, participants []Range) {
	p := c.p
	s := &Step{Payload: a.home.Writes}
	writes := len(participants)+len(s.Payload) > 0
	switch left, limited := c.t.Lifetime(); {
	case !writes || !limited:
	case c.waitsForReadLeases(a, left):
		p.after(readLeasePoll, func() {
			if c.attempt == a {
				c.commit(a, participants)
			}
		})
		return
	case !c.precedesExpiry(a, left):
		c.guardsLocks = true
		c.restart(0)
		return
	}
	if len(participants) > 0 {
		s.Records = p.slots.allocate(encodeDecision(a.id, participants))
	}
	c.submitDecideStep(s, func(o Outcome) {
		if len(participants) > 0 {
			p.slots.finishAllocation(s.Records, o == Executed)
			if o == Executed {
				p.stats.Commits++
				for i := range a.parts {
					a.parts[i].needsAbort = &a.parts[i] == a.home
				}
				p.announce(p.addDecision(a.id, s.Records[0].Slot, participants))
			}
		}
		if !writes {
			p.reserveOrRelease(p.branches[a.id])
		}
		c.endAttempt() // after a commit, only the home's locks are left
	})
}

func (c *coordinator) submitDecideStep(s *Step, done func(Outcome)) {
	s.Kind, s.Transaction, c.isDeciding = Decide, c.t, true
	c.p.execute(s, func(o Outcome) {
		done(o)
		c.end()
	})
}

// endAttempt ends the attempt, if there is one, and releases its locks, intents and memory. A
// participant that misses the message finds out by its query.
func (c *coordinator) endAttempt() {
	p, a := c.p, c.attempt
	if a == nil {
		return
	}
	c.attempt = nil
	delete(p.attempts, a.id)
	if !plantedbug.Is(KeepResults) {
		c.releaseResults(a)
	}
	for i := range a.parts {
		if part := &a.parts[i]; part.needsAbort && part != a.home {
			p.send(&Request{Kind: KindAbort, ID: a.id, Hash: uint64(part.Range.Index)}, nil)
		}
	}
	if p.state != stateClosed {
		p.abortBranch(p.branches[a.id])
	}
}

func (c *coordinator) restart(delay time.Duration) {
	p := c.p
	if p.host.Now()+int64(delay) >= c.Deadline {
		c.fail(proto.ErrBusy)
		return
	}
	c.endAttempt()
	p.stats.Restarts++
	if delay > 0 {
		c.backoff = min(2*delay, maxBackoff)
	}
	p.after(delay, c.startAttempt)
}

// fail answers the client with an error, unless the decision is on its way to the log.
func (c *coordinator) fail(code proto.ErrCode) {
	if c.hasEnded || c.isDeciding && !plantedbug.Is(AbortAfterDecision) {
		return
	}
	c.endAttempt()
	if !c.isDeciding {
		c.t.Fail(code)
	}
	c.end()
}

func (c *coordinator) end() {
	c.hasEnded, c.t = true, nil
	c.p.activeCoordinators--
}

// check probes the participants that have not responded for a while. Their primary may have stopped
// answering, and the transaction would then keep its other locks long after the failover.
func (c *coordinator) check(now int64) {
	a := c.attempt
	if a == nil || !a.hasAllLocks && c.endIfAbandoned() || a.pendingRequests == 0 || now-a.checkedAt < checkInterval {
		return
	}
	a.checkedAt = now
	for i := range a.parts {
		if part := &a.parts[i]; part.awaitsResponse && part != a.home {
			round := part.requestCount
			c.p.send(&Request{Kind: KindProbe, ID: a.id, Hash: uint64(part.Range.Index)}, func(r *Response) {
				if r.Status == Missing && c.attempt == a && part.awaitsResponse && part.requestCount == round {
					c.restart(c.backoff)
				}
			})
		}
	}
}
