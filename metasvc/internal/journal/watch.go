package journal

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"
)

// watchPeriod is how often leadership and members are looked at without being told. Raft tells of the leadership, first setting what it
// tells of: when it drops a notice, since as many wait as there is room for, the look for one of those sees the same. Of the members it
// tells the leader only, and nothing tells that a barrier may be tried again.
const watchPeriod = time.Second

// watch reports the members and the leadership. Notices only say when to look; what is reported is read from Raft, with the term, so
// that leadership lost and won again between two looks is seen as two.
func (j *Journal) watch() {
	defer j.workers.Done()
	tick := time.NewTicker(watchPeriod)
	defer tick.Stop()
	var last Status
	report := func(s Status) {
		if s != last {
			last = s
			j.log.Info("leadership changed", zap.Bool("leading", s.Leading), zap.Bool("ready", s.Ready),
				zap.String("leader", s.LeaderID), zap.Uint64("term", s.Term))
			j.machine.Lead(s)
		}
	}
	var members []Member
	for {
		if m := j.Members(); !slices.Equal(m, members) {
			members = m
			j.machine.Group(m)
		}
		now := j.look()
		switch {
		case !now.Leading:
			report(now)
		case last.Ready && last.Term == now.Term:
		default:
			report(now)
			// Everything of former terms is applied when the barrier is.
			if err := j.await(j.raft.Barrier(0)); err != nil {
				j.log.Info("elected leader, but could not apply the log of earlier terms", zap.Error(err))
				break
			}
			if again := j.look(); again.Leading && again.Term == now.Term {
				again.Ready = true
				report(again)
				j.carer.trigger()
			}
		}
		select {
		case <-j.raft.LeaderCh():
		case <-j.notices:
		case <-tick.C:
		case <-j.stop:
			return
		}
	}
}

// await waits for something that goes through the log, or until this member stops: what Raft has
// not applied when it shuts down is never answered (v1.7.3), and whoever waited for that would keep
// Close from ending.
func (j *Journal) await(f raft.Future) error { return awaitUntil(f, j.stop) }

func awaitUntil(f raft.Future, end <-chan struct{}) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-end:
		return raft.ErrRaftShutdown
	}
}

// CaughtUp tells whether a leader has said what is committed, and all of that is handed out.
func (j *Journal) CaughtUp() bool {
	committed := j.raft.CommitIndex()
	return committed > 0 && j.raft.AppliedIndex() >= committed
}

func (j *Journal) look() Status {
	if s := j.disk.successor.Load(); s != nil && s.Term > j.raft.CurrentTerm() {
		return *s // Raft cannot store the new term
	}
	return Status{
		Leading:  j.raft.State() == raft.Leader,
		LeaderID: knownLeader(j.raft),
		Term:     j.raft.CurrentTerm(),
	}
}

// leaderView is the part of Raft that knownLeader reads.
type leaderView interface {
	State() raft.RaftState
	LeaderWithID() (raft.ServerAddress, raft.ServerID)
}

// knownLeader returns the leader's ID, or "". After a hand-over, Raft (v1.7.3) accepts a last
// heartbeat of the old leader without ending the candidacy, and names that leader until it ends.
func knownLeader(r leaderView) string {
	if _, id := r.LeaderWithID(); r.State() != raft.Candidate {
		return string(id)
	}
	return ""
}
