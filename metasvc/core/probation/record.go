package probation

import (
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

const (
	// FirstTerm is how long a server or link must be sound before its first probation ends. The
	// term doubles with each relapse, up to LongestTerm.
	FirstTerm = 10 * time.Second
	// LongestTerm is the limit of that growth.
	LongestTerm = 10 * time.Minute
	// memory is how long after the end of its term a probation still counts for a relapse.
	memory = 10 * time.Minute
)

// record is the history of a server or a link.
type record struct {
	kind           proto.LinkFaultKind // of the latest fault; 0: none, or pardoned
	millis         int32
	accused, peers int
	disk           bool          // the latest fault is a slow disk
	median         time.Duration // of the disks, at that time
	inherited      bool          // the previous leader had the server on probation

	suspectSince int64 // since when it has been at fault without a break; 0: it is not
	badAt        int64 // when it was last not sound
	active       bool  // on probation
	probations   int
}

func (r *record) observe(now int64, kind proto.LinkFaultKind) {
	r.kind, r.disk, r.badAt = kind, false, now
	if r.suspectSince == 0 {
		r.suspectSince = now
	}
}

func (r *record) suspect() bool { return r.active || r.suspectSince != 0 }

// confirmed reports whether the fault has lasted long enough to be acted on.
func (r *record) confirmed(now int64, after time.Duration) bool {
	if r.kind == proto.LinkSilent {
		after = max(after, confirmSilence)
	}
	if r.disk {
		after = max(after, confirmDisk)
	}
	return r.suspectSince != 0 && now-r.suspectSince >= int64(after)
}

func (r *record) begin() {
	r.active = true
	r.probations++
}

func (r *record) pardon() { *r = record{active: r.active} }

// term returns how long the subject must be sound. A single clean outage is no reason for distrust.
func (r *record) term() int64 {
	switch {
	case r.probations == 0, r.probations == 1 && r.kind == proto.LinkSilent, plantedbug.Is(control.ReadmitAtOnce):
		return 0
	case plantedbug.Is(control.NeverReadmit):
		return int64(1000 * time.Hour)
	case plantedbug.Is(control.TermDoesNotGrow):
		return int64(FirstTerm)
	}
	return int64(min(FirstTerm<<min(r.probations-1, 8), LongestTerm))
}

func (r *record) served(now int64) bool { return r.suspectSince == 0 && now-r.badAt > r.term() }

func (r *record) forgotten(now int64) bool {
	return !r.suspect() && (r.probations == 0 || now-r.badAt > r.term()+int64(memory))
}

func (r *record) describe(now int64, l Link) Fault {
	f := Fault{
		Server: l[0], Peer: l[1], Kind: r.kind, Delay: time.Duration(r.millis) * time.Millisecond,
		Accusers: r.accused, Peers: r.peers, OnProbation: r.active, Disk: r.disk, Median: r.median,
	}
	if r.suspectSince == 0 {
		f.Remaining = max(time.Duration(r.badAt+r.term()-now), time.Second)
	}
	return f
}
