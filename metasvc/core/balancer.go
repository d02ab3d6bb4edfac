package core

import (
	"slices"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Plans: what jobs and operators want done with the members of a partition. RPC_CM_PROPOSE_BALANCER with force is passed on
// at once, as it is. Everything else becomes a plan, whose steps are proposed one after the other, each when the register
// shows the one before; a plan that does not fit the register any more is dropped. Plans are not stored: after a change of
// the leader jobs make them again, and an operator asks again.

// plan is a list of steps still to be done, and the job that they belong to; 0: an operator's.
type plan struct {
	steps []planStep
	job   int64
}

type planStep = control.PlanStep

// Limits of plans.
const (
	maxPlans       = 4096
	maxPlanActions = 16
	maxPlanTries   = 3 // times that a step is proposed in vain
)

// setPlan replaces what the guardian had in mind for a partition.
func (c *Core) setPlan(g proto.GPID, steps []planStep, job int64) {
	if len(c.plans) >= maxPlans {
		return // whoever wants it comes again
	}
	c.settled(g)
	c.plans[g] = plan{steps, job}
	c.watch(g)
}

// dropPlans gives up everything that was planned; what was proposed already may still be done.
func (gd *guardian) dropPlans() {
	clear(gd.plans)
}

func (gd *guardian) dropPlansOf(job int64) {
	for g, p := range gd.plans {
		if p.job == job {
			delete(gd.plans, g)
		}
	}
}

func init() {
	writes(proto.CodeCMProposeBalancer, func(r *proto.BalancerRequest) subjects { return numbered(r.GPID.App) },
		(*Core).proposeBalancer, func(a *proto.BalancerResponse, o outcome) { a.Err = o.Err })
}

func (c *Core) proposeBalancer(now Now, r *proto.BalancerRequest, w waiter, out *Effects) {
	defer c.guard(now, looksPerEvent, out) // what was planned begins at once
	answer := func(err proto.ErrCode) { c.answerResult(w, state.Result{Err: err}, out) }
	a := c.st.App(r.GPID.App)
	switch {
	case a == nil:
		answer(proto.ErrAppNotExist)
		return
	case !a.Available(), c.st.Partition(r.GPID) == nil, len(r.ActionList) > maxPlanActions:
		answer(proto.ErrInvalidParameters)
		return
	case len(r.ActionList) == 0:
		answer(proto.ErrOK)
		return
	}
	p := &a.Partitions[r.GPID.Part]
	var steps []planStep
	for i := range r.ActionList {
		act := &r.ActionList[i]
		step := planStep{Type: act.Type, Node: c.nodeAt(act.HPNode, act.Node)}
		switch act.Type {
		case proto.CTAddSecondaryForLB, proto.CTUpgradeToSecondary:
			step.Type = proto.CTAddSecondary
		case proto.CTDowngradeToInactive:
			step.Type = proto.CTRemove
		case proto.CTDowngradeToSecondary:
			continue
		case proto.CTAssignPrimary, proto.CTAddSecondary, proto.CTRemove, proto.CTUpgradeToPrimary:
		default:
			answer(proto.ErrInvalidParameters)
			return
		}
		steps = append(steps, step)
	}
	if r.Force != nil && *r.Force {
		if p.Fresh() && !c.identities.Identified(r.GPID.App) {
			answer(proto.ErrBusy)
			return
		}
		if len(steps) == 1 && steps[0].Type == proto.CTAssignPrimary && (!p.Fresh() || !c.keeper(r.GPID).IsZero()) {
			c.appointByHand(now, r.GPID, steps[0].Node, r.CutLogAfter, w, out)
			return
		}
		for _, step := range steps {
			if act := c.addressee(p, step); act.to != nil && act.to.usable() {
				c.sendProposal(now, r.GPID, act, out)
			}
		}
		answer(proto.ErrOK)
		return
	}
	// balance_type says nothing that the actions do not: the shell and admin-cli leave it out.
	switch {
	case len(c.plans[r.GPID].steps) > 0, p.Primary.IsZero():
		answer(proto.ErrInvalidParameters)
	case len(c.plans) >= maxPlans:
		answer(proto.ErrBusy)
	default:
		if len(steps) > 0 {
			c.setPlan(r.GPID, steps, 0)
		}
		answer(proto.ErrOK)
	}
}

// nodeAt finds a node by either form of its address; none if nobody has it. Servers with different
// names can report the same IP address, which then identifies none of them.
func (c *Core) nodeAt(host proto.HostPort, ip proto.RPCAddress) (found proto.NodeID) {
	c.visit(len(c.members))
	for _, m := range c.members {
		n := c.st.Node(m.id)
		switch {
		case host.IsValid() && n.Address == host:
			return m.id
		case host.IsValid() || !ip.IsValid() || n.IP != ip:
		case !found.IsZero():
			return proto.NodeID{}
		default:
			found = m.id
		}
	}
	return found
}

// addressee finds who has to act for a step: the primary, or the node itself when it becomes a primary and there is none
// alive.
func (c *Core) addressee(p *state.Partition, step planStep) action {
	node, primary := c.byID[step.Node], c.byID[p.Primary]
	switch {
	case node == nil:
		return action{}
	case step.Type == proto.CTAssignPrimary, step.Type == proto.CTUpgradeToPrimary && (primary == nil || !primary.alive):
		return action{typ: step.Type, node: step.Node, to: node}
	}
	return action{typ: step.Type, node: step.Node, to: primary}
}

// planned returns the next step of the plan for a partition. ok is false when there is none; an action without an
// addressee is one that has to wait.
func (c *Core) planned(g proto.GPID, a *state.App, primary *member) (act action, ok bool) {
	p := &a.Partitions[g.Part]
	for len(c.plans[g].steps) > 0 {
		pl := c.plans[g]
		step := pl.steps[0]
		m := c.byID[step.Node]
		secondary := slices.Contains(p.Secondaries, step.Node)
		var done, fits bool
		switch step.Type {
		case proto.CTAddSecondary:
			done, fits = p.IsMember(step.Node), p.MayGrow(a)
		case proto.CTRemove:
			done, fits = !p.IsMember(step.Node), secondary
		case proto.CTUpgradeToPrimary:
			done, fits = p.Primary == step.Node, secondary
		}
		switch {
		case m == nil, !done && !(fits && (m.alive || step.Type == proto.CTRemove)):
			delete(c.plans, g)
			return action{}, false
		case done:
			if pl.steps = pl.steps[1:]; len(pl.steps) == 0 {
				delete(c.plans, g)
			} else {
				c.plans[g] = pl
			}
		case step.Type == proto.CTAddSecondary && (!m.usable() || m.learning >= c.addLimit()):
			return action{}, true
		default:
			return action{typ: step.Type, node: step.Node, to: primary}, true
		}
	}
	return action{}, false
}

// moving tells whether a plan for the partition is under way or cannot be made at present.
func (c *Core) moving(g proto.GPID) bool { return len(c.plans[g].steps) > 0 || c.changing[g] != 0 }
