package journal

import (
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// By itself, Raft (v1.7.3) replaces a silent leader after one to five election timeouts. A follower
// checks for silence only every one to two timeouts. It refuses pre-votes until it has noticed the
// silence too, and a refused candidate waits another one to two timeouts. This file removes both
// waits, so that an election follows the timeout at once. The timeout itself stays, and is longer
// than the lease after which a leader steps down anyway.

// watchSilence has Raft check for a silent leader as soon as the election timeout has passed.
func (j *Journal) watchSilence() {
	timer := time.NewTimer(j.election)
	defer timer.Stop()
	for due := time.Now().Add(j.election); ; {
		select {
		case <-timer.C:
		case <-j.stop:
			return
		}
		wait := j.election - j.Silence()
		switch {
		case wait > 0:
		case time.Since(due) > j.election/4:
			wait = j.election / 2 // this process was paused, and heartbeats may be waiting to be read
		default:
			wait = j.election
			if j.raft.State() != raft.Follower || j.raft.LastContact().IsZero() {
				break
			}
			if err := j.lookNow(); err != nil {
				j.log.Error("cannot start an election early", zap.Error(err))
			}
		}
		due = time.Now().Add(wait)
		timer.Reset(wait)
	}
}

// Campaign has this member start an election at once. With it, tests can use an election timeout
// that no stall of the machine reaches.
func (j *Journal) Campaign() error {
	for _, s := range servers(j.raft) {
		if string(s.ID) == j.self && s.Suffrage == raft.Voter {
			return j.startElection(Member{ID: j.self, Address: string(s.Address)})
		}
	}
	return errors.New("journal: this member is not a voter")
}

// maxRepeats of a pre-vote outlast the difference between two followers' last heartbeats. The voter
// logs every refusal.
const maxRepeats = 6

// campaign repeats refused pre-votes, which change nothing at the voter. It also lets one of two
// candidates go first, because they start at almost the same time and would split the vote.
type campaign struct {
	self    string
	timeout time.Duration // of an election
	ended   <-chan struct{}
	voters  func() int // including this member

	mu      sync.Mutex
	rival   string // the candidate with the lowest ID that recently got this member's pre-vote
	yielded time.Time
	counted map[string]time.Time // when the pre-vote of each voter was last passed to Raft
}

// recent reports whether the election that follows a pre-vote may still be under way.
func (c *campaign) recent(preVote time.Time) bool { return time.Since(preVote) < c.timeout/4 }

// yield reports whether a rival may get this member's pre-vote, and notes it. It is too late once
// this member has a majority of pre-votes: Raft would grant it even after voting for itself.
func (c *campaign) yield(rival string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.counted, func(_ string, at time.Time) bool { return !c.recent(at) })
	if others := len(c.counted); others > 0 && others+1 > c.voters()/2 {
		return false
	}
	if !c.recent(c.yielded) || rival <= c.rival {
		c.rival, c.yielded = rival, time.Now()
	}
	return true
}

// yielding reports whether the election of a rival may be under way.
func (c *campaign) yielding() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.recent(c.yielded)
}

// count reports whether a granted pre-vote may be passed to Raft, and notes it. If the requests of
// two candidates have crossed, the lower ID goes first.
func (c *campaign) count(voter string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.recent(c.yielded) && c.rival < c.self {
		return false
	}
	if c.counted == nil {
		c.counted = map[string]time.Time{}
	}
	c.counted[voter] = time.Now()
	return true
}

// preVote calls ask, which fills in r, until the pre-vote is granted, there is a leader or a newer
// term, it was refused too often, or the election timeout has passed.
func (c *campaign) preVote(voter string, r *raft.RequestPreVoteResponse, leaderless func() bool, ask func() error) error {
	tick := time.NewTicker(c.timeout / 20)
	defer tick.Stop()
	for end, asked := time.Now().Add(c.timeout), 0; ; {
		last := time.Now().After(end) || asked == maxRepeats
		if !c.yielding() || last {
			if err := ask(); err != nil || last {
				return err
			}
			if r.Granted && c.count(voter) {
				return nil
			}
			r.Granted = false
			asked++
		}
		select {
		case <-tick.C:
		case <-c.ended:
			return raft.ErrTransportShutdown
		}
		if !leaderless() {
			return nil
		}
	}
}
