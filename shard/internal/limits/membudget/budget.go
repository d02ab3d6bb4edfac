// Package membudget limits the memory that a server holds for its clients. Memory is reserved from
// one Budget before it is used, and released afterwards. The package only counts: it allocates
// nothing, and does not know protocols.
//
// Replies have a share of their own (replies.go), because queued requests can only finish by
// becoming replies. The other kinds share the rest, and each may take half of it. The last quarter
// of both limits is kept for accounts and owners that hold little, so the greedy connections of the
// heaviest table or user are refused first. Replication and the admin plane never wait for memory.
package membudget

import (
	"sync/atomic"

	"pegasus/shard/internal/limits/fairshare"
)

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

const _ = uint(fairshare.MaxKinds - Kinds) // an Owner counts every kind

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
	owners fairshare.Owners
	used   atomic.Int64
	excess atomic.Int64 // the sum over the kinds
	kinds  [Kinds]struct {
		held      atomic.Int64
		excess    atomic.Int64 // the part of held that is beyond the shares of its owners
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

// Owners returns the tables and users that hold the memory. b may be nil.
func (b *Budget) Owners() *fairshare.Owners {
	if b == nil {
		return nil
	}
	return &b.owners
}

// ScriptCacheLimit returns the size in bytes of each of the two caches of scripts, for sources and
// for compiled code. It leaves most of the memory of that kind to running scripts.
func (b *Budget) ScriptCacheLimit() int { return int(b.shared / 2 / 6) }

// Usage reports on one kind of memory.
type Usage struct {
	Held, Limit int64  // bytes
	Waiting     int    // requests that wait for it now
	Refused     uint64 // reservations so far
}

// Usage returns the current figures of a kind.
func (b *Budget) Usage(k Kind) Usage {
	if k == Replies {
		s := b.Stats()
		return Usage{Held: s.Held, Limit: s.Limit, Waiting: s.Waiting, Refused: s.Refused}
	}
	kind := &b.kinds[k]
	held := kind.held.Load() + kind.overdraft.Load() + kind.borrowed.Load()
	return Usage{Held: held, Limit: b.shared / 2, Waiting: int(kind.waiting.Load()), Refused: kind.refused.Load()}
}
