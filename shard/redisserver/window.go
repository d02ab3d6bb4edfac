package redisserver

import "time"

// window limits the requests of a connection that are in flight, so that a long pipeline waits in
// the connection's input and not in the queues of the primaries. Commands differ in cost by a
// factor of a million, so the limit follows the time that replies take. Times are the loop's.
type window struct {
	limit    int
	requests int // in flight
	bytes    int // of their arguments
	reply    int // moving average of the replies' bytes
	writes   [buckets]uint16

	busyPause     time.Duration // the latest one; 0 after a result
	cautiousUntil int64
}

const (
	// windowTime is the time within which the requests in flight should be answered.
	windowTime = 500 * time.Millisecond
	// cautiousTime is how long a connection stays cautious after a refusal as busy.
	cautiousTime = 5 * time.Second
	// stuckAfter is the age of the oldest request at which no further request is sent. A primary
	// sheds a write much later, so no later write of the connection is on its way then.
	stuckAfter = time.Second

	minWindow   = 4
	firstWindow = 32
	maxWindow   = 2048 // half of a partition's write queue
	windowBytes = 8 << 20
	// replyBytes limits the expected replies, which a primary's loop may copy in a single turn.
	replyBytes = 1 << 20

	firstBusyPause = 64 * time.Millisecond
	maxBusyPause   = time.Second
)

// flight describes a request to the window.
type flight struct {
	sentAt   int64
	position int // requests in flight when it was sent, including itself
	bytes    int
	bucket   uint8
	write    bool
}

// admits reports whether a request may be sent. oldest is when the oldest one in flight was sent.
func (w *window) admits(f *flight, oldest, now int64) bool {
	switch {
	case w.requests == 0:
		return true
	case w.requests >= w.limit, w.bytes+f.bytes > windowBytes, now-oldest >= int64(stuckAfter):
		return false
	case w.requests >= minWindow && w.requests*w.reply > replyBytes:
		return false
	}
	// A refused write cannot be repeated once a later write to its key has been executed.
	return !f.write || w.writes[f.bucket] == 0 || !w.cautious(now)
}

// cautious reports whether a request was refused as busy recently.
func (w *window) cautious(now int64) bool { return now < w.cautiousUntil }

func (w *window) enter(f *flight, now int64) {
	w.requests++
	w.bytes += f.bytes
	f.sentAt, f.position = now, w.requests
	if f.write {
		w.writes[f.bucket]++
	}
}

func (w *window) leave(f *flight) {
	w.requests--
	w.bytes -= f.bytes
	if f.write {
		w.writes[f.bucket]--
	}
}

// executed adapts the limit to the time that a request took together with those before it.
func (w *window) executed(f *flight, now int64) {
	w.busyPause = 0
	switch took := time.Duration(now - f.sentAt); {
	case took < windowTime/2:
		w.limit = max(w.limit, min(2*f.position, maxWindow))
	case took > windowTime:
		w.limit = max(min(w.limit, int(time.Duration(f.position)*windowTime/took)), minWindow)
	}
}

// replied takes the size of a result.
func (w *window) replied(bytes int) { w.reply += (bytes - w.reply) / 4 }

// backOff halves the limit after a refusal as busy, and returns the pause before the next attempt.
func (w *window) backOff(now int64) time.Duration {
	w.limit = max(min(w.limit, firstWindow)/2, minWindow)
	w.cautiousUntil = now + int64(cautiousTime)
	w.busyPause = min(max(2*w.busyPause, firstBusyPause), maxBusyPause)
	return w.busyPause
}
