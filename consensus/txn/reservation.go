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

// reservationState is the state of a branch's Reservation.
type reservationState struct {
	Reservation
	// expiresAt ends the reservation, and a renewal cannot move it past maxExpiresAt. Both are
	// Host.Now values, and 0 before the locks are first reserved.
	expiresAt, maxExpiresAt int64
}

// reserveOrRelease ends a transaction without writes at a participant, and reserves its locks if it
// has asked for that.
func (p *Partition) reserveOrRelease(b *branch) {
	r, now := &b.reservation, p.host.Now()
	if r.maxExpiresAt == 0 {
		r.maxExpiresAt = now + int64(MaxReservation)
	}
	r.expiresAt = min(max(r.expiresAt, now+int64(r.Hold)), r.maxExpiresAt)
	if r.ID == 0 || r.expiresAt <= now || p.reservations[r.ID] != nil {
		p.releaseBranch(b, nil)
		return
	}
	delete(p.branches, b.id)
	b.stage, p.reservations[r.ID] = stageReserved, b
	p.unblockReads(b)
	p.after(time.Duration(r.expiresAt-now), func() {
		if b.stage == stageReserved && !plantedbug.Is(KeepReservations) {
			p.releaseBranch(b, nil)
		}
	})
}

// takeOverReservation grants a new branch its locks in the place of its client's reservation, and
// reports whether it did. If one of its other locks is taken, the reservation ends instead: waiting
// for that lock ahead of the claims that wait for the reserved ones could deadlock.
func (p *Partition) takeOverReservation(b *branch) bool {
	old := p.reservations[b.reservation.ID]
	if old == nil {
		return false
	}
	if !p.locks.extend(&b.claim, b.locks, old) {
		p.releaseBranch(old, nil)
		return false
	}
	r := &b.reservation
	r.expiresAt, r.maxExpiresAt, b.otherClaims = old.reservation.expiresAt, old.reservation.maxExpiresAt, old.otherClaims
	if len(old.claim.entries) > 0 {
		b.otherClaims = append(b.otherClaims, &old.claim)
	}
	for _, c := range b.otherClaims {
		c.branch = b
	}
	b.claim.branch, b.locks, b.memoryBytes = b, Distinct(slices.Concat(b.locks, old.locks)), b.memoryBytes+old.memoryBytes
	old.memoryBytes = 0
	p.removeBranch(old)
	return true
}
