// Package membudget limits the memory that a server holds for its clients. Memory is reserved from
// one Budget before it is used, and released afterwards. The package only counts: it allocates
// nothing, and does not know protocols or tables.
//
// Replies have a share of their own (replies.go), because queued requests can only finish by
// becoming replies. The other kinds share the rest, and each may take half of it. The last quarter
// of both limits is kept for accounts that hold little, so greedy clients are refused first.
// Replication and the admin plane never wait for memory.
package membudget

import "sync/atomic"

// Kind is a use of memory.
type Kind uint8

// The kinds of memory.
const (
	Replies      Kind = iota // until the client has read them
	Input                    // received bytes that are not parsed yet
	Requests                 // parsed requests that wait or run
	Transactions             // commands after MULTI, and watched keys
	Scripts                  // cached and running scripts, and the records that large write commands read
	Subscribers              // subscriptions and unsent messages
	Tracking                 // keys that clients cache, and unsent invalidations
	Kinds                    // the number of kinds
)

// String returns the name of a kind in metrics.
func (k Kind) String() string {
	return [Kinds]string{"replies", "input", "requests", "transactions", "scripts", "subscribers", "tracking"}[k]
}

// Little is the size in bytes up to which an account may use the last quarter of a limit.
const Little = 64 << 10

// Limits are the sizes of a Budget in bytes.
type Limits struct {
	Total       int64
	Replies     int64 // part of Total
	RepliesEach int64 // of one connection
}

// Budget accounts for the memory of a server. Its methods may be called from any goroutine.
type Budget struct {
	replyShare

	total  int64
	shared int64 // limit of all kinds but Replies together
	used   atomic.Int64
	kinds  [Kinds]struct {
		held      atomic.Int64
		refused   atomic.Uint64
		overdraft atomic.Int64  // see Claim
		waiting   atomic.Int64  // claims
		advances  atomic.Uint64 // see Claim.Advance
		borrowed  atomic.Int64  // see Credit
	}
}

// New makes the budget of a server.
func New(l Limits) *Budget {
	b := &Budget{total: l.Total, shared: l.Total - l.Replies}
	b.limit, b.each = l.Replies, l.RepliesEach
	b.conns, b.gone = map[Conn]*account{}, map[Conn]struct{}{}
	return b
}

// Limit returns the size of the whole budget in bytes.
func (b *Budget) Limit() int64 { return b.total }

// ScriptCacheLimit returns the size in bytes of each of the two caches of scripts, for sources and
// for compiled code. It leaves most of the memory of that kind to running scripts.
func (b *Budget) ScriptCacheLimit() int { return int(b.shared / 2 / 6) }

// Usage reports on one kind of memory.
type Usage struct {
	Held, Limit int64  // bytes
	Refused     uint64 // reservations so far
}

// Usage returns the current figures of a kind.
func (b *Budget) Usage(k Kind) Usage {
	if k == Replies {
		s := b.Stats()
		return Usage{Held: s.Held, Limit: s.Limit, Refused: s.Refused}
	}
	kind := &b.kinds[k]
	held := kind.held.Load() + kind.overdraft.Load() + kind.borrowed.Load()
	return Usage{Held: held, Limit: b.shared / 2, Refused: kind.refused.Load()}
}

// Account is the memory of one kind that one holder has reserved, such as a connection or the queue
// of a table. It belongs to one goroutine at a time, takes no lock and allocates nothing. The zero
// Account has no limit.
type Account struct {
	budget *Budget
	kind   Kind
	held   int64
}

// Account returns an empty account for any kind but Replies. b may be nil.
func (b *Budget) Account(k Kind) Account { return Account{budget: b, kind: k} }

// Held returns the reserved bytes.
func (a *Account) Held() int { return int(a.held) }

// Reserve reserves more bytes, and reports whether they were available. While a kind holds nothing,
// any size is available, so that no valid request is refused for ever.
func (a *Account) Reserve(bytes int) bool {
	b, n := a.budget, int64(bytes)
	if b == nil {
		a.held += n
		return true
	}
	limit := b.shared
	if a.held+n > Little {
		limit -= limit / 4
	}
	kind := &b.kinds[a.kind]
	ofKind, used := kind.held.Add(n), b.used.Add(n)
	a.held += n
	if ofKind <= limit/2 && used <= limit || ofKind == n {
		return true
	}
	a.Release(bytes)
	kind.refused.Add(1)
	return false
}

// Force counts bytes that are in use already, even beyond the limit.
func (a *Account) Force(bytes int) {
	n := int64(bytes)
	a.held += n
	if b := a.budget; b != nil && n != 0 {
		b.kinds[a.kind].held.Add(n)
		b.used.Add(n)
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
