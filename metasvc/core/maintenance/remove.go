package maintenance

import (
	"slices"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Remove returns the command that takes a server off the list of nodes. It refuses a live server,
// and one that may have the only complete copy of a partition.
func (c *Controller) Remove(m control.Member) (state.Body, state.Result) {
	id, name := m.ID(), c.ServerName(m.ID())
	if m.Alive() {
		return control.Refuse(proto.ErrInvalidState, "%s is alive: decommission it, stop it, and wait until `nodes` shows it as dead", name)
	}
	if c.Behind() {
		return control.Refuse(proto.ErrBusy, "the meta leader is still indexing the partitions; try again")
	}
	for _, g := range c.PartitionsOf(id) {
		a, p := c.State().App(g.App), c.State().Partition(g)
		switch {
		case p == nil || !p.Concerns(id):
		case !c.hasLiveCopy(g, p) && a.Available():
			return control.Refuse(proto.ErrInvalidState, "%s may have the only copy of partition %d of table %s: "+
				"start the partition's servers, or see `ddd_diagnose`", name, g.Part, a.Info.AppName)
		case !c.hasLiveCopy(g, p):
			return control.Refuse(proto.ErrInvalidState, "%s may have the only copy of partition %d of dropped table %s: "+
				"decommission the server, and remove it when that table has expired", name, g.Part, a.Info.AppName)
		case p.IsMember(id):
			return control.Refuse(proto.ErrInvalidState, "%s is still a member of partition %d of table %s: "+
				"wait for the failover, or see `health`", name, g.Part, a.Info.AppName)
		}
	}
	return &state.RemoveNode{Node: id, Incarnation: c.State().Node(id).Incarnation, Address: name}, state.Result{}
}

// hasLiveCopy reports whether a live server has all acknowledged writes of a partition. Without
// members, that is known only of the last primary, from which a recall continues.
func (c *Controller) hasLiveCopy(g proto.GPID, p *state.Partition) bool {
	well := func(id proto.NodeID) bool { return c.Well(id, g) }
	if p.Orphan() {
		return well(p.LastDrops[len(p.LastDrops)-1])
	}
	return well(p.Primary) || slices.ContainsFunc(p.Secondaries, well)
}

// InsteadOfDrain answers the drain of a server that is leaving, because a drain would end by
// returning it to service. The decommission empties the server too, so its job stands in.
func (c *Controller) InsteadOfDrain(drain state.Job) (state.Body, state.Result) {
	for _, j := range slices.Backward(c.State().Jobs()) {
		if j.Kind == state.JobDecommission && j.Node == drain.Node {
			return nil, state.Result{Job: j.ID}
		}
	}
	drain.Kind = state.JobDecommission // the first one is no longer remembered
	return &state.StartJob{Job: drain}, state.Result{}
}
