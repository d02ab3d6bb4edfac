package shard

import (
	"go.uber.org/zap"

	"pegasus/consensus"
	"pegasus/netcore/health/problem"
)

// rollbackEffects carries out the effects of a step that concern rollback detection.
func (p *partition) rollbackEffects(e *consensus.Effects) {
	if e.SaveLineage {
		p.assigned.Amend()
		p.note(workPersist)
	}
	if tail := e.SaveUndecided; len(tail) > 0 {
		n, g, dir := p.shard.node, p.gpid, p.dir
		p.RunAsync(n.background, func() func() {
			err := p.shard.offline.Server.SaveUndecided(g, dir, tail)
			return func() {
				if p.life.Open() {
					p.step(&consensus.Event{Kind: consensus.EventUndecidedSaved, Failed: err != nil})
				}
			}
		})
	}
	if e.RolledBack {
		p.shard.logger.Warn("replica was rolled back: it lacks writes that it had acknowledged, and will learn them again",
			zap.Stringer("gpid", p.gpid), zap.Int64("decree", int64(p.replica.Prepared())))
		p.shard.node.problems.Raise(problem.ServerRolledBack.New("", "replica "+p.gpid.String()+" lacked writes that it had acknowledged"))
	}
	if e.BallotReused {
		p.shard.logger.Warn("the meta servers have granted a ballot twice: their state is older than the partition",
			zap.Stringer("gpid", p.gpid), zap.Int64("ballot", int64(p.replica.Ballot())))
	}
	if e.Quarantine != "" && p.life.Quarantine(e.Quarantine) {
		p.tasks.Failed()
	}
}
