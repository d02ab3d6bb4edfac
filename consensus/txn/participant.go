package txn

import (
	"math"
	"slices"
	"time"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// holding is the part of a transaction at a participant, from its request for locks to their
// release.
type holding struct {
	id    ID
	home  int32
	stage stage
	token uint64
	claim claim
	locks []Lock
	// guarded makes reads wait although it has no intent; see expiry.go.
	guarded     bool
	reservation reservation

	slots   []Record // the deletions of its intent
	effects []byte
	readers []*waiter

	respond func(*Response) // of the request in progress
	local   bool            // its coordinator is this Partition
	aborted bool            // while it was preparing
	inDoubt bool            // its intent has waited for doubtAfter
	bytes   int             // that the host has reserved

	// Times of the host's clock. prepared is 0 for an intent of an earlier primary.
	since, prepared, checked, deadline, overdueAt int64
}

type stage uint8

const (
	queued stage = iota
	reading
	locked
	reserved // its transaction has ended; see Reservation
	preparing
	prepared
	resolving
	ended
)

const never = math.MaxInt64

// LockBytes estimates the memory of a lock, with its entry and its queue.
const LockBytes = 160

// hasIntent reports whether the transaction may be committed without this partition's knowledge.
func (h *holding) hasIntent() bool { return h.stage >= preparing && h.stage != ended }

// mayWrite reports whether it has an intent that may have effects.
func (h *holding) mayWrite() bool {
	return h.hasIntent() && (h.stage == preparing || len(h.effects) > 0)
}

func (h *holding) blocksReads() bool {
	return h.mayWrite() || h.guarded && (h.stage == reading || h.stage == locked)
}

func (h *holding) doubt(now int64) Doubt {
	return Doubt{Partition: h.home, Age: time.Duration(now - max(h.since, h.prepared)), Effects: h.effects}
}

// answer responds to the request in progress, if there is one.
func (h *holding) answer(r *Response) {
	if respond := h.respond; respond != nil {
		h.respond = nil
		respond(r)
	}
}

// probe returns Missing unless a response is still to come. A holding alone does not show that: it
// may be an inherited intent, or its response may be lost. h may be nil.
func (h *holding) probe() Status {
	if h == nil || h.respond == nil && !plantedbug.Is(ProbeFindsIntent) {
		return Missing
	}
	return Retry
}

func (p *Partition) addHolding(id ID, home int32) *holding {
	now := p.host.Now()
	h := &holding{id: id, home: home, since: now, checked: now, overdueAt: never}
	p.holdings[id], p.holdingList = h, append(p.holdingList, h)
	p.busy++
	p.startTicking()
	return h
}

func (p *Partition) claim(h *holding) {
	h.claim.holding = h
	p.locks.enqueue(&h.claim, h.locks)
	h.claim.join(&p.locks.whole, false)
}

func (p *Partition) refusal(code proto.ErrCode) *Response {
	r := p.response(Refused)
	r.Err = code
	return r
}

// failure returns the response after a step that was not executed.
func (p *Partition) failure(s *Step, o Outcome) *Response {
	r := p.response(Retry)
	if o == Invalid {
		r.Status, r.Result = Failed, s.Result
	} else if s.Err != proto.ErrOK {
		r.Status, r.Err = Refused, s.Err
	}
	return r
}

func (p *Partition) lock(r *Request, respond func(*Response)) {
	// With another count, two requests of a transaction could meet in one partition and deadlock,
	// or one could lock the keys of the other half.
	if r.Count != p.own.Count && !plantedbug.Is(LockAnyCount) {
		respond(p.response(Misrouted))
		return
	}
	if p.holdings[r.ID] != nil {
		respond(p.response(Retry))
		return
	}
	if p.reservations[r.Reservation.ID] == nil && p.conflicts(r) {
		respond(p.response(Conflict))
		return
	}
	bytes := len(r.Payload) + LockBytes*len(r.Locks)
	if len(p.holdings) >= MaxActive || !p.host.Reserve(bytes) {
		respond(p.refusal(proto.ErrBusy))
		return
	}
	h := p.addHolding(r.ID, r.Home)
	h.locks, h.respond, h.bytes, h.deadline = r.Locks, respond, bytes, h.since+int64(r.Wait)
	h.local = r.ID.Term == p.last.Term
	h.claim.since, h.guarded, h.reservation.Reservation = h.since-int64(r.Age), r.Guard, r.Reservation
	if h.guarded { // its lifetime is unknown until the prepare
		h.overdueAt = h.since
	}
	if p.reservations[r.Reservation.ID] != nil {
		if p.takeOver(h) {
			p.read(h, r.Payload)
			return
		}
		if p.conflicts(r) {
			p.release(h, p.response(Conflict))
			return
		}
	}
	p.claim(h)
	h.claim.advance()
	if h.claim.blocked == 0 {
		p.read(h, r.Payload)
		return
	}
	h.claim.granted = func() {
		p.countWait(h.since)
		p.read(h, r.Payload)
	}
}

// conflicts counts a request for locks that are taken, and reports whether it must not wait.
func (p *Partition) conflicts(r *Request) bool {
	if p.locks.admits(r.Locks) && p.locks.whole.admits(false) {
		return false
	}
	p.stats.Conflicts++
	return r.Wait <= 0
}

func (p *Partition) countWait(since int64) {
	p.stats.Waits++
	p.stats.WaitNanos += uint64(p.host.Now() - since)
}

// read completes a grant, or a further read.
func (p *Partition) read(h *holding, reads []byte) {
	if p.state == closed {
		return
	}
	h.stage = reading
	s := &Step{Kind: Read, Payload: reads}
	done := func(o Outcome) {
		switch {
		case h.stage == ended:
		case o != Executed:
			p.release(h, p.failure(s, o))
		default:
			h.stage = locked
			if h.token == 0 {
				p.last.Serial++
				h.token = max(p.last.Term+p.last.Serial, 1)
			}
			r := p.response(OK)
			r.Token, r.Result = h.token, s.Result
			h.answer(r)
		}
	}
	if len(reads) == 0 { // its writes follow the earlier ones in the log
		done(Executed)
	} else {
		p.execute(s, done)
	}
}

// release ends a holding that has no intent, and answers its request in progress. r may be nil.
func (p *Partition) release(h *holding, r *Response) {
	p.forget(h)
	p.unblockReads(h)
	for _, c := range h.reservation.inherited {
		p.locks.release(c)
	}
	p.locks.release(&h.claim)
	if r == nil && h.respond != nil {
		r = p.response(Retry)
	}
	h.answer(r)
}

// forget ends a holding, but not its claims.
func (p *Partition) forget(h *holding) {
	p.noteOverdue(h)
	if h.stage == reserved {
		delete(p.reservations, h.reservation.ID)
	} else {
		delete(p.holdings, h.id)
	}
	if h.inDoubt {
		p.doubts--
	}
	p.busy--
	p.host.Reserve(-h.bytes)
	h.stage, h.bytes, h.locks, h.effects = ended, 0, nil, nil
}

func (p *Partition) unblockReads(h *holding) {
	for _, w := range take(&h.readers) {
		p.unblockRead(w)
	}
}

// intact returns the holding that a request names, if its locks have lasted since the grant.
func (p *Partition) intact(r *Request) *holding {
	if h := p.holdings[r.ID]; h != nil && h.stage == locked && (h.token == r.Token || plantedbug.Is(IgnoreToken)) {
		return h
	}
	return nil
}

func (p *Partition) readMore(r *Request, respond func(*Response)) {
	h := p.intact(r)
	if h == nil {
		respond(p.response(Retry))
		return
	}
	h.respond = respond
	p.read(h, r.Payload)
}

func (p *Partition) confirm(r *Request) Status {
	h := p.intact(r)
	if h == nil {
		return Retry
	}
	leased := p.host.Leased() || plantedbug.Is(ConfirmWithoutLease)
	p.keep(h)
	if !leased {
		return Retry
	}
	return OK
}

func (p *Partition) prepare(r *Request, respond func(*Response)) {
	h := p.intact(r)
	if h == nil {
		respond(p.response(Retry))
		return
	}
	h.respond = respond
	if !p.tryObserve(r.Timestamp) {
		p.release(h, p.response(Skewed))
		return
	}
	if !p.host.Reserve(2 * len(r.Payload)) { // the writes and the effects
		p.release(h, p.refusal(proto.ErrBusy))
		return
	}
	h.stage, h.prepared, h.bytes = preparing, p.host.Now(), h.bytes+2*len(r.Payload)
	h.setLifetime(r.Lifetime)
	s := &Step{Kind: Prepare, Payload: r.Payload, Records: p.slots.fill(intentHead(h.id, h.home, h.locks))}
	p.execute(s, func(o Outcome) {
		p.slots.filled(s.Records, o == Executed)
		if o != Executed {
			p.release(h, p.failure(s, o))
			return
		}
		h.stage, h.slots, h.effects = prepared, []Record{{Slot: s.Records[0].Slot}}, s.Result
		h.answer(p.response(OK))
		if h.aborted {
			p.abort(h)
		}
	})
}

func (p *Partition) commit(r *Request, respond func(*Response)) {
	switch h := p.holdings[r.ID]; {
	case h != nil && h.stage == prepared:
		h.respond = respond
		p.observe(r.Timestamp)
		p.resolve(h, true)
	case h != nil && h.hasIntent():
		respond(p.response(Retry))
	case plantedbug.Is(AcknowledgeWithoutFence):
		respond(p.response(OK))
	default:
		p.fence(OK, respond)
	}
}

// abort ends the holding of a transaction that will never commit. h may be nil.
func (p *Partition) abort(h *holding) {
	switch {
	case h == nil, h.stage >= resolving, h.stage == reserved:
	case h.stage == preparing:
		h.aborted = true
	case h.stage == prepared:
		p.resolve(h, false)
	default:
		p.release(h, nil)
	}
}

// resolve deletes an intent. If that fails, the next query repeats it.
func (p *Partition) resolve(h *holding, commit bool) {
	h.stage = resolving
	s := &Step{Kind: Resolve, Records: slices.Clone(h.slots), Unblocks: true}
	if commit {
		s.Payload = h.effects
	}
	p.execute(s, func(o Outcome) {
		if o != Executed {
			h.stage = prepared
			h.answer(p.response(Retry))
			return
		}
		p.slots.emptied(s.Records)
		if s.Degraded { // the home must keep the decision while this may be the only copy of the effects
			p.release(h, nil)
		} else {
			p.release(h, p.response(OK))
		}
	})
}

// checkHolding asks the home about a holding that has lasted for a while. That includes the queued
// ones: otherwise those of a dead home would each hold the lock for a further interval.
func (p *Partition) checkHolding(h *holding, now int64) {
	if h.stage == queued && now >= h.deadline && p.state != closed {
		p.stats.Timeouts++
		p.countWait(h.since)
		p.release(h, nil)
	}
	if h.stage >= resolving || h.stage == reserved || h.local || now-h.checked < askEvery || plantedbug.Is(KeepOrphanedLocks) && !h.hasIntent() {
		return
	}
	h.checked = now
	p.send(&Request{Kind: KindQuery, ID: h.id, Hash: uint64(h.home), Prepared: h.hasIntent()}, func(r *Response) {
		switch {
		case r.Status == Running:
		case r.Status == Committed && h.stage == prepared:
			p.observe(r.Timestamp)
			p.resolve(h, true)
		case r.Status == Aborted, !h.hasIntent(), plantedbug.Is(IntentsExpire):
			p.abort(h)
		}
	})
}
