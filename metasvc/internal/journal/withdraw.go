package journal

import (
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"pegasus/netcore/health/stall"
)

// Raft sends heartbeats from goroutines that never touch the disk, so a leader with a stalled disk
// would lead forever and commit nothing. Its own leadership transfer needs the goroutine that is
// blocked (v1.7.3). So a leader that withdraws by the rule of package stall sends TimeoutNow
// itself. That is always safe: it only starts an election.
//
// A withdrawn member refuses Raft's messages. Each heartbeat of a newer term would otherwise leave
// a goroutine waiting to store that term, and they would store their terms in any order.

const (
	// comparePeriod is how often a member with a slow disk asks the others about theirs.
	comparePeriod = 500 * time.Millisecond
	// transferPeriod gives an election time to finish before the next one is started.
	transferPeriod = 3 * time.Second
)

// peerView is another member's answer to a question.
type peerView struct {
	Member
	view
	err error
	at  time.Time
}

// diskDelay is the member's delay. A member that does not answer counts as stalled.
func (v *peerView) diskDelay() time.Duration {
	switch {
	case v.err != nil:
		return stall.Limit
	case v.about == nil:
		return 0
	}
	return v.DiskDelay
}

// watchDisk applies the verdicts on the disk until the journal is closed.
func (j *Journal) watchDisk() {
	tick := time.NewTicker(stall.Period)
	defer tick.Stop()
	answers, asking, views := make(chan peerView), map[string]bool{}, map[string]peerView{}
	var compared, transferred time.Time
	var last stall.Verdict
	for {
		select {
		case a := <-answers:
			delete(asking, a.ID)
			views[a.ID] = a
			j.disk.heard(a.ID, a.diskDelay())
			continue
		case <-tick.C:
		case <-j.stop:
			return
		}
		v := j.disk.observe()
		j.gate.withdraw(v.Withdrawn)
		j.logVerdict(last, v)
		last = v
		if v.Delay < stall.Slow {
			clear(views)
		} else if time.Since(compared) >= comparePeriod {
			compared = time.Now()
			j.askVoters(asking, views, answers)
		}
		if !v.Withdrawn {
			j.disk.successor.Store(nil)
			continue
		}
		best, ok := mostAdvanced(views)
		switch {
		case !ok:
		case best.Term > j.raft.CurrentTerm():
			j.follow(best.view)
		case j.raft.State() == raft.Leader && time.Since(transferred) >= transferPeriod:
			transferred = time.Now()
			j.workers.Go(func() {
				err := j.startElection(best.Member)
				j.log.Warn("handing the leadership over because the disk is stalled", zap.String("to", best.ID), zap.Error(err))
			})
		}
	}
}

// askVoters asks every other voter that has no question outstanding.
func (j *Journal) askVoters(asking map[string]bool, views map[string]peerView, answers chan<- peerView) {
	for _, m := range voters(j.raft) {
		if m.ID == j.self || asking[m.ID] {
			continue
		}
		asking[m.ID] = true
		if _, known := views[m.ID]; !known {
			j.disk.heard(m.ID, stall.Limit) // it counts towards the size of the group
		}
		j.workers.Go(func() {
			v, err := j.gate.ask(m)
			select {
			case answers <- peerView{m, v, err, time.Now()}:
			case <-j.stop:
			}
		})
	}
}

// mostAdvanced returns the member with the newest term and then the longest log, among those that
// answered recently and have no slow disk.
func mostAdvanced(views map[string]peerView) (best peerView, ok bool) {
	for _, v := range views {
		if time.Since(v.at) > transferPeriod || v.diskDelay() >= stall.Limit {
			continue
		}
		if !ok || v.Term > best.Term || v.Term == best.Term && v.Last > best.Last {
			best, ok = v, true
		}
	}
	return best, ok
}

// follow makes another member's view of the leadership this member's own.
func (j *Journal) follow(v view) {
	s := Status{Term: v.Term}
	if v.about != nil && v.Leader != j.self {
		s.LeaderID = v.Leader
	}
	if old := j.disk.successor.Swap(&s); old == nil || *old != s {
		select {
		case j.notices <- raft.Observation{}:
		default: // a notice is waiting already
		}
	}
}

func (j *Journal) startElection(m Member) error {
	self := j.transport.EncodePeer(raft.ServerID(j.self), j.transport.LocalAddr())
	req := raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(j.self), Addr: self}}
	return j.gate.TimeoutNow(raft.ServerID(m.ID), raft.ServerAddress(m.Address), &req, new(raft.TimeoutNowResponse))
}

// logVerdict logs a change on another goroutine: the log file may be on the stalled disk.
func (j *Journal) logVerdict(last, v stall.Verdict) {
	switch {
	case v.Alarm && !last.Alarm:
		j.workers.Go(func() { j.log.Error("disk is stalled", zap.String("dir", j.disk.dir)) })
	case last.Alarm && !v.Alarm:
		j.workers.Go(func() { j.log.Warn("disk responds again", zap.String("dir", j.disk.dir)) })
	}
}
