// Package silence decides when a connection that has ended without a reset is given up. Clients,
// relays, the links between replica servers and the link to the meta leader share the detector, and
// each states its own limits in a Rule. It is pure: times are monotonic nanoseconds of the caller.
//
// Raft's connections cannot use it, because the library hides their traffic; see the transport of
// the meta servers' journal.
package silence

import "time"

// Rule holds the limits of a kind of connection.
type Rule struct {
	// Limit is how long an answer may be overdue. It doubles with each attempt that has failed, at
	// most Doublings times, so that new connections do not add to the load of a slow peer.
	Limit     time.Duration
	Doublings int
	// Retransmissions is the number of TCP retransmission timeouts in a row that ends a connection
	// before Limit. 0: they are ignored.
	Retransmissions int
}

// Patience returns the limit of an attempt after so many failed ones.
func (r Rule) Patience(failures int) time.Duration { return r.Limit << min(failures, r.Doublings) }

// Undelivered reports whether the kernel's count of retransmission timeouts ends a connection.
func (r Rule) Undelivered(retransmissions int) bool {
	return r.Retransmissions > 0 && retransmissions >= r.Retransmissions
}

// Detector times the silence of one peer. The zero value awaits no answer.
type Detector struct {
	// Failures counts the attempts that Dead has given up.
	Failures int

	waiting bool
	since   int64
	spent   time.Duration // the patience of the failed attempts of this silence
}

// Expect starts a silence, unless an answer is awaited already.
func (d *Detector) Expect(now int64) {
	if !d.waiting {
		d.waiting, d.since = true, now
	}
}

// Reset ends the silence and forgets its failures.
func (d *Detector) Reset() { *d = Detector{} }

// Discount excludes a time in which this process did not run, and so could receive nothing.
func (d *Detector) Discount(gap time.Duration) { d.since += int64(gap) }

// Waiting reports whether an answer is awaited.
func (d *Detector) Waiting() bool { return d.waiting }

// Length returns the duration of the silence, or 0 without one.
func (d *Detector) Length(now int64) time.Duration {
	if !d.waiting {
		return 0
	}
	return time.Duration(now - d.since)
}

// Dead reports whether the current attempt has failed, and then starts the next. The silence goes
// on until Reset.
func (d *Detector) Dead(now int64, r Rule, retransmissions int) bool {
	patience := r.Patience(d.Failures)
	if !d.waiting || d.Length(now) < d.spent+patience && !r.Undelivered(retransmissions) {
		return false
	}
	d.spent += patience
	d.Failures++
	return true
}
