package journal

import (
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

// maxRepeats of a pre-vote outlast the difference between two followers' last heartbeats. The voter
// logs every refusal.
const maxRepeats = 6

// campaign repeats refused pre-votes, which change nothing at the voter. It also lets one of two
// candidates go first, because they start at almost the same time and would split the vote.
type campaign struct {
	self    string
	timeout time.Duration // of an election
	ended   <-chan struct{}

	mu      sync.Mutex
	rival   string // the last candidate that got this member's pre-vote
	yielded time.Time
}

// yield notes that a rival gets this member's pre-vote.
func (c *campaign) yield(rival string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rival, c.yielded = rival, time.Now()
}

// yielding returns the rival whose election may be under way.
func (c *campaign) yielding() (rival string, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.rival, time.Since(c.yielded) < c.timeout/4
}

// preVote calls ask, which fills in r, until the pre-vote is granted, there is a leader or a newer
// term, it was refused too often, or the election timeout has passed.
func (c *campaign) preVote(r *raft.RequestPreVoteResponse, leaderless func() bool, ask func() error) error {
	tick := time.NewTicker(c.timeout / 20)
	defer tick.Stop()
	for end, asked := time.Now().Add(c.timeout), 0; ; {
		last := time.Now().After(end) || asked == maxRepeats
		if _, wait := c.yielding(); !wait || last {
			if err := ask(); err != nil || last {
				return err
			}
			// If the requests of two candidates have crossed, the lower ID goes first.
			if rival, crossed := c.yielding(); r.Granted && (!crossed || c.self < rival) {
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
