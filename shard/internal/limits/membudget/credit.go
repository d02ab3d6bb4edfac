package membudget

import "pegasus/shard/internal/limits/fairshare"

// Credit is an account for admitted work that needs memory in several steps, and on several loops,
// in order to finish. A Claim would let only one of them overdraw the budget. Instead, the credits
// of a kind together may borrow a fixed amount beyond it.
//
// A Credit belongs to one goroutine at a time. The zero Credit has no limit.
type Credit struct {
	claim           Claim
	borrowed, limit int64
}

// Credit is Account for a credit. All credits of a kind must have the same limit in bytes.
func (b *Budget) Credit(k Kind, owner *fairshare.Owner, limit int) Credit {
	return Credit{claim: b.Claim(k, owner), limit: int64(limit)}
}

// Held returns the reserved bytes.
func (c *Credit) Held() int { return c.claim.Held() + int(c.borrowed) }

// Reserve reserves more bytes, and reports whether they were available.
func (c *Credit) Reserve(bytes int) bool {
	if c.claim.ResizeWithin(c.claim.Held() + bytes) {
		return true
	}
	a, n := &c.claim.account, int64(bytes)
	kind := &a.budget.kinds[a.kind]
	if kind.borrowed.Add(n) > c.limit {
		kind.borrowed.Add(-n)
		kind.refused.Add(1)
		return false
	}
	c.borrowed += n
	return true
}

// Release returns bytes, the borrowed ones first.
func (c *Credit) Release(bytes int) {
	a, repaid := &c.claim.account, min(int64(bytes), c.borrowed)
	if repaid > 0 {
		c.borrowed -= repaid
		a.budget.kinds[a.kind].borrowed.Add(-repaid)
	}
	a.Release(bytes - int(repaid))
}
