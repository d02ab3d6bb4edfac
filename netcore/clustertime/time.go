// Package clustertime gives servers a wall time that one wrong clock cannot change.
//
// Servers report their wall clocks in heartbeats. The meta leader's Poll finds the range in which a
// majority places the present, and its answers pass the result on. Each server's Keeper carries
// that time forward on the monotonic clock, also while the meta servers are away. A server uses its
// own wall clock only while that agrees with the result, so a healthy cluster loses no precision.
//
// Keeper and Poll are pure, and the simulators run them as shipped. Clock connects a Keeper to the
// machine. All times are in microseconds.
package clustertime

import (
	"time"

	"pegasus/netcore/proto"
)

const (
	// Tolerance is the offset up to which a server uses its own wall clock as the cluster time.
	Tolerance = 100 * time.Millisecond
	// MaxSkew is the offset above which a server reports its wall clock as wrong.
	MaxSkew = time.Second
	// Agreement is the distance up to which two clocks confirm each other.
	Agreement = 10 * time.Second
	// MinJump is the confirmed step above which a new timeline begins.
	MinJump = time.Minute
	// Patience is how long a server waits for a majority, or disputes a step of the leader's time.
	Patience = 2 * time.Second
	// DefaultSettle is the default period of Time.MayDelete.
	DefaultSettle = time.Hour
)

// Reading is a server's two clocks at one moment. Mono is above 0.
type Reading struct{ Mono, Wall int64 }

// offset returns the wall clock relative to the monotonic clock.
func (r Reading) offset() int64 { return r.Wall - r.Mono }

// Time is a cluster time with its credibility.
type Time struct {
	Micros int64 // since 1970
	// Confirmed is false until a majority has agreed. Nothing may be deleted by age before then.
	Confirmed bool
	// Since is the start of the timeline: the cluster's cold start, or the last jump of most
	// clocks.
	Since int64
}

// NotBefore returns t, but stands still after a step back of up to MaxSkew from an earlier result,
// so that adjustments of the clock revive no expired record. A larger step corrects a wrong time.
func (t Time) NotBefore(earlier Time) Time {
	if back := earlier.Micros - t.Micros; back > 0 && back <= MaxSkew.Microseconds() {
		t.Micros = earlier.Micros
	}
	return t
}

// MayDelete reports whether an object with this stamp may be deleted irreversibly by its age. An
// age that spans two timelines may be wrong, so operators get the period settle to correct the
// clocks.
func (t Time) MayDelete(stamp int64, settle time.Duration) bool {
	return t.Confirmed && (stamp >= t.Since || t.Micros-t.Since >= settle.Microseconds())
}

// span is a closed range of offsets from the local monotonic clock.
type span struct{ lo, hi int64 }

// spanOf returns the offsets that a remote clock can have if it showed value in a report that was
// received at now.
func spanOf(value int64, r *proto.ClockReport, now Reading) span {
	return span{lo: value - now.Mono, hi: value - min(r.Echo, now.Mono)} // monotonic clocks drift
}

func (s span) clamp(offset int64) int64 { return min(max(offset, s.lo), s.hi) }

// near reports whether two spans are at most d apart.
func (s span) near(o span, d time.Duration) bool {
	return s.lo-o.hi <= d.Microseconds() && o.lo-s.hi <= d.Microseconds()
}

func point(offset int64) span { return span{offset, offset} }

// maxTime is about the year 75,000. It keeps the arithmetic on reports from overflowing.
const maxTime = 1 << 61

// usable reports whether a report has a known delay and values in range.
func usable(r *proto.ClockReport, now Reading) bool {
	inRange := func(v int64) bool { return -maxTime < v && v < maxTime }
	return r != nil && r.Echo > 0 &&
		inRange(r.Wall) && inRange(r.Time) && inRange(r.Since) && inRange(r.Jump) &&
		proto.ClockLocal <= r.Status && r.Status <= proto.ClockConfirmed
}

// Peer tracks the monotonic clock at the other end of one connection, for ClockReport.Echo.
type Peer struct {
	lead  int64 // lower bound of its monotonic clock relative to the local one
	known bool
}

// Heard records a report from the peer, which may be nil.
func (p *Peer) Heard(now Reading, r *proto.ClockReport) {
	if r != nil {
		p.lead, p.known = r.Mono-now.Mono, true
	}
}

// Echo returns the value for a report to the peer.
func (p *Peer) Echo(now Reading) int64 {
	if !p.known {
		return 0
	}
	return now.Mono + p.lead
}
