package membudget

import "pegasus/shard/internal/limits/fairshare"

// Claim is an account for a holder that needs all of its memory in order to finish, such as a
// request that is being received. Holders that each had a part could wait for each other for ever,
// so one claim of each kind at a time may overdraw the budget. Its size has a limit of its own.
//
// A Claim belongs to one goroutine at a time. The zero Claim has no limit.
type Claim struct {
	account   Account
	overdraft int64 // the whole size while the claim is outside the budget
	waiting   bool  // the last Resize failed
	modest    bool  // see ModestClaim
}

// Claim is Account for a claim.
func (b *Budget) Claim(k Kind, owner *fairshare.Owner) Claim {
	return Claim{account: b.Account(k, owner)}
}

// ModestClaim is Claim for a holder that needs further memory of the same kind in order to finish.
// Such claims fit only while the kind uses less than half of the limit for large accounts, or while
// their owner holds a small part of the rest.
func (b *Budget) ModestClaim(k Kind, owner *fairshare.Owner) Claim {
	return Claim{account: b.Account(k, owner), modest: true}
}

// Held returns the reserved bytes.
func (c *Claim) Held() int { return c.account.Held() + int(c.overdraft) }

// Resize changes the size. It reports false, and keeps the size, if the memory is not available.
func (c *Claim) Resize(bytes int) bool {
	if c.ResizeWithin(bytes) {
		return true
	}
	a := &c.account
	kind := &a.budget.kinds[a.kind]
	if !kind.overdraft.CompareAndSwap(c.overdraft, int64(bytes)) {
		c.setWaiting(true)
		return false
	}
	a.owner.Overdraw(uint8(a.kind), int64(bytes)-c.overdraft)
	c.overdraft = int64(bytes)
	a.Clear()
	c.setWaiting(false)
	return true
}

// ResizeWithin is Resize that never overdraws the budget.
func (c *Claim) ResizeWithin(bytes int) bool {
	if a := &c.account; bytes > a.Held() && a.budget != nil && !c.fits(int64(bytes)) {
		return false
	}
	c.Force(bytes)
	return true
}

// fits reports whether the budget has room for a size. In the last quarter a claim gets an eighth
// of the free memory, so smaller claims still succeed when larger ones no longer do.
func (c *Claim) fits(bytes int64) bool {
	a, shared := &c.account, c.account.budget.shared
	more := bytes - a.held
	ofKind, ofAll := a.free(more)
	if c.modest {
		return ofKind >= shared/2-shared/16*3 && ofAll >= shared/4 || a.light(more, 4)
	}
	return a.fits(more, bytes <= max(Little, min(ofKind, ofAll)/8))
}

// Force changes the size even beyond the limit.
func (c *Claim) Force(bytes int) {
	a := &c.account
	a.Force(bytes - a.Held())
	if c.overdraft > 0 {
		a.owner.Overdraw(uint8(a.kind), -c.overdraft)
		c.overdraft = 0
		a.budget.kinds[a.kind].overdraft.Store(0)
	}
	c.setWaiting(false)
}

// Clear releases everything. The claim remains usable.
func (c *Claim) Clear() { c.Force(0) }

// Contended reports whether the last Resize of any claim of this kind has failed.
func (c *Claim) Contended() bool {
	b := c.account.budget
	return b != nil && b.kinds[c.account.kind].waiting.Load() > 0
}

// Advance records that the holder makes progress.
func (c *Claim) Advance() {
	if c.overdraft > 0 {
		c.account.budget.kinds[c.account.kind].advances.Add(1)
	}
}

// Advances counts the calls of Advance by the claims of this kind while they overdrew the budget.
func (c *Claim) Advances() uint64 {
	if b := c.account.budget; b != nil {
		return b.kinds[c.account.kind].advances.Load()
	}
	return 0
}

func (c *Claim) setWaiting(waiting bool) {
	if waiting == c.waiting {
		return
	}
	kind := &c.account.budget.kinds[c.account.kind]
	c.waiting = waiting
	if waiting {
		kind.waiting.Add(1)
		kind.refused.Add(1)
	} else {
		kind.waiting.Add(-1)
	}
}
