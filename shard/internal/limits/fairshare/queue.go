package fairshare

import (
	"time"

	"pegasus/netcore/ring"
)

// Queue holds the waiting requests of a table: for the loop, for a lane, or for a partition. It
// counts their waits in the table's account, and learns from them how long a request may wait.
type Queue[T any] struct {
	ring.Queue[T]
	account *Account
	limit   waitLimit
}

// Assign prepares an empty queue for a table.
func (q *Queue[T]) Assign(a *Account) { q.account, q.limit = a, waitLimit{} }

// Shed counts a request that is refused.
func (q *Queue[T]) Shed(why Reason) { q.account.Shed(why) }

// BeginWait counts a request as waiting. EndWait must follow.
func (q *Queue[T]) BeginWait() { q.account.stats.Queued++ }

// EndWait ends a wait that began at since. late says that the request's deadline has passed or its
// client has disconnected.
func (q *Queue[T]) EndWait(since, now int64, late bool) {
	q.account.endWait(since, now)
	q.limit.observe(since, now, late)
}

// Exceeded reports whether a request that has waited since a time must be shed.
func (q *Queue[T]) Exceeded(since, now int64) bool { return q.limit.exceeded(since, now) }

// Full reports whether a request that is expected to wait so long should not join the queue. Half
// of the limit is left for the error of that estimate.
func (q *Queue[T]) Full(expected time.Duration, now int64) bool {
	return now < q.limit.limitedUntil && expected > q.limit.limit/2
}
