package journal

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// The leader manages non-voters: it demotes a member whose disk is empty, admits it to the group,
// and promotes it when it has caught up.

// nonVoterTracker holds the leader's state about such members.
type nonVoterTracker struct {
	mu sync.Mutex
	// failedHeartbeats are the members whose heartbeats fail.
	failedHeartbeats map[raft.ServerID]bool
	news             *admission
	wake             chan struct{}

	// change is held during a membership change and the check that precedes it.
	change chanMutex
}

// chanMutex may be held during a wait for the network; a goroutine that waits for a sync.Mutex
// would stop the simulator's clock. It must be made with capacity 1: its zero value blocks.
type chanMutex chan struct{}

func (m chanMutex) Lock()   { m <- struct{}{} }
func (m chanMutex) Unlock() { <-m }

// admission is an immutable record of the non-voters that a leader has admitted in its term.
type admission struct {
	term     uint64
	voters   []Member          // stored by a majority of them
	admitted map[string]uint64 // as in about
}

// admissionOf returns the admission of a term, or nil.
func (c *nonVoterTracker) admissionOf(term uint64) *admission {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.news == nil || c.news.term != term {
		return nil
	}
	return c.news
}

func (c *nonVoterTracker) setAdmission(a *admission) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.news = a
}

// heartbeatFailed records a failed heartbeat. It never blocks.
func (c *nonVoterTracker) heartbeatFailed(id raft.ServerID) {
	c.mu.Lock()
	c.failedHeartbeats[id] = true
	c.mu.Unlock()
	c.trigger()
}

// trigger triggers an immediate check.
func (c *nonVoterTracker) trigger() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// take returns and clears the members with failed heartbeats. Further failures add them again.
func (c *nonVoterTracker) take() map[raft.ServerID]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	ailing := c.failedHeartbeats
	c.failedHeartbeats = map[raft.ServerID]bool{}
	return ailing
}

// manageNonVoters runs until the journal is closed.
func (j *Journal) manageNonVoters() {
	defer j.workers.Done()
	for again := false; ; {
		var soon <-chan time.Time
		if again {
			soon = time.After(askPeriod)
		}
		select {
		case <-j.carer.wake:
		case <-soon:
		case <-j.stop:
			return
		}
		ailing := j.carer.take()
		now := j.look()
		again = now.Leading && j.checkNonVoters(now.Term, ailing)
	}
}

// checkNonVoters checks the members once, in a term in which this member leads. It reports whether
// non-voters remain.
func (j *Journal) checkNonVoters(term uint64, ailing map[raft.ServerID]bool) (again bool) {
	for _, s := range servers(j.raft) {
		if !ailing[s.ID] || s.Suffrage != raft.Voter {
			continue
		}
		v, err := j.gate.ask(memberOf(s))
		if err != nil || !v.empty() {
			continue
		}
		j.log.Warn("a member has an empty data directory: it loses its vote until it has caught up", zap.String("member", string(s.ID)))
		if err := j.demote(s); err != nil {
			j.log.Warn("cannot demote a member to non-voter", zap.String("member", string(s.ID)), zap.Error(err))
			again = true
		}
	}
	var waiting []raft.Server
	for _, s := range servers(j.raft) {
		if s.Suffrage != raft.Voter {
			waiting = append(waiting, s)
		}
	}
	if len(waiting) == 0 {
		return again
	}
	known := j.carer.admissionOf(term)
	if known == nil || !admits(known, waiting) {
		return j.admit(term) || again
	}
	for _, s := range waiting {
		commit := j.raft.CommitIndex()
		v, err := j.gate.ask(memberOf(s))
		if err != nil || v.Term != term || v.Last < commit {
			continue
		}
		if err := j.promote(s); err != nil {
			j.log.Warn("cannot promote a member to voter", zap.String("member", string(s.ID)), zap.Error(err))
			continue
		}
		j.log.Info("a member has caught up and votes", zap.String("member", string(s.ID)))
	}
	return true
}

func admits(a *admission, waiting []raft.Server) bool {
	for _, s := range waiting {
		if _, ok := a.admitted[string(s.ID)]; !ok {
			return false
		}
	}
	return true
}

// admit lets the non-voters join as soon as their demotion is committed.
func (j *Journal) admit(term uint64) bool {
	a := &admission{term: term, admitted: map[string]uint64{}}
	j.carer.change.Lock()
	list, last := servers(j.raft), j.raft.LastIndex()
	j.carer.change.Unlock()
	for _, s := range list {
		if s.Suffrage == raft.Voter {
			a.voters = append(a.voters, memberOf(s))
		} else {
			a.admitted[string(s.ID)] = last
		}
	}
	if err := j.await(j.raft.Barrier(changeTimeout)); err != nil {
		return true // not the leader any more, most likely
	}
	if now := j.look(); now.Leading && now.Term == term {
		j.carer.setAdmission(a)
	}
	return true
}

func (j *Journal) demote(s raft.Server) error {
	j.carer.change.Lock()
	defer j.carer.change.Unlock()
	return j.changed(j.raft.DemoteVoter(s.ID, 0, changeTimeout))
}

// promote makes a member a voter, unless it was removed meanwhile.
func (j *Journal) promote(s raft.Server) error {
	j.carer.change.Lock()
	defer j.carer.change.Unlock()
	for _, now := range servers(j.raft) {
		if now == s {
			return j.changed(j.raft.AddVoter(s.ID, s.Address, 0, changeTimeout))
		}
	}
	return nil
}
