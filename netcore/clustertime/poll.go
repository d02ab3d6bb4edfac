package clustertime

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"pegasus/netcore/plantedbug"
	"pegasus/netcore/proto"
)

// voteLife is how long a report counts. It spans several heartbeats.
const voteLife = 10 * time.Second

// Poll collects the clocks of other servers on a meta server. Servers are named by host:port. The
// zero value is ready.
type Poll struct {
	votes map[string]vote
	// waiting is the monotonic time since which other servers have carried a time that no majority
	// confirms; 0: they have not.
	waiting int64
}

type vote struct {
	at          int64 // monotonic time of its arrival
	abstains    bool  // the server's release reports no clock
	wall        span
	carries     bool // the server has a confirmed time, which the following fields describe
	carried     span
	since, jump int64
	weight      int64
}

// Record takes a server's report, which is nil from an earlier release. It returns true if the
// vote is the server's first or its clock has stepped; then a decision is worth making at once.
func (p *Poll) Record(now Reading, server string, r *proto.ClockReport) (changed bool) {
	v := vote{at: now.Mono, abstains: r == nil}
	if r != nil {
		if !usable(r, now) {
			return false
		}
		v.wall, v.carried = spanOf(r.Wall, r, now), spanOf(r.Time, r, now)
		v.carries, v.since, v.jump = r.Status == proto.ClockConfirmed, r.Since, r.Jump
	}
	if p.votes == nil {
		p.votes = map[string]vote{}
	}
	old, had := p.votes[server]
	p.votes[server] = v
	return !had || !old.wall.near(v.wall, MaxSkew)
}

// Decide sets the time of the leader, whose name is self. The electorate lists the other servers
// whose clocks count, including those that are silent. Without a majority a confirmed time is
// carried forward, and any other becomes the best estimate.
func (p *Poll) Decide(now Reading, k *Keeper, self string, electorate []string) {
	k.disputed = 0
	t := p.count(now, self, electorate)
	agreed, ok := t.majority()
	if plantedbug.Is(LeaderTrustsOwnClock) {
		agreed = point(now.offset())
	}
	switch {
	case ok && k.confirmed():
		old := k.offset
		k.adjust(now, agreed)
		if !point(old).near(point(k.offset), MinJump) && !plantedbug.Is(NoNewTimeline) {
			k.since, k.jump = now.Mono+k.offset, k.offset-old
		}
	case ok:
		k.adjust(now, agreed)
		k.status, k.since, k.jump = proto.ClockConfirmed, now.Mono+k.offset, 0
		if c := t.carrier(); c != nil && (c.carried.near(point(k.offset), MinJump) || plantedbug.Is(TimelineSpansJump)) && !plantedbug.Is(RestartBeginsTimeline) {
			k.since, k.jump = c.since, c.jump
		} else if c != nil {
			k.jump = k.offset - c.carried.lo
		}
	case !k.confirmed():
		p.estimate(now, k, &t)
	}
}

// estimate gives a time to a leader that has started without finding a majority. The time that
// other servers have carried over its restart is confirmed again if a wall clock supports it.
func (p *Poll) estimate(now Reading, k *Keeper, t *tally) {
	c := t.carrier()
	if c == nil || plantedbug.Is(IgnoreCarriedTime) {
		// In a tie the earlier clock wins, because it hides no live record.
		median := t.firstMajority(t.present()-1, func(a, b vote) int { return cmp.Compare(a.wall.hi, b.wall.hi) })
		k.adjust(now, median.wall)
		k.status, p.waiting = proto.ClockProvisional, 0
		if plantedbug.Is(ConfirmEstimate) {
			k.status = proto.ClockConfirmed
		}
		return
	}
	k.adjust(now, c.carried)
	k.status, p.waiting = proto.ClockProvisional, cmp.Or(p.waiting, now.Mono)
	if now.Mono-p.waiting >= Patience.Microseconds() && (t.weightNear(c.carried) > 0 || plantedbug.Is(ConfirmUnsupported)) {
		k.status, k.since, k.jump = proto.ClockConfirmed, c.since, c.jump
	}
}

// tally holds the votes of one decision.
type tally struct {
	votes []vote
	total int64 // weight of the electorate
}

// hostWeight is shared by the servers of a host, since they share a clock. It is divisible by 1 to
// 16.
const hostWeight = 720720

func (p *Poll) count(now Reading, self string, electorate []string) (t tally) {
	maps.DeleteFunc(p.votes, func(_ string, v vote) bool {
		return now.Mono-v.at > voteLife.Microseconds() && !plantedbug.Is(KeepOldVotes)
	})
	servers := map[string]int64{hostOf(self): 1}
	for _, s := range electorate {
		if !p.votes[s].abstains {
			servers[hostOf(s)]++
		}
	}
	t.total = hostWeight / servers[hostOf(self)]
	t.votes = append(make([]vote, 0, len(electorate)+1), vote{wall: point(now.offset()), weight: t.total})
	for _, s := range electorate {
		v, heard := p.votes[s]
		if v.abstains || !heard && plantedbug.Is(MajorityOfHeard) {
			continue
		}
		v.weight = hostWeight / servers[hostOf(s)]
		t.total += v.weight
		if heard {
			t.votes = append(t.votes, v)
		}
	}
	return t
}

func hostOf(address string) string {
	if plantedbug.Is(VotePerServer) {
		return address
	}
	return address[:max(0, strings.LastIndexByte(address, ':'))]
}

// majority returns the range that holds the true time if most clocks are right: a majority says
// that it is at least lo, a majority that it is at most hi, and each majority includes a right
// clock.
func (t *tally) majority() (agreed span, ok bool) {
	if 2*t.present() <= t.total {
		return agreed, false
	}
	agreed.lo = t.firstMajority(t.total, func(a, b vote) int { return cmp.Compare(b.wall.lo, a.wall.lo) }).wall.lo
	agreed.hi = t.firstMajority(t.total, func(a, b vote) int { return cmp.Compare(a.wall.hi, b.wall.hi) }).wall.hi
	if plantedbug.Is(MajorityWithoutAgreement) {
		return point(agreed.hi), true
	}
	return agreed, agreed.hi-agreed.lo <= Agreement.Microseconds() && 2*t.weightNear(agreed) > t.total
}

// firstMajority sorts the votes and returns the vote that takes their weight above half of total.
func (t *tally) firstMajority(total int64, order func(a, b vote) int) vote {
	slices.SortFunc(t.votes, order)
	i := 0
	for sum := t.votes[0].weight; 2*sum <= total; sum += t.votes[i].weight {
		i++
	}
	return t.votes[i]
}

func (t *tally) present() (weight int64) {
	for i := range t.votes {
		weight += t.votes[i].weight
	}
	return weight
}

// weightNear returns the weight of the wall clocks that agree with a range.
func (t *tally) weightNear(s span) (weight int64) {
	for i := range t.votes {
		if t.votes[i].wall.near(s, Agreement) {
			weight += t.votes[i].weight
		}
	}
	return weight
}

// carrier returns the median of the servers that carry a confirmed time, or nil.
func (t *tally) carrier() *vote {
	all := slices.DeleteFunc(slices.Clone(t.votes), func(v vote) bool { return !v.carries })
	if len(all) == 0 {
		return nil
	}
	slices.SortFunc(all, func(a, b vote) int { return cmp.Compare(a.carried.lo, b.carried.lo) })
	return &all[(len(all)-1)/2]
}
