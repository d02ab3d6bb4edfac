package inspect

import (
	"slices"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Diagnose answers RPC_CM_DDD_DIAGNOSE: the dead partitions, and who could be appointed.
func (c *Controller) Diagnose(r *proto.DDDDiagnoseRequest) (*proto.DDDDiagnoseResponse, *control.Sweep) {
	resp := &proto.DDDDiagnoseResponse{Partitions: []proto.DDDPartitionInfo{}}
	if a := c.State().App(r.PID.App); r.PID.App != -1 && (a == nil || !a.Available()) {
		resp.Err = proto.ErrAppNotExist
		return resp, nil
	}
	tables := c.TablesThat(func(a *state.App) bool { return r.PID.App == -1 || r.PID.App == a.Info.AppID })
	return resp, c.OverTables(tables, func(_ control.Now, a *state.App, i int32, _ *control.Effects) {
		if r.PID.Part != -1 && r.PID.Part != i {
			return
		}
		g, p := proto.GPID{App: a.Info.AppID, Part: i}, &a.Partitions[i]
		reason := c.DeadReason(g, p)
		if reason == "" || p.Unborn() {
			return
		}
		info := proto.DDDPartitionInfo{Config: c.Routes.Configuration(a, i), Reason: reason}
		who := append(slices.Clone(p.LastDrops), p.Secondaries...)
		if !p.Primary.IsZero() {
			who = append(who, p.Primary)
		}
		for _, n := range slices.Backward(who) {
			info.Dropped = append(info.Dropped, c.dddNode(g, n))
		}
		resp.Partitions = append(resp.Partitions, info)
	})
}

func (c *Controller) dddNode(g proto.GPID, id proto.NodeID) proto.DDDNodeInfo {
	info := proto.DDDNodeInfo{Ballot: proto.InvalidBallot, LastCommittedDecree: -1, LastPreparedDecree: -1}
	info.Node, info.HPNode = c.Routes.Address(id)
	m := c.Member(id)
	if m == nil {
		return info
	}
	info.IsAlive = m.Alive()
	if r, ok := m.Reports()[g]; ok {
		// A replica reports when its role changes, not with every write: the decrees of a server
		// that is gone may be far behind what it had.
		info.Ballot, info.IsCollected = r.Ballot, r.Failure == "" && m.Usable()
		if m.Usable() {
			info.LastCommittedDecree, info.LastPreparedDecree = r.Committed, r.Prepared
		}
		if d := r.Damage; d != nil && m.Usable() {
			info.Damage, info.Ballot, info.LastCommittedDecree, info.LastPreparedDecree = d, d.Ballot, -1, d.Kept
		}
	}
	return info
}
