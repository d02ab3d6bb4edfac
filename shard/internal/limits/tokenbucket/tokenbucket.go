// Package tokenbucket limits the rate of work on an event loop. It does not know the unit of a
// token, and reads no clock.
//
// All other code uses golang.org/x/time/rate, which does not fit here. The cost of a read is known
// only afterwards and may exceed the burst, and a rate.Limiter refuses such a charge. It also takes
// a mutex and a time.Time for every request, where a loop has one owner and counts nanoseconds.
package tokenbucket

import "time"

// Bucket is a token bucket that may be in debt. It is not safe for concurrent use.
type Bucket struct {
	PerSecond, Burst int64
	// Tokens is the balance. The owner subtracts costs from it.
	Tokens int64

	started  bool
	at       int64   // time of the last refill
	fraction float64 // of a token, so that frequent refills lose nothing
}

// Refill adds the tokens earned until now, in nanoseconds of a monotonic clock. The first call
// fills the bucket, and a later one adds the tokens of at most one second.
func (b *Bucket) Refill(now int64) {
	elapsed := min(max(now-b.at, 0), int64(time.Second))
	earned := b.fraction + float64(b.PerSecond)*float64(elapsed)/float64(time.Second)
	if !b.started || earned >= float64(b.Burst)-float64(b.Tokens) {
		b.Tokens, b.fraction = b.Burst, 0
	} else {
		whole := int64(earned)
		b.Tokens, b.fraction = b.Tokens+whole, earned-float64(whole)
	}
	b.started, b.at = true, now
}
