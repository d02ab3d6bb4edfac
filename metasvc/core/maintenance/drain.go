package maintenance

import (
	"cmp"
	"fmt"
	"slices"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Drain and decommission: two ways of emptying a node. A drain prepares a restart: the node hands its primaries over, and
// leaves its groups where enough members remain to take writes, so that its end costs clients nothing. Nothing is copied,
// unless a group would become too small; the node has its data still when it comes back. Decommissioning copies everything
// to other nodes first, for the node does not come back.

// maxEmptying is how many partitions of a node may be on their way at a time.
const maxEmptying = 32

// empty makes plans for partitions of a node, some at a time. plan returns false for those that do not matter at present, and
// says why a partition cannot be moved.
func (c *Controller) empty(j *state.Job, plan func(proto.GPID, *state.App, *state.Partition) (steps []control.PlanStep, why string, matters bool)) control.StepState {
	var st control.StepState
	m, node, busy := c.Member(j.Node), j.Node, 0
	if m == nil {
		return st
	}
	restarted := j.Kind == state.JobDrain && c.State().Node(node).Incarnation != j.Since
	if c.Behind() { // what is near the node may lack something
		return control.StepState{Thinking: true}
	}
	return control.After(control.OverList(slices.Clone(c.PartitionsOf(node)), func(_ control.Now, g proto.GPID, _ *control.Effects) {
		a, p := c.State().App(g.App), c.State().Partition(g)
		if p == nil || !a.Available() || !p.IsMember(node) {
			return
		}
		steps, why, matters := plan(g, a, p)
		if !matters {
			return
		}
		st.Left++
		switch {
		case c.Moving(g):
			busy++
		case busy >= maxEmptying:
		case steps == nil:
			st.Waiting = cmp.Or(st.Waiting, why)
		default:
			busy++
			c.SetPlan(g, steps, j.ID)
		}
	}), func(control.Now, *control.Effects) control.StepState {
		if busy > 0 {
			st.Waiting = ""
		}
		// Servers that were drained and restarted together would wait for each other for ever.
		if restarted && st.Waiting != "" {
			st.Failed = "the node restarted before it could be drained, and is back in service"
		}
		return st
	})
}

// DrainPrimaries is the first step: other members become primaries.
func (c *Controller) DrainPrimaries(now control.Now, j *state.Job, _ *control.Effects) control.StepState {
	return c.empty(j, func(g proto.GPID, a *state.App, p *state.Partition) (steps []control.PlanStep, why string, matters bool) {
		if p.Primary != j.Node {
			return nil, "", false
		}
		steps, why = c.handOverPlan(now, g, a, p)
		return steps, why, true
	})
}

// DrainSecondaries is the second step: the node leaves its groups. A partition that became its own again meanwhile is handed
// over here too.
func (c *Controller) DrainSecondaries(now control.Now, j *state.Job, _ *control.Effects) control.StepState {
	return c.empty(j, func(g proto.GPID, a *state.App, p *state.Partition) (steps []control.PlanStep, why string, matters bool) {
		if p.Primary == j.Node {
			steps, why = c.handOverPlan(now, g, a, p)
		} else {
			steps, why = c.leavePlan(g, a, p, j)
		}
		return steps, why, true
	})
}

// handOverPlan finds another primary: a member if there is one, else a node that becomes one.
func (c *Controller) handOverPlan(now control.Now, g proto.GPID, a *state.App, p *state.Partition) (steps []control.PlanStep, why string) {
	primary := c.Member(p.Primary)
	if primary == nil || !primary.Usable() {
		return nil, fmt.Sprintf("%v: the primary is not responding; a secondary will take over", g)
	}
	if to := c.successor(now, g, p); to != nil {
		return []control.PlanStep{{Type: proto.CTUpgradeToPrimary, Node: to.ID()}}, ""
	}
	to := c.Newcomer(g, p)
	if to == nil || !p.MayGrow(a) {
		return nil, fmt.Sprintf("%v: no other node can take the primary", g)
	}
	return []control.PlanStep{{Type: proto.CTAddSecondary, Node: to.ID()}, {Type: proto.CTUpgradeToPrimary, Node: to.ID()}}, ""
}

// successor returns the secondary to become primary in peace: usable, healthy, in service, in reach
// of all clients if possible, with fewest primaries.
func (c *Controller) successor(now control.Now, g proto.GPID, p *state.Partition) (best control.Member) {
	for _, n := range p.Secondaries {
		m := c.Member(n)
		if m == nil || !m.Usable() || m.Failure(g) != "" || c.State().Node(n).Mode != state.NodeInService {
			continue
		}
		if best == nil || cmp.Or(cmp.Compare(control.Recency(c, now, m), control.Recency(c, now, best)),
			cmp.Compare(m.PrimariesOf(g.App), best.PrimariesOf(g.App)),
			cmp.Compare(m.Counts().Primaries, best.Counts().Primaries)) < 0 {
			best = m
		}
	}
	return best
}

// leavePlan has a secondary leave its group, after another node took its place where it must not be missed.
func (c *Controller) leavePlan(g proto.GPID, a *state.App, p *state.Partition, j *state.Job) (steps []control.PlanStep, why string) {
	leave := control.PlanStep{Type: proto.CTRemove, Node: j.Node}
	if m := c.Member(p.Primary); m == nil || !m.Usable() {
		return nil, fmt.Sprintf("%v: the primary is not responding", g)
	}
	remain := p.Members() - 1
	enough := remain >= int(c.MinReplicas(a)) && remain > 1
	if p.Members() > int(a.Info.MaxReplicaCount) || j.Kind != state.JobDecommission && enough {
		return []control.PlanStep{leave}, ""
	}
	if to := c.Newcomer(g, p); to != nil && p.MayGrow(a) {
		return []control.PlanStep{{Type: proto.CTAddSecondary, Node: to.ID()}, leave}, ""
	}
	if j.Kind != state.JobDecommission && remain >= int(c.MinReplicas(a)) {
		return []control.PlanStep{leave}, "" // nobody else is there; one copy less for a while
	}
	return nil, fmt.Sprintf("%v: no other node can take a replica", g)
}
