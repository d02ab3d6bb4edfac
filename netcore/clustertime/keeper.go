package clustertime

import (
	"time"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// Keeper holds the cluster time of one server. The zero value follows the local clock, unconfirmed.
type Keeper struct {
	status      proto.ClockStatus
	offset      int64 // of the cluster time from the monotonic clock
	since, jump int64
	disputed    int64 // monotonic time since which the leader's time is refused; 0: it is not
}

func (k *Keeper) offsetAt(now Reading) int64 {
	if k.status == proto.ClockLocal || plantedbug.Is(TrustLocalClock) {
		return now.offset()
	}
	return k.offset
}

// Time returns the cluster time.
func (k *Keeper) Time(now Reading) Time {
	return Time{Micros: now.Mono + k.offsetAt(now), Confirmed: k.confirmed(), Since: k.since}
}

func (k *Keeper) confirmed() bool { return k.status == proto.ClockConfirmed }

// Settled reports whether the time is confirmed and no step is in dispute.
func (k *Keeper) Settled() bool { return k.confirmed() && k.disputed == 0 }

// Report returns the server's view for a message. An answer echoes the Mono of its request, and a
// request the result of Peer.Echo.
func (k *Keeper) Report(now Reading, echo int64) *proto.ClockReport {
	return &proto.ClockReport{
		Wall: now.Wall, Time: k.Time(now).Micros, Status: k.status,
		Since: k.since, Jump: k.jump, Mono: now.Mono, Echo: echo,
	}
}

// Follow takes the time from the meta leader's report, which is nil from an earlier release.
func (k *Keeper) Follow(now Reading, leader *proto.ClockReport) {
	if !usable(leader, now) || leader.Status == proto.ClockLocal || leader.Status < k.status && !plantedbug.Is(FollowEstimate) {
		return
	}
	given := spanOf(leader.Time, leader, now)
	if plantedbug.Is(IgnoreDelay) {
		given.hi = given.lo
	}
	if k.disputes(now, given) && !plantedbug.Is(NeverDispute) {
		return
	}
	k.adjust(now, given)
	if !k.confirmed() && given.hi-given.lo > Patience.Microseconds() && !plantedbug.Is(ConfirmLateAnswer) {
		k.status = proto.ClockProvisional // the time may be off by the whole delay
		return
	}
	k.status, k.since, k.jump = leader.Status, leader.Since, leader.Jump
	if plantedbug.Is(ForgetTimeline) {
		k.since = 0
	}
}

// disputes reports whether to refuse a step that the local wall clock did not make. The leader's
// machine may have been paused with all its clocks; then the next votes correct the leader.
func (k *Keeper) disputes(now Reading, given span) bool {
	if !k.confirmed() || given.near(point(k.offset), MaxSkew) || given.near(point(now.offset()), MaxSkew) {
		k.disputed = 0
	} else if k.disputed == 0 {
		k.disputed = now.Mono
	} else if now.Mono-k.disputed >= Patience.Microseconds() && !plantedbug.Is(DisputeForever) {
		k.disputed = 0
	}
	return k.disputed != 0
}

// jitter is the error of reading two clocks one after the other. The time does not follow it.
const jitter = 20 * time.Microsecond

// adjust moves the time into a range by the smallest step, and to the local clock if that is near.
func (k *Keeper) adjust(now Reading, to span) {
	old := k.offsetAt(now)
	k.offset = to.clamp(old)
	if point(k.offset).near(point(now.offset()), Tolerance) {
		k.offset = now.offset()
	}
	if point(k.offset).near(point(old), jitter) {
		k.offset = old
	}
}
