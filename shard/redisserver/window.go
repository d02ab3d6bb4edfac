package redisserver

import (
	"time"

	"pegasus/shard/internal/redis/order"
)

// window limits the requests of a connection that are in flight, so that a long pipeline waits in
// the connection's input and not in the queues of the primaries. Commands differ in cost by a
// factor of a million, so the limit follows the time that replies take. Times are the loop's.
type window struct {
	limit          int // Calls wait while inFlight has reached it.
	inFlight       int
	argBytes       int // argBytes is the total size of the arguments in flight.
	meanReplyBytes int // meanReplyBytes is a moving average.
	writesByBucket [order.Buckets]uint16

	// busyPause is the latest pause after a refusal as busy, or 0 after a result.
	busyPause    time.Duration
	backoffUntil int64 // Until then, a write waits for the other writes of its bucket.
}

const (
	// targetLatency is the time within which the requests in flight should be answered.
	targetLatency = 500 * time.Millisecond
	// backoffPeriod is how long a connection backs off after a refusal as busy.
	backoffPeriod = 5 * time.Second
	// stuckAfter is the age of the oldest request at which no further request is sent. A primary
	// sheds a write much later, so no later write of the connection is on its way then.
	stuckAfter = time.Second

	minWindow      = 4
	initialWindow  = 32
	maxWindow      = 2048 // half of a partition's write queue
	maxWindowBytes = 8 << 20
	// maxExpectedReplyBytes limits the expected replies, which a primary's loop may copy in a
	// single turn.
	maxExpectedReplyBytes = 1 << 20

	firstBusyPause = 64 * time.Millisecond
	maxBusyPause   = time.Second
)

// windowEntry describes a request to the window.
type windowEntry struct {
	sentAt   int64
	position int // requests in flight when it was sent, including itself
	bytes    int
	bucket   uint8
	isWrite  bool
}

// hasCapacity reports whether a request may be sent. oldest is when the oldest one in flight was
// sent.
func (w *window) hasCapacity(f *windowEntry, oldest, now int64) bool {
	switch {
	case w.inFlight == 0:
		return true
	case w.inFlight >= w.limit, w.argBytes+f.bytes > maxWindowBytes, now-oldest >= int64(stuckAfter):
		return false
	case w.inFlight >= minWindow && w.inFlight*w.meanReplyBytes > maxExpectedReplyBytes:
		return false
	}
	// A refused write cannot be repeated once a later write to its key has been executed.
	return !f.isWrite || w.writesByBucket[f.bucket] == 0 || !w.isBackingOff(now)
}

// isBackingOff reports whether a request was refused as busy recently.
func (w *window) isBackingOff(now int64) bool { return now < w.backoffUntil }

func (w *window) enter(f *windowEntry, now int64) {
	w.inFlight++
	w.argBytes += f.bytes
	f.sentAt, f.position = now, w.inFlight
	if f.isWrite {
		w.writesByBucket[f.bucket]++
	}
}

func (w *window) leave(f *windowEntry) {
	w.inFlight--
	w.argBytes -= f.bytes
	if f.isWrite {
		w.writesByBucket[f.bucket]--
	}
}

// adaptLimit adapts the limit to the time that a request took together with those before it.
func (w *window) adaptLimit(f *windowEntry, now int64) {
	w.busyPause = 0
	switch took := time.Duration(now - f.sentAt); {
	case took < targetLatency/2:
		w.limit = max(w.limit, min(2*f.position, maxWindow))
	case took > targetLatency:
		w.limit = max(min(w.limit, int(time.Duration(f.position)*targetLatency/took)), minWindow)
	}
}

// recordReplySize adds the size of a result to the moving average.
func (w *window) recordReplySize(bytes int) { w.meanReplyBytes += (bytes - w.meanReplyBytes) / 4 }

// backOff halves the limit after a refusal as busy, and returns the pause before the next attempt.
func (w *window) backOff(now int64) time.Duration {
	w.limit = max(min(w.limit, initialWindow)/2, minWindow)
	w.backoffUntil = now + int64(backoffPeriod)
	w.busyPause = min(max(2*w.busyPause, firstBusyPause), maxBusyPause)
	return w.busyPause
}
