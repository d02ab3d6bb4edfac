// Package handover decides when a meta leader with a bad network should hand its leadership over,
// and to which member. It is pure: it knows no clock, socket or Raft.
//
// Raft keeps a leader for as long as small heartbeats reach a majority in time. That includes a
// leader whose packets are delayed or lost, and one that reaches no replica server. Such a leader
// hands over only to a member that is measurably better off. So nothing happens when all members
// are slow, when a follower has the fault, or when replica servers are really down. A member that
// has handed over is no successor for a time that doubles with each relapse.
package handover

import (
	"maps"
	"math/bits"
	"slices"
	"time"
)

const (
	// Period is the length of a round, in which every member probes every other.
	Period = 500 * time.Millisecond
	// Slow is the round trip from which a probe counts against a link.
	Slow = 100 * time.Millisecond

	// A link is bad if badRounds of its last window rounds were slow, one of them among the last
	// recent, and they span more than blip rounds. A single short outage is no fault.
	window    = 16
	badRounds = 3
	recent    = 4
	blip      = 6
	// A link is clean if none of its last cleanRounds was slow, and quickRounds took less than
	// Slow/2.
	cleanRounds = 12
	quickRounds = 9
	// burst is the number of probes in a round on a link with slow rounds, to confirm loss sooner.
	burst = 3

	fresh = 2 * time.Second // a report is valid for this long
	// settle is how long a reason other than Network must last.
	settle = 2 * time.Second
	// retry is the time between two attempts to hand over.
	retry = 5 * time.Second
	// A member rests for minRest after its first handover, and for maxRest at most. The time starts
	// anew after twice maxRest without a handover.
	minRest = 30 * time.Second
	maxRest = 32 * time.Minute
)

// Reason says why a leader hands over. The values travel between members.
type Reason string

// The reasons.
const (
	Network   Reason = "its links to the other meta servers are slow or lose packets"
	Reach     Reason = "more replica servers reach another meta server"
	Probation Reason = "a replica server on its host is on probation"
)

// Report is a member's account of itself.
type Report struct {
	// Clean lists the members to which it has a clean link.
	Clean []string `json:"clean,omitempty"`
	// Servers is Situation.Servers.
	Servers int `json:"servers,omitempty"`
	// Resting is the reason of its last handover, while it rests.
	Resting Reason `json:"resting,omitempty"`
}

// Situation is a member's knowledge beyond its probes.
type Situation struct {
	Leading bool
	// Peers are the other members that have a vote.
	Peers []string
	// Servers counts the replica servers that a leader serves, or that ask a follower for a leader
	// because they have none.
	Servers int
	// Probation: a replica server on this member's host is on probation for its network.
	Probation bool
}

// Verdict is the result of a round.
type Verdict struct {
	// Report is to be sent to the peers.
	Report Report
	// Successors is not empty if the leader should hand over now, to any of them.
	Successors []string
	Reason     Reason
}

// Judge holds the state of one member. Times are monotonic, from any origin. The zero value with
// Self set is ready for use. It is not safe for concurrent use.
type Judge struct {
	Self string

	peers map[string]*peer
	// reason has held since since.
	reason Reason
	since  time.Duration
	// attempt is the reason of the handover that was tried last, at attempted; empty once it is
	// over.
	attempt   Reason
	attempted time.Duration
	// The last handover was at resigned, and is followed by rest.
	resting        Reason
	resigned, rest time.Duration
}

type peer struct {
	// The rounds of the link, the newest in bit 0.
	slow, quick uint16
	rounds      int
	report      *Report
	reported    time.Duration
}

func (p *peer) bad() bool {
	span := window - bits.LeadingZeros16(p.slow) - bits.TrailingZeros16(p.slow)
	return bits.OnesCount16(p.slow) >= badRounds && bits.TrailingZeros16(p.slow) < recent && span > blip
}

func (p *peer) clean() bool {
	const mask = 1<<cleanRounds - 1
	return p.rounds >= cleanRounds && p.slow&mask == 0 && bits.OnesCount16(p.quick&mask) >= quickRounds
}

func (j *Judge) peer(id string) *peer {
	if j.peers[id] == nil {
		if j.peers == nil {
			j.peers = map[string]*peer{}
		}
		j.peers[id] = new(peer)
	}
	return j.peers[id]
}

// Probes returns how many full-size probes a peer gets in the next round, one after the other.
func (j *Judge) Probes(id string) int {
	if j.peer(id).slow != 0 {
		return burst
	}
	return 1
}

// Probed records the longest round trip of a round. A failed or unanswered probe counts as Slow.
func (j *Judge) Probed(id string, roundTrip time.Duration) {
	p := j.peer(id)
	p.slow, p.quick, p.rounds = p.slow<<1, p.quick<<1, p.rounds+1
	if roundTrip >= Slow {
		p.slow |= 1
	} else if roundTrip < Slow/2 {
		p.quick |= 1
	}
}

// Heard records a peer's report. A peer without one, such as an earlier release, is no successor.
func (j *Judge) Heard(id string, r *Report, now time.Duration) {
	p := j.peer(id)
	p.report, p.reported = r, now
}

// Observe ends a round.
func (j *Judge) Observe(now time.Duration, s Situation) (v Verdict) {
	maps.DeleteFunc(j.peers, func(id string, _ *peer) bool { return !slices.Contains(s.Peers, id) })
	if j.attempt != "" && !s.Leading {
		j.resign(now)
	} else if now-j.attempted >= retry {
		j.attempt = ""
	}
	v.Report.Servers = s.Servers
	if now-j.resigned < j.rest {
		v.Report.Resting = j.resting
	}
	for _, id := range s.Peers {
		if j.peer(id).clean() {
			v.Report.Clean = append(v.Report.Clean, id)
		}
	}

	reason, successors := j.judge(now, &s)
	if reason != j.reason {
		j.reason, j.since = reason, now
	}
	if reason != "" && j.attempt == "" && (reason == Network || now-j.since >= settle) {
		j.attempt, j.attempted = reason, now
		v.Reason, v.Successors = reason, successors
	}
	return v
}

func (j *Judge) resign(now time.Duration) {
	if now-j.resigned > 2*maxRest {
		j.rest = 0
	}
	j.resting, j.resigned, j.rest = j.attempt, now, min(max(2*j.rest, minRest), maxRest)
	j.attempt = ""
}

// judge returns the gravest reason for which there is a successor.
func (j *Judge) judge(now time.Duration, s *Situation) (Reason, []string) {
	if !s.Leading {
		return "", nil
	}
	usable := 0
	var sound, better, rested []string
	for _, id := range s.Peers {
		if !j.peer(id).bad() {
			usable++
		}
		// Probation is only a hint, so a member that rests for it is still better than a bad
		// leader.
		r := j.reportOf(id, now)
		if r == nil || r.Resting != "" && r.Resting != Probation || !s.majority(j.cleanLinks(id, r, now, s)) {
			continue
		}
		sound = append(sound, id)
		if r.Servers > s.Servers {
			better = append(better, id)
		}
		if r.Resting == "" {
			rested = append(rested, id)
		}
	}
	switch {
	case len(better) > 0 && s.majority(usable):
		return Reach, better
	case len(sound) > 0 && !s.majority(usable):
		return Network, sound
	case len(rested) > 0 && s.Probation:
		return Probation, rested
	}
	return "", nil
}

// majority reports whether a member and so many peers are a majority.
func (s *Situation) majority(peers int) bool { return 2*(peers+1) > len(s.Peers)+1 }

// cleanLinks counts the links of a peer that both ends find clean.
func (j *Judge) cleanLinks(id string, r *Report, now time.Duration, s *Situation) (n int) {
	if slices.Contains(r.Clean, j.Self) && j.peer(id).clean() {
		n++
	}
	for _, other := range s.Peers {
		if theirs := j.reportOf(other, now); theirs != nil && slices.Contains(r.Clean, other) && slices.Contains(theirs.Clean, id) {
			n++
		}
	}
	return n
}

func (j *Judge) reportOf(id string, now time.Duration) *Report {
	if p := j.peer(id); now-p.reported <= fresh {
		return p.report
	}
	return nil
}
