package membudget

import "pegasus/shard/internal/limits/fairshare"

// Account is the memory of one kind that one holder has reserved, such as a connection or the queue
// of a table. It belongs to one goroutine at a time, takes no lock and allocates nothing. The zero
// Account has no limit.
type Account struct {
	budget *Budget
	owner  *fairshare.Owner
	kind   Kind
	held   int64
	excess int64 // the part of held that was taken without room; it displaces no light owner
}

// Account returns an empty account for any kind but Replies. b may be nil, and so may the owner,
// for the server's own memory.
func (b *Budget) Account(k Kind, owner *fairshare.Owner) Account {
	return Account{budget: b, kind: k, owner: owner}
}

// Held returns the reserved bytes.
func (a *Account) Held() int { return int(a.held) }

// free returns the bytes of the account's kind, and of all kinds, that are left after more.
func (a *Account) free(more int64) (ofKind, ofAll int64) {
	b := a.budget
	return b.shared/2 - b.kinds[a.kind].held.Load() - more, b.shared - b.used.Load() - more
}

// fits reports whether there is room for more bytes. The last quarter is open to a small holder
// whose owner is within its share, and to any holder of a light owner.
func (a *Account) fits(more int64, small bool) bool {
	ofKind, ofAll := a.free(more)
	switch {
	case ofKind >= a.budget.shared/8 && ofAll >= a.budget.shared/4:
		return true
	case small && ofKind >= 0 && ofAll >= 0 && a.owner.Fits(uint8(a.kind), more, ofKind, ofAll):
		return true
	}
	return a.light(more, 1)
}

// light reports whether the owner, with more bytes, holds at most 1/part of the free memory.
func (a *Account) light(more, part int64) bool {
	ofKind, ofAll := a.free(more)
	ofKind += a.budget.kinds[a.kind].excess.Load()
	ofAll += a.budget.excess.Load()
	return a.owner.Light(uint8(a.kind), more, ofKind/part, ofAll/part)
}

// Crowds reports whether the kind is half full, and the owner among those that have filled it. Its
// holders then give up memory that they can do without.
func (a *Account) Crowds() bool {
	if a.budget == nil {
		return false
	}
	ofKind, _ := a.free(0)
	return ofKind < a.budget.shared/4 && (a.owner == nil || a.owner.Tenant().Held(uint8(a.kind)) > ofKind/4)
}

// Reserve reserves more bytes, and reports whether they were available. While a kind holds nothing,
// any size is available, so that no valid request is refused for ever.
func (a *Account) Reserve(bytes int) bool {
	n := int64(bytes)
	ofKind := a.count(n)
	switch {
	case a.budget == nil || a.fits(0, a.held <= Little):
	case ofKind == n:
		a.exceed(n)
	default:
		a.count(-n)
		a.budget.kinds[a.kind].refused.Add(1)
		return false
	}
	return true
}

// Force counts bytes that are in use already, even beyond the limit. It releases a negative number.
func (a *Account) Force(bytes int) {
	n := int64(bytes)
	a.count(n)
	switch {
	case n < 0 && a.excess > 0:
		a.exceed(max(n, -a.excess))
	case n > 0 && a.budget != nil && !a.fits(0, true):
		a.exceed(n)
	}
}

// count adds to all counters, and returns that of the kind.
func (a *Account) count(n int64) (ofKind int64) {
	a.held += n
	if a.budget == nil || n == 0 {
		return 0
	}
	a.owner.Add(uint8(a.kind), n)
	a.budget.used.Add(n)
	return a.budget.kinds[a.kind].held.Add(n)
}

func (a *Account) exceed(n int64) {
	if a.owner != nil {
		a.excess += n
		a.budget.kinds[a.kind].excess.Add(n)
		a.budget.excess.Add(n)
	}
}

// Release returns bytes to the budget.
func (a *Account) Release(bytes int) { a.Force(-bytes) }

// Resize reserves or releases the difference to a new size. It reports false, and changes nothing,
// if the memory is not available.
func (a *Account) Resize(bytes int) bool {
	if more := bytes - a.Held(); more > 0 {
		return a.Reserve(more)
	}
	a.Release(a.Held() - bytes)
	return true
}

// Clear releases everything. The account remains usable.
func (a *Account) Clear() { a.Release(a.Held()) }
