package consensus

// A standby is a learner on a server or behind a link that meta has found to be bad. It is fed like
// any learner, so it can return at once, but no commit waits for it.

// setStandby takes meta's latest proposal about a learner. A promotion that was asked for goes on.
func (r *Replica) setStandby(p *peer, standby bool, out *Effects) {
	if !p.learner || p.standby == standby {
		return
	}
	p.standby, out.LearnersChanged = standby, true
	if r.withheld(p) && p.required && !p.asked {
		p.required = false
		r.commitReady(out)
	}
}

// withheld reports whether a learner must not be promoted. A slow member is better than a group
// that takes no writes.
func (r *Replica) withheld(p *peer) bool {
	return p.standby && (1+len(r.config.Secondaries) >= r.min || bug(WithholdNeededStandby)) && !bug(PromoteStandby)
}

// superfluous reports whether a standby's place in the group has been filled.
func (r *Replica) superfluous(p *peer) bool {
	return p.standby && !p.asked && 1+len(r.config.Secondaries) >= r.want && !bug(KeepReplacedStandby)
}

// tickStandby frees the checkpoint, log pin and history that a standby has no more use for. An
// ordinary learner frees them by its promotion.
func (r *Replica) tickStandby(p *peer, out *Effects) {
	if p.phase != streaming || !p.proved {
		return
	}
	if p.checkpoints > 0 && p.next > r.committed {
		p.checkpoints = 0
		out.Release = append(out.Release, p.node)
	}
	if r.learners == 1 {
		r.history.dropThrough(p.acked)
	}
}

// unblockLearner removes the secondaries that keep a new primary from committing the mutations that
// it found. Until then it takes no writes and cannot feed the learner that would replace them.
func (r *Replica) unblockLearner(learner *peer) {
	// A longer gap between ticks is a pause of this process, in which it read no acknowledgements.
	learner.waited += min(r.now-max(learner.tickedAt, learner.addedAt), int64(r.timing.Retry))
	learner.tickedAt = r.now
	if learner.standby || r.committed >= r.found || r.logged < r.found || !r.acting() ||
		learner.waited < int64(r.timing.Grace) || r.now >= r.leases.Until(learner.node) || bug(LearnerWaitsForHungMember) {
		return
	}
	for _, p := range r.peers {
		if !p.learner && p.acked < r.found {
			p.drop, r.ask.due = true, true
		}
	}
}
