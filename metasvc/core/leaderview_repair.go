package core

import (
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/core/inspect"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// The partitions and their repair, as the controllers see them.

func (l leaderView) MinReplicas(a *state.App) int32          { return l.c.MinReplicas(a) }
func (l leaderView) Well(id proto.NodeID, g proto.GPID) bool { return l.c.well(id, g) }
func (l leaderView) Sound(a *state.App, g proto.GPID) bool   { return l.c.sound(a, g) }
func (l leaderView) Planned(g proto.GPID) bool               { return len(l.c.plans[g].steps) > 0 }
func (l leaderView) Moving(g proto.GPID) bool                { return l.c.moving(g) }
func (l leaderView) Asked(g proto.GPID) bool                 { return l.c.asks[g] != nil }
func (l leaderView) Ahead(g proto.GPID) bool                 { return l.c.ahead[g] }
func (l leaderView) Behind() bool                            { return l.c.behind() }
func (l leaderView) ProbationInForce() bool                  { return l.c.network.InForce() }
func (l leaderView) Repairing() bool                         { return l.c.ailing() > 0 }

func (l leaderView) DeadReason(g proto.GPID, p *state.Partition) string { return l.c.deadReason(g, p) }

func (l leaderView) SetPlan(g proto.GPID, steps []planStep, job int64) { l.c.setPlan(g, steps, job) }

func (l leaderView) PartitionsOf(id proto.NodeID) []proto.GPID {
	return l.c.partitionsOfNode(l.c.byID[id])
}

func (l leaderView) Newcomer(g proto.GPID, p *state.Partition) control.Member {
	return l.c.newcomer(g, p).view()
}

func (l leaderView) Proposing() bool {
	l.c.visit(len(l.c.asks))
	for _, as := range l.c.asks {
		if as.to != nil {
			return true
		}
	}
	return false
}

func (l leaderView) RepairOf(g proto.GPID) inspect.Repair {
	r := inspect.Repair{Storing: l.c.changing[g] != 0, Queued: l.c.queued[g]}
	if as := l.c.asks[g]; as != nil && as.to != nil {
		r.To, r.Type, r.Node, r.Tries = as.to.id, as.typ, as.node, as.tries
	}
	if since, lost := l.c.dropped[g]; lost {
		r.Lost, r.ReplaceAt = true, since+l.c.assignDelay()
	}
	return r
}
