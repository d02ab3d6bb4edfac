package maintenance

import (
	"fmt"
	"slices"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// A dropped table can be recalled from the replicas that were members at the drop, so a
// decommission has to move those too; see state.Evacuation.

// DecommissionReplicas is the second step of a decommission: the replicas of available tables move,
// then those of dropped tables.
func (c *Controller) DecommissionReplicas(now control.Now, j *state.Job, out *control.Effects) control.StepState {
	st := c.DrainSecondaries(now, j, out)
	if st.Outcome == nil {
		return st
	}
	return control.After(st.Sweep, func(now control.Now, out *control.Effects) control.StepState {
		if left := st.Outcome(now, out); left.Left > 0 {
			return left
		}
		return c.evacuateDropped(now, j, out)
	})
}

// evacuateDropped evacuates the dropped tables of a server, one after the other. Nothing can be
// copied from a dead server, so its decommission does not wait for them.
func (c *Controller) evacuateDropped(now control.Now, j *state.Job, out *control.Effects) control.StepState {
	m := c.Member(j.Node)
	switch {
	case m == nil || !m.Alive():
		return control.StepState{}
	case c.evacuationSeq != 0 || c.Behind():
		return control.StepState{Thinking: true}
	}
	e, busy := c.State().Evacuation()
	var next *state.App
	var dropped, moving control.StepState
	targets, expired := 0, c.ExpiredThrough(now)
	for other := range c.Members() {
		if other != m && c.Takes(other.ID()) {
			targets++
		}
	}
	for _, g := range c.PartitionsOf(j.Node) {
		a, p := c.State().App(g.App), c.State().Partition(g)
		switch {
		case p == nil:
		case a.Available() && p.IsMember(m.ID()): // it became one while the sweep ran
			moving.Left++
		case a.Available() && p.Orphan() && keeps(m, g, a, p):
			moving.Left++
			moving.Waiting = fmt.Sprintf("%v: %s; see ddd_diagnose", g, c.DeadReason(g, p))
		case busy && e.AppID == g.App && a.Available() && !p.Orphan() && !c.Sound(a, g):
			moving.Left++
			if !c.Asked(g) && c.Newcomer(g, p) == nil {
				moving.Waiting = fmt.Sprintf("%v, of dropped table %s: no other node can take a replica", g, e.Name)
			}
		case !a.Available() && a.Info.ExpireSecond > expired && keeps(m, g, a, p) && !c.dispensable(m, g, a, p, targets):
			next = a
			dropped.Left++
		}
	}
	mine := busy && e.Job == j.ID
	switch {
	case moving.Left > 0:
		moving.Left += dropped.Left
		return moving
	case mine:
		c.evacuationSeq = c.Propose(c.State().EndEvacuation(e), out)
		return control.StepState{Thinking: true}
	case next == nil:
	case busy:
		dropped.Waiting = fmt.Sprintf("job %d is moving the replicas of dropped table %s", e.Job, e.Name)
	case c.State().AppByName(state.EvacuationName(next.Info.AppID)) != nil:
		dropped.Waiting = fmt.Sprintf("the name %s is needed to move the replicas of dropped table %s: rename that table",
			state.EvacuationName(next.Info.AppID), next.Info.AppName)
	default:
		for _, cmd := range state.BeginEvacuation(j.ID, next, expired) {
			c.evacuationSeq = c.Propose(cmd, out)
		}
	}
	return dropped
}

// dispensable reports whether a leaving server's replica of a dropped table may stay behind: the
// targets, the servers that take replicas, are too few for the table's replica count, and enough of
// them have the partition to serve it after a recall. Otherwise the decommission would never end.
func (c *Controller) dispensable(leaving control.Member, g proto.GPID, a *state.App, p *state.Partition, targets int) bool {
	if targets >= int(a.Info.MaxReplicaCount) {
		return false
	}
	copies := int32(0)
	for _, id := range p.LastDrops {
		if m := c.Member(id); m != nil && m != leaving && c.Takes(id) && keeps(m, g, a, p) {
			copies++
		}
	}
	return copies >= c.MinReplicas(a)
}

// keeps reports whether the server was a member of a partition when that lost its members, and may
// still have the replica.
func keeps(m control.Member, g proto.GPID, a *state.App, p *state.Partition) bool {
	last := p.LastDrops[max(0, len(p.LastDrops)-int(a.Info.MaxReplicaCount)):]
	return slices.Contains(last, m.ID()) && (m.HasClosed(g) || m.Reports()[g] != nil || m.StatusAt() == 0)
}

// ShiftDrop adds seconds to the times of a dropped table. It does nothing during an evacuation.
func (c *Controller) ShiftDrop(now control.Now, a *state.App, seconds int64, out *control.Effects) {
	_, busy := c.State().Evacuation()
	if busy || c.evacuationSeq != 0 || c.State().AppByName(state.EvacuationName(a.Info.AppID)) != nil {
		return
	}
	text := fmt.Sprintf("the cluster time has changed since table %s was dropped: dropping it again to move its expiry by %d s",
		a.Info.AppName, seconds)
	c.Observe(state.Note{At: now.UnixMilli(), Kind: "table", Text: text}, out)
	for _, cmd := range state.ShiftDrop(a, seconds) {
		c.evacuationSeq = c.Propose(cmd, out)
	}
}

// EndAbandonedEvacuation drops the table of an evacuation again if its job is not running.
func (c *Controller) EndAbandonedEvacuation(out *control.Effects) {
	e, busy := c.State().Evacuation()
	if !busy || c.evacuationSeq != 0 {
		return
	}
	if j := c.State().Job(e.Job); j == nil || j.Status != state.JobRunning {
		c.evacuationSeq = c.Propose(c.State().EndEvacuation(e), out)
	}
}

// EvacuationMoved ends a proposal for an evacuation, whether or not it succeeded.
func (c *Controller) EvacuationMoved(seq uint64) {
	if c.evacuationSeq == seq {
		c.evacuationSeq = 0
	}
}
