package txn

import (
	"cmp"
	"slices"
	"time"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// The pause between attempts doubles from firstPause to lastPause.
const (
	firstPause = 2 * time.Millisecond
	lastPause  = 100 * time.Millisecond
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
	// Extended says that all servers know guarded locks and reservations.
	Extended    bool
	Reservation Reservation
}

// coordinator drives a client's transaction at its home.
type coordinator struct {
	Options
	p       *Partition
	t       Transaction
	began   int64    // by the host's clock
	attempt *attempt // nil between attempts
	pause   time.Duration
	// ordered is set after a conflict: the locks are then requested one partition at a time.
	ordered bool
	// guarded makes reads wait for its locks; see expiry.go.
	guarded bool
	// decided means that the host has taken over the client's reply.
	decided, ended bool
}

// attempt is a run of the protocol. It locks and prepares a partition at most once, so a delayed
// message of one attempt cannot disturb the next. Its locks and its memory end in abort.
type attempt struct {
	id      ID
	parts   []Part // in the order of locking
	home    *Part
	pending int   // requests that await their response
	checked int64 // when they were last sent or probed
	locked  bool  // it has got all its locks
	results int   // bytes that are reserved for the results of the next evaluation
}

// Begin starts a transaction.
func (p *Partition) Begin(t Transaction, o Options) {
	switch {
	case p.state != serving:
		t.Fail(proto.ErrInvalidState)
	case p.coordinating >= MaxActive:
		t.Fail(proto.ErrBusy)
	default:
		if !o.Extended {
			o.Reservation = Reservation{}
		}
		c := &coordinator{Options: o, p: p, t: t, began: p.host.Now(), pause: firstPause}
		p.coordinators = append(p.coordinators, c)
		p.coordinating++
		p.startTicking()
		c.start()
	}
}

func (c *coordinator) start() {
	p := c.p
	if c.ended || c.endIfAbandoned() {
		return
	}
	p.last.Serial++
	a := &attempt{id: p.last}
	c.guarded = c.Extended && (c.guarded || p.host.Now() < p.guardUntil)
	c.attempt, p.running[a.id] = a, a
	c.t.Divide(p.layout.snapshot(), func(parts []Part) {
		if c.attempt != a {
			return
		}
		slices.SortFunc(parts, func(x, y Part) int { return cmp.Compare(x.Range.rank(), y.Range.rank()) })
		home := slices.IndexFunc(parts, func(part Part) bool { return part.Range == p.own })
		if home < 0 {
			c.fail(proto.ErrParentPartitionMisused)
			return
		}
		a.parts, a.home = parts, &parts[home]
		c.lockFrom(a, 0)
	})
}

// endIfAbandoned ends a transaction whose client has left while it lacked a lock. That client may
// have written the key again, and the transaction would undo the newer write. One that meets no
// fault and no long wait goes on, like any other write whose client does not read the reply.
func (c *coordinator) endIfAbandoned() bool {
	waited := c.pause > firstPause || c.p.host.Now()-c.began >= askEvery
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
		a.locked = true
		if !c.endIfAbandoned() {
			c.evaluate(a)
		}
		return
	}
	// A deposed home would keep taking locks, each of which lasts until its participant asks.
	if !c.p.host.Leased() && !plantedbug.Is(LockWithoutLease) {
		c.restart(c.pause)
		return
	}
	remote := len(rest)
	if a.home.Range.rank() >= rest[0].Range.rank() {
		remote--
	}
	now := c.p.host.Now()
	wait, age := time.Duration(max(c.Deadline-now, 1)), c.Age+time.Duration(now-c.began)
	if c.ordered || remote <= 1 || &rest[0] == a.home {
		rest = rest[:1]
	} else if !plantedbug.Is(WaitOutOfOrder) {
		rest, wait = rest[:min(len(rest), MaxLockRound)], 0
	}
	c.round(a, rest, func(part *Part) *Request {
		return &Request{
			Kind: KindLock, Count: part.Range.Count, Home: c.p.own.Index, Locks: part.Locks, Wait: wait, Age: age, Payload: part.Reads,
			Guard: c.guarded, Reservation: c.Reservation,
		}
	}, func() { c.lockFrom(a, from+len(rest)) })
}

// evaluate follows the locks, and each round of further reads.
func (c *coordinator) evaluate(a *attempt) {
	c.t.Evaluate(a.parts, func() {
		c.releaseResults(a)
		switch {
		case c.attempt != a:
		case slices.ContainsFunc(a.parts, func(part Part) bool { return part.Stale }):
			c.restart(0)
		case !slices.ContainsFunc(a.parts, func(part Part) bool { return len(part.More) > 0 }):
			c.prepare(a)
		case c.p.host.Now() >= c.Deadline:
			c.fail(proto.ErrBusy)
		default:
			c.round(a, a.parts, furtherRead, func() { c.evaluate(a) })
		}
	})
}

// reserveResult returns the response that takes the place of one with a result. Each of many
// participants could otherwise send as much as the whole transaction may read.
func (c *coordinator) reserveResult(r *Response) *Response {
	switch a := c.attempt; {
	case c.MaxResults > 0 && a.results+len(r.Result) > c.MaxResults:
		return &Response{Status: Oversized}
	case !c.p.host.Reserve(len(r.Result)):
		return c.p.refusal(proto.ErrBusy)
	default:
		a.results += len(r.Result)
		return r
	}
}

func (c *coordinator) releaseResults(a *attempt) {
	c.p.host.Reserve(-a.results)
	a.results = 0
}

func furtherRead(part *Part) *Request {
	reads := part.More
	part.More, part.Result = nil, nil
	if len(reads) == 0 {
		return nil
	}
	return &Request{Kind: KindRead, Token: part.token, Payload: reads}
}

// round sends each part its request, unless that is nil, and calls then if all of them succeed.
func (c *coordinator) round(a *attempt, parts []Part, request func(*Part) *Request, then func()) {
	p := c.p
	a.pending, a.checked = 1, p.host.Now()
	arrived := func() {
		if a.pending--; a.pending == 0 && c.attempt == a {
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
		part.asked, part.pending = true, true
		part.round++
		a.pending++
		done := func(resp *Response) {
			part.pending = false
			if resp.Status == Misrouted && resp.Count > 0 { // also after the attempt has ended
				p.layout.learn(part.Range, resp.Count)
			}
			if c.attempt == a {
				if c.accepts(part, r.Kind, resp) {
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

// accepts takes a response, and ends the attempt unless that is a success.
func (c *coordinator) accepts(part *Part, kind Kind, r *Response) bool {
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
		part.asked = kind != KindConfirm
		return true
	case Conflict:
		part.asked, c.ordered = false, true
		c.restart(0)
	case Misrouted:
		// During a split many counts may be wrong, which a round of all parts corrects at once.
		c.ordered, c.pause = false, firstPause
		c.restart(c.pause)
	case Refused:
		c.fail(r.Err)
	case Failed, Skewed, Oversized:
		// An earlier request with the client's ID may have committed, so the receipts have a say.
		c.abort()
		c.t.Reject(r)
		c.decide(&Step{}, func(Outcome) {})
	default:
		c.restart(c.pause)
	}
	return false
}

// prepare follows the evaluation.
func (c *coordinator) prepare(a *attempt) {
	writes := slices.ContainsFunc(a.parts, func(part Part) bool { return len(part.Writes) > 0 })
	var participants []Range
	lifetime := c.lifetime()
	c.round(a, a.parts, func(part *Part) *Request {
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
	if writes && !c.precedesExpiry(a) {
		c.guarded = true
		c.restart(0)
		return
	}
	if len(participants) > 0 {
		s.Records = p.slots.fill(decisionContent(a.id, participants))
	}
	c.decide(s, func(o Outcome) {
		if len(participants) > 0 {
			p.slots.filled(s.Records, o == Executed)
			if o == Executed {
				p.stats.Commits++
				for i := range a.parts {
					a.parts[i].asked = &a.parts[i] == a.home
				}
				p.announce(p.addDecision(a.id, s.Records[0].Slot, participants))
			}
		}
		if !writes {
			p.keep(p.holdings[a.id])
		}
		c.abort() // after a commit, only the home's locks are left
	})
}

func (c *coordinator) decide(s *Step, done func(Outcome)) {
	s.Kind, s.Transaction, c.decided = Decide, c.t, true
	c.p.execute(s, func(o Outcome) {
		done(o)
		c.end()
	})
}

// abort ends the attempt, if there is one, and releases its locks, intents and memory. A
// participant that misses the message finds out by its query.
func (c *coordinator) abort() {
	p, a := c.p, c.attempt
	if a == nil {
		return
	}
	c.attempt = nil
	delete(p.running, a.id)
	if !plantedbug.Is(KeepResults) {
		c.releaseResults(a)
	}
	for i := range a.parts {
		if part := &a.parts[i]; part.asked && part != a.home {
			p.send(&Request{Kind: KindAbort, ID: a.id, Hash: uint64(part.Range.Index)}, nil)
		}
	}
	if p.state != closed {
		p.abort(p.holdings[a.id])
	}
}

func (c *coordinator) restart(pause time.Duration) {
	p := c.p
	if p.host.Now()+int64(pause) >= c.Deadline {
		c.fail(proto.ErrBusy)
		return
	}
	c.abort()
	p.stats.Restarts++
	if pause > 0 {
		c.pause = min(2*pause, lastPause)
	}
	p.after(pause, c.start)
}

// fail answers the client with an error, unless the decision is on its way to the log.
func (c *coordinator) fail(code proto.ErrCode) {
	if c.ended || c.decided && !plantedbug.Is(AbortAfterDecision) {
		return
	}
	c.abort()
	if !c.decided {
		c.t.Fail(code)
	}
	c.end()
}

func (c *coordinator) end() {
	c.ended, c.t = true, nil
	c.p.coordinating--
}

// check probes the participants that have not responded for a while. Their primary may have stopped
// answering, and the transaction would then keep its other locks long after the failover.
func (c *coordinator) check(now int64) {
	a := c.attempt
	if a == nil || !a.locked && c.endIfAbandoned() || a.pending == 0 || now-a.checked < askEvery {
		return
	}
	a.checked = now
	for i := range a.parts {
		if part := &a.parts[i]; part.pending && part != a.home {
			round := part.round
			c.p.send(&Request{Kind: KindProbe, ID: a.id, Hash: uint64(part.Range.Index)}, func(r *Response) {
				if r.Status == Missing && c.attempt == a && part.pending && part.round == round {
					c.restart(c.pause)
				}
			})
		}
	}
}
