package fairshare

import "time"

// Deadline returns the time after which a request that arrived at a time is no longer started. A
// fifth of the timeout is left for the execution and the reply.
func Deadline(arrived int64, timeout time.Duration) int64 {
	return arrived + int64(timeout-timeout/5)
}

// waitLimit shortens the waits in a queue that is so long that its requests become obsolete. Such a
// queue serves only requests that are about to become obsolete too, so their replies come too late,
// and all work is lost. The clients' patience is learned from those requests, because Redis clients
// send no timeout. A queue that is merely long, like that of a pipeline, is left alone.
//
// Serving the newest request first was rejected: it starves the oldest requests of clients that
// wait for their replies, and reorders writes.
//
// The zero value is ready.
type waitLimit struct {
	since        int64 // start of the sample
	timely, late int
	lateWaits    time.Duration
	limit        time.Duration
	limitedUntil int64
}

const (
	// The limit is set when a sample has at least minLate obsolete requests, and one for every
	// timelyPerLate others.
	sampleTime    = 250 * time.Millisecond
	minLate       = 4
	timelyPerLate = 4
	// The limit is 1/patiencePart of their wait, and at least minLimit. It lapses after limitTime,
	// and is set again if the overload goes on.
	patiencePart = 4
	minLimit     = 100 * time.Millisecond
	limitTime    = 5 * time.Second
)

func (w *waitLimit) exceeded(since, now int64) bool {
	return now < w.limitedUntil && now-since > int64(w.limit)
}

func (w *waitLimit) observe(since, now int64, late bool) {
	if now < w.limitedUntil {
		return
	}
	if now-w.since > int64(sampleTime) {
		*w = waitLimit{since: now}
	}
	if !late {
		w.timely++
		return
	}
	w.late++
	w.lateWaits += time.Duration(now - since)
	if w.late >= minLate && w.late*timelyPerLate >= w.timely {
		w.limit = max(w.lateWaits/time.Duration(w.late*patiencePart), minLimit)
		w.limitedUntil = now + int64(limitTime)
	}
}
