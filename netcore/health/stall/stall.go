// Package stall decides when a server's disk is stalled, and when the server should therefore
// withdraw so that the others continue without it. It is pure: replica servers, meta servers and
// the simulators run the same rule.
//
// A server withdraws only if enough other servers report much faster disks. An overloaded machine
// or shared storage slows all of them alike; then nobody withdraws, and the cluster is merely slow.
package stall

import "time"

const (
	// Period is how often Detector.Observe is to be called.
	Period = 100 * time.Millisecond
	// Slow is the duration from which a disk operation counts as slow.
	Slow = time.Second
	// Long is the duration from which operations count towards a stall.
	Long = 2 * time.Second
	// Limit is how long one operation, or a series of long ones, may take before it is a stall.
	Limit = 5 * time.Second

	// alarm is how long a stall must last to be reported if the server does not withdraw.
	alarm = 10 * time.Second
	// hold is how long a delay is remembered, and how long a disk must be quick to end a stall.
	hold = 5 * time.Second
	// A peer is fast if its delay is at most 1/ratio of this server's, and below Limit.
	ratio = 5
	// A peer's report is valid for fresh. After that the peer counts as not fast until forget.
	fresh  = 3 * time.Second
	forget = time.Minute
	// A longer gap between two observations means that the process did not run.
	gap = time.Second
)

// Quorum says how many servers must be fast for a stalled one to withdraw.
type Quorum uint8

const (
	// Half of all servers suffice for replicas: one member of two can continue alone.
	Half Quorum = iota
	// Majority is for the members of a Raft group.
	Majority
)

// Verdict is the result of an observation.
type Verdict struct {
	// Delay is the longest recent disk operation. It is to be sent to the peers.
	Delay time.Duration
	// Slow: an operation is overdue. The server must not count the silence of others meanwhile:
	// they may be waiting for the same storage, and it could not store a new configuration anyway.
	Slow bool
	// Probe: this server or a peer is slow, so idle disks should be written to every second.
	Probe bool
	// Withdrawn: the server gives up its leases or its leadership.
	Withdrawn bool
	// Alarm: operators should be told.
	Alarm bool
}

// Detector holds the state of one server. Times are monotonic nanoseconds above 0. It is not safe
// for concurrent use.
type Detector[Peer comparable] struct {
	quorum Quorum
	peers  map[Peer]report

	observed, resumed int64
	peaks             [2]time.Duration // of the current and the previous interval of length hold
	rotated           int64
	// first is when the current series of long operations began, 0 if there is none; last is when
	// one of them was last seen.
	first, last int64
	probeUntil  int64
	withdrawn   bool
}

type report struct {
	delay time.Duration
	at    int64
}

// NewDetector returns a detector that knows no peers yet.
func NewDetector[Peer comparable](q Quorum) *Detector[Peer] {
	return &Detector[Peer]{quorum: q, peers: map[Peer]report{}}
}

// Heard records a peer's Verdict.Delay. Earlier releases report 0 and so count as fast; they never
// withdraw themselves.
func (d *Detector[Peer]) Heard(peer Peer, delay time.Duration, now int64) {
	d.peers[peer] = report{delay, now}
	if delay >= Slow {
		d.probeUntil = now + int64(fresh)
	}
}

// Peers returns how many peers count in a comparison, silent ones included.
func (d *Detector[Peer]) Peers() int { return len(d.peers) }

// Observe takes the start of the oldest unfinished disk operation, or 0 if there is none.
func (d *Detector[Peer]) Observe(now, since int64) Verdict {
	if now-d.observed > int64(gap) {
		d.resumed, d.first = now, 0 // the disk is not to blame for a paused process
	}
	d.observed = now
	var wait time.Duration
	if since != 0 {
		wait = time.Duration(max(now-max(since, d.resumed), 0))
	}
	delay := d.remember(now, wait)

	switch {
	case wait >= Long:
		d.last = now
		if d.first == 0 {
			d.first = now - int64(wait)
		}
	case now-d.last >= int64(hold):
		d.first = 0
	}
	var lasted time.Duration
	if wait >= Long {
		lasted = time.Duration(now - d.first)
	}

	if d.first == 0 {
		d.withdrawn = false
	} else if enough, anySlow := d.compare(now, delay); enough {
		d.withdrawn = d.withdrawn || lasted >= Limit
	} else {
		// Peers that fall silent are no reason to return with a disk that still hangs.
		d.withdrawn = d.withdrawn && wait >= Limit && !anySlow
	}
	return Verdict{
		Delay: delay, Slow: wait >= Slow, Probe: delay >= Slow || now < d.probeUntil,
		Withdrawn: d.withdrawn, Alarm: d.withdrawn || lasted >= alarm,
	}
}

// remember returns the longest wait of the last one or two intervals, and forgets old peers.
func (d *Detector[Peer]) remember(now int64, wait time.Duration) time.Duration {
	if now-d.rotated >= int64(hold) {
		d.rotated, d.peaks = now, [2]time.Duration{0, d.peaks[0]}
		for peer, r := range d.peers {
			if now-r.at > int64(forget) {
				delete(d.peers, peer)
			}
		}
	}
	d.peaks[0] = max(d.peaks[0], wait)
	return max(d.peaks[0], d.peaks[1])
}

// compare reports whether enough peers are fast, and whether any is known to be slow.
func (d *Detector[Peer]) compare(now int64, own time.Duration) (enough, anySlow bool) {
	fast := 0
	for _, r := range d.peers {
		switch {
		case now-r.at > int64(fresh):
		case r.delay < Limit && r.delay*ratio <= own:
			fast++
		default:
			anySlow = true
		}
	}
	servers := len(d.peers) + 1
	return 2*fast > servers || d.quorum == Half && 2*fast == servers, anySlow
}
