package transfer

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// DefaultTransfers is how many transfers a node serves, and how many it fetches, at the same time.
const DefaultTransfers = 5

// Budget is what one node spends on transfers. All methods may be called from any goroutine.
//
// It has one rate for two flows, counted apart: bytes moved, sent and received together, and bytes read only to be
// checksummed (offering a directory, verifying what a staging directory holds). Counting those as one would halve the speed
// of a copy; not counting the second would let it run at the speed of the disk, against the reads of clients.
type Budget struct {
	moved  bucket
	hashed bucket

	mu       sync.Mutex
	limit    int // of serving and of fetching, each
	serving  int
	fetching int
}

// NewBudget makes a budget of bytes per second (0 is no limit) and of transfers served and fetched at a time, each (> 0).
func NewBudget(bytesPerSecond int64, transfers int) *Budget {
	b := &Budget{limit: max(transfers, 1)}
	b.SetRate(bytesPerSecond)
	return b
}

// SetRate changes the bytes per second from now on; 0 is no limit.
func (b *Budget) SetRate(bytesPerSecond int64) {
	b.moved.setRate(bytesPerSecond)
	b.hashed.setRate(bytesPerSecond)
}

// BudgetStats tells what a Budget was spent on.
type BudgetStats struct {
	Rate     int64 // bytes per second, 0 is no limit
	Serving  int   // transfers that run now
	Fetching int
}

// Stats returns the counters, which are not read at one instant.
func (b *Budget) Stats() BudgetStats {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := BudgetStats{Serving: b.serving, Fetching: b.fetching}
	if limiter := b.moved.limiter.Load(); limiter != nil {
		s.Rate = int64(limiter.Limit())
	}
	return s
}

// enter takes a place in *n, which is one of the two counts; leave gives it back.
func (b *Budget) enter(n *int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if *n >= b.limit {
		return false
	}
	*n++
	return true
}

func (b *Budget) leave(n *int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	*n--
}

// bucket is a rate limit for blocks that may change while transfers wait for it.
type bucket struct {
	limiter atomic.Pointer[rate.Limiter] // nil is no limit
}

// setRate replaces the limiter, because its debt belongs to waits that are already under way.
// Saved tokens carry over. The burst is a tenth of a second, and always enough for a block.
func (b *bucket) setRate(bytesPerSecond int64) {
	if bytesPerSecond <= 0 {
		b.limiter.Store(nil)
		return
	}
	burst, saved := max(int(bytesPerSecond/10), BlockSize), 0
	if old := b.limiter.Load(); old != nil {
		saved = min(max(int(old.Tokens()), 0), burst)
	}
	next := rate.NewLimiter(rate.Limit(bytesPerSecond), burst)
	next.AllowN(time.Now(), burst-saved) // a new limiter is full
	b.limiter.Store(next)
}

// tryTake takes n tokens if they are there.
func (b *bucket) tryTake(n int) bool {
	limiter := b.limiter.Load()
	return limiter == nil || limiter.AllowN(time.Now(), n)
}

// take waits until n tokens are there, at most BlockSize, or returns the cause of ctx's end. WaitN
// would fail before a deadline that it cannot meet, and without that cause.
func (b *bucket) take(ctx context.Context, n int) error {
	limiter := b.limiter.Load()
	if limiter == nil {
		return nil
	}
	booked := limiter.ReserveN(time.Now(), n)
	wait := booked.Delay()
	if wait == 0 {
		return nil
	}
	select {
	case <-time.After(wait):
		return nil
	case <-ctx.Done():
		booked.Cancel()
		return context.Cause(ctx)
	}
}
