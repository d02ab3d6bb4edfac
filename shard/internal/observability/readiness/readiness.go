// Package readiness decides whether a replica server should get clients. It is pure: the server
// passes in observations and the time.
//
// A server cannot tell its own isolation from the death of all its peers, so the rules use two
// witnesses, the other replica servers and the meta leader, and lean towards being ready: a load
// balancer that removes every server turns a partial outage into a complete one.
package readiness

import "time"

// State says whether a server is ready, or why it is not.
type State uint32

// The states. A server starts in Joining.
const (
	Joining State = iota
	Ready
	Isolated
	DiskStalled
	Stopping
	CannotForward
)

// String describes the state to an operator.
func (s State) String() string {
	return [...]string{
		Joining:       "the server has not joined its cluster yet",
		Ready:         "ready",
		Isolated:      "the server is isolated from the other servers",
		DiskStalled:   "the server has withdrawn because a disk is stalled",
		Stopping:      "the server is stopping",
		CannotForward: "the server cannot forward commands to any other server; health shows the cause",
	}[s]
}

// Conditions are the facts that determine the State.
type Conditions struct {
	Joined      bool // a meta leader has admitted this process
	Isolated    bool // see Verdict
	DiskStalled bool // the server has given up its leases for a stalled disk
	Stopping    bool
	Forwarding  Forwarding
}

// Forwarding describes whether the Redis port can reach the primaries on other servers.
type Forwarding struct {
	// Failing says that forwarding has failed for some time, to all peers that answer beacons.
	Failing bool
	// PeerForwards says that another server is ready and has recently forwarded a request.
	PeerForwards bool
	// Useless says that the server cannot serve any key of database 0 without forwarding.
	Useless bool
}

// withdraws reports whether clients are better off without this server. If no server can forward,
// those that lead partitions keep serving their own keys.
func (f Forwarding) withdraws() bool { return f.Failing && (f.PeerForwards || f.Useless) }

// State returns the most specific reason for not being ready, or Ready.
func (c Conditions) State() State {
	switch {
	case c.Stopping:
		return Stopping
	case !c.Joined:
		return Joining
	case c.DiskStalled:
		return DiskStalled
	case c.Isolated:
		return Isolated
	case c.Forwarding.withdraws():
		return CannotForward
	}
	return Ready
}

const (
	// Period is how often Detector.Observe is to be called.
	Period = 200 * time.Millisecond
	// minPatience is the least time without any lease after which a server is isolated. With the
	// default lease of 1.5 s before it, the meta leader has time to report dead peers.
	minPatience = 2500 * time.Millisecond
	// minorityFactor lengthens the patience of a server that still reaches some peers, so that it
	// outlasts the election of a meta leader after the loss of a large zone.
	minorityFactor = 3
	// witnessDelay is how long all watched peers may be without a lease before more peers are
	// asked. A newly watched peer needs a moment for its first answer.
	witnessDelay = time.Second
)

// Observation is a server's view of the cluster at one moment.
type Observation struct {
	// Peers counts the watched replica servers, without the silent ones that the meta leader has
	// reported dead. Answering counts the peers from which this server holds a lease.
	Peers, Answering int
	// Meta says that the meta leader has answered recently.
	Meta bool
	// Mute says that the server sends no beacons, so that the silence of its peers proves nothing.
	Mute bool
}

// Verdict is the result of an observation.
type Verdict struct {
	Isolated bool
	// WantsWitnesses asks the server to watch more peers. In a large cluster it watches only the
	// peers that share its partitions, which may be none, or all in one lost zone.
	WantsWitnesses bool
}

// Detector detects the isolation of one server. It is not safe for concurrent use.
type Detector struct {
	patience time.Duration
	observed int64
	// silent is for how long no peer has answered; outnumbered is for how long neither the meta
	// leader nor half of the servers have.
	silent, outnumbered time.Duration
}

// NewDetector returns a detector for a server that takes a peer for dead after grace.
func NewDetector(grace time.Duration, now int64) *Detector {
	return &Detector{patience: max(grace, minPatience), observed: now}
}

// Observe takes an observation at a monotonic time in nanoseconds.
func (d *Detector) Observe(now int64, o Observation) Verdict {
	// A longer gap means that the process did not run, and could not have heard its peers.
	elapsed := min(time.Duration(now-d.observed), 2*Period)
	d.observed = now
	if o.Mute {
		elapsed = 0
	}
	d.silent = lasting(d.silent, elapsed, o.Peers > 0 && o.Answering == 0)
	d.outnumbered = lasting(d.outnumbered, elapsed, !o.Meta && 2*(o.Answering+1) < o.Peers+1)

	// One silent peer may be a broken link. Both ends would blame themselves, so the meta leader
	// breaks the tie.
	alone := d.silent >= d.patience && (o.Peers > 1 || !o.Meta)
	return Verdict{
		Isolated:       alone || d.outnumbered >= minorityFactor*d.patience,
		WantsWitnesses: o.Answering == 0 && (!o.Meta || d.silent >= witnessDelay),
	}
}

// lasting returns for how long a condition has held without interruption.
func lasting(before, elapsed time.Duration, holds bool) time.Duration {
	if !holds {
		return 0
	}
	return before + elapsed
}
