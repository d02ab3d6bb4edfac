package txn

import (
	"slices"
	"time"

	"pegasus/netcore/plantedbug"
)

// A client that reads, computes, and writes if its reads still hold would lose every race against
// transactions that need only one request. So a transaction that ends without writes can leave its
// locks reserved, and the next one of that client takes them over.
//
// A reservation serves only progress, and its loss is harmless. It ends by itself, which also
// breaks a deadlock if the next transaction needs other locks.

// MaxReservation bounds the time for which a client can block others, from the first reservation of
// some locks to the end of the last.
const MaxReservation = time.Second

// Reservation identifies the transactions of one client's retries. The zero value stands for none.
type Reservation struct {
	ID uint64
	// Hold is how long the locks stay reserved. With 0, only a transaction that has taken over a
	// reservation keeps them, for the rest of its time.
	Hold time.Duration
}

// reservation is the state of a holding's Reservation.
type reservation struct {
	Reservation
	until, limit int64    // by the host's clock; 0 before the locks are first reserved
	inherited    []*claim // of the holdings that it has taken over
}

// keep ends a transaction without writes at a participant, and reserves its locks if it has asked
// for that.
func (p *Partition) keep(h *holding) {
	r, now := &h.reservation, p.host.Now()
	if r.limit == 0 {
		r.limit = now + int64(MaxReservation)
	}
	r.until = min(max(r.until, now+int64(r.Hold)), r.limit)
	if r.ID == 0 || r.until <= now || p.reservations[r.ID] != nil {
		p.release(h, nil)
		return
	}
	delete(p.holdings, h.id)
	h.stage, p.reservations[r.ID] = reserved, h
	p.unblockReads(h)
	p.after(time.Duration(r.until-now), func() {
		if h.stage == reserved && !plantedbug.Is(KeepReservations) {
			p.release(h, nil)
		}
	})
}

// takeOver grants a new holding its locks in the place of its client's reservation, and reports
// whether it did. If one of its other locks is taken, the reservation ends instead: waiting for
// that lock ahead of the claims that wait for the reserved ones could deadlock.
func (p *Partition) takeOver(h *holding) bool {
	old := p.reservations[h.reservation.ID]
	if old == nil {
		return false
	}
	if !p.locks.extend(&h.claim, h.locks, old) {
		p.release(old, nil)
		return false
	}
	r := &h.reservation
	r.until, r.limit, r.inherited = old.reservation.until, old.reservation.limit, old.reservation.inherited
	if len(old.claim.entries) > 0 {
		r.inherited = append(r.inherited, &old.claim)
	}
	for _, c := range r.inherited {
		c.holding = h
	}
	h.claim.holding, h.locks, h.bytes = h, Distinct(slices.Concat(h.locks, old.locks)), h.bytes+old.bytes
	old.bytes = 0
	p.forget(old)
	return true
}
