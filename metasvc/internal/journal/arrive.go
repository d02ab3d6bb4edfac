package journal

import (
	"time"

	"go.uber.org/zap"

	"pegasus/netcore/clusterversion"
)

// A member with an empty disk queries the others here, and carries out the decisions of arrival.go.

const (
	askPeriod  = 100 * time.Millisecond
	restPeriod = time.Second      // for members that have not answered for a while
	patience   = 50               // unanswered queries until restPeriod applies
	quiet      = 3 * time.Second  // how long a reason to wait may last before it is logged
	remind     = 60 * time.Second // how often it is logged then
)

// keyFrom stores the entry from which on a member that lost its disk takes part in elections. It is
// next to the keys of Raft; earlier releases do not read it.
var keyFrom = []byte("ElectorFrom")

// answer is the result of a status query.
type answer struct {
	id  string
	v   view
	err error
}

// joinGroup runs until this member belongs to a group.
func (j *Journal) joinGroup(cfg *Config) {
	defer j.workers.Done()
	a := newJoinState(cfg)
	answers := make(chan answer)
	asked := map[string]int{} // unanswered queries; absent while no query is running
	ask := func(m Member) {
		defer j.workers.Done()
		v, err := j.gate.ask(m)
		select {
		case answers <- answer{m.ID, v, err}:
		case <-j.stop:
			return
		}
	}
	busy, next := map[string]bool{}, map[string]time.Time{}
	tick := time.NewTicker(askPeriod)
	defer tick.Stop()
	var since, told time.Time
	for {
		now := time.Now()
		a.caller = j.gate.caller.Load()
		for _, m := range a.ask() {
			if !busy[m.ID] && !now.Before(next[m.ID]) {
				busy[m.ID] = true
				j.workers.Add(1)
				go ask(m)
			}
		}
		select {
		case r := <-answers:
			busy[r.id] = false
			if r.err != nil {
				a.missed(r.id)
				asked[r.id]++
			} else {
				a.heard(r.id, r.v)
				asked[r.id] = 0
			}
			period := askPeriod
			if asked[r.id] > patience {
				period = restPeriod
			}
			next[r.id] = time.Now().Add(period)
		case <-tick.C:
		case <-j.stop:
			return
		}
		d := a.decide()
		if d.step != stepWait {
			if err := j.enter(cfg, d); err != nil {
				j.log.Error("cannot begin", zap.Error(err))
				j.fail(err)
			}
			return
		}
		if was := j.waiting.Swap(&d.why); was == nil || *was != d.why {
			since, told = now, time.Time{}
		}
		if now.Sub(since) >= quiet && now.Sub(told) >= remind {
			told = now
			j.log.Warn("this meta server waits: " + d.why)
		}
	}
}

// enter carries out a decision.
func (j *Journal) enter(cfg *Config, d decision) error {
	defer j.waiting.Store(nil)
	switch d.step {
	case stepFound:
		j.log.Info("all members are new: beginning a new group", zap.Any("members", cfg.Members))
		if err := j.raft.BootstrapCluster(group(cfg.Members)).Error(); err != nil {
			return err
		}
	case stepJoin:
		j.log.Info("joining the group without a vote", zap.Uint64("term", d.term), zap.Uint64("catch_up_to", d.from))
		if err := j.store.SetUint64(keyFrom, d.from); err != nil {
			return err
		}
		j.gate.from.Store(d.from)
	case stepTrust:
		j.log.Info("joining a group of an earlier release")
	}
	j.gate.term.Store(d.term)
	return nil
}

// Waiting returns the reason why a member with an empty disk has not joined; "" once it belongs to
// a group.
func (j *Journal) Waiting() string {
	if why := j.waiting.Load(); why != nil {
		return *why
	}
	return ""
}

// view implements gated.
func (j *Journal) view() view {
	now := j.look()
	v := view{Term: now.Term, Last: j.raft.LastIndex(), about: &about{Leader: now.LeaderID, Voters: voters(j.raft)}}
	v.DiskDelay, v.MaxClusterVersion = j.disk.lastVerdict().Delay, clusterversion.Latest
	if source := j.problems.Load(); source != nil {
		v.Problems = (*source)()
	}
	if settings := j.settings.Load(); settings != nil {
		v.Settings = *settings
	}
	v.Idle = v.Term < 2 && v.Last <= firstIndex && !j.restored
	if v.empty() {
		v.Voters = j.file
	}
	if now.Leading {
		if c := j.carer.admissionOf(now.Term); c != nil {
			v.Voters, v.Admitted = c.voters, c.admitted
		}
	}
	return v
}

// last implements gated.
func (j *Journal) last() uint64 { return j.raft.LastIndex() }
