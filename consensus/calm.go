package consensus

import "math"

// A node may have thousands of replicas, most of which have nothing under way, and to tick each of them ten times a second is what an
// idle server would spend its time on, waiting for memory that no cache holds. So a replica tells when it can do without: time alone
// changes nothing for it then but by way of its leases, and how these stand is one number for all replicas of the node.

// Calm tells whether EventTick has nothing to do for this replica, and will not have, until it takes another step or Standing of the
// leases is another number than at its last tick. It never is before the first tick after another step, which may have made somebody its
// primary who has been silent for long, or after SetMembers brought other numbers.
func (r *Replica) Calm() bool {
	if r.unticked || r.ask.asked || r.ask.wanted || r.ask.bump || r.ask.outdated || r.ask.accuseAt != 0 || r.mayBeAlone() || r.follower.accused {
		return false
	}
	switch r.role {
	case Secondary, Inactive:
		return !r.announcesStepDown()
	case Primary:
		return r.calmPrimary()
	}
	return false
}

func (r *Replica) calmPrimary() bool {
	if r.learners > 0 || !r.acting() || r.handOver.active() || r.committed != r.prepared {
		return false
	}
	for _, p := range r.peers {
		if p.drop || p.acked != r.prepared || p.next != r.prepared+1 || p.applied != r.committed || !r.knows(p, r.leases.Term(p.node)) ||
			p.delay.slow != 0 || !r.reads.offered && r.now < p.grant.until {
			return false
		}
	}
	return true
}

// Standing is another number when for any node one of Term, Expired, Lost and whether its lease has ended would be told otherwise.
func (l *Leases) Standing(now int64) uint64 {
	if s := &l.stands; now < s.from || now >= s.until {
		*s = stands{from: now, until: math.MaxInt64}
		for _, p := range l.list {
			s.sum += p.standing(now, l.started, int64(l.timing.Grace))
			s.until = min(s.until, p.nextStanding(now, l.started, int64(l.timing.Grace)))
		}
	}
	return l.stands.sum
}

// stands is what Standing has found, which holds for a while if no pair changes. The zero value
// holds never.
type stands struct {
	sum         uint64
	from, until int64
}

// restand takes in that p has changed, which stood as was.
func (l *Leases) restand(p *pair, was uint64, now int64) {
	if s := &l.stands; now >= s.from && now < s.until {
		s.sum += p.standing(now, l.started, int64(l.timing.Grace)) - was
		s.until = min(s.until, p.nextStanding(now, l.started, int64(l.timing.Grace)))
		s.from = now
	}
}

// nextStanding is a time until which p stands as now if nothing is heard of it: the first of all
// that its standing depends on.
func (p *pair) nextStanding(now, started, grace int64) int64 {
	next := int64(math.MaxInt64)
	for _, at := range [...]int64{
		p.until, p.ends, p.lostAt, p.heard + grace, p.acked + grace, max(p.since, started) + grace,
	} {
		if at > now {
			next = min(next, at)
		}
	}
	return next
}

// standing is a number that is this pair's alone, for no two have the same term, so that sums differ when one of them does.
func (p *pair) standing(now, started, grace int64) uint64 {
	x := p.term << 3
	if now < p.until {
		x |= 1
	}
	if p.expired(now, started, grace) {
		x |= 2
	}
	if p.lost(now, started, grace) {
		x |= 4
	}
	// The finalizer of splitmix64, G. Steele, D. Lea, C. Flood.
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
