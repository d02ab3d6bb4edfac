package inspect

import (
	"slices"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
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
		present := slices.ContainsFunc(who, func(n proto.NodeID) bool { return c.hasPresentHistory(g, p, n) })
		var tooOld error
		for _, n := range slices.Backward(who) {
			d := c.usableReport(g, n).Damage
			switch {
			case d == nil:
			case c.State().ClusterVersion() < clusterversion.DamagedLogRevival:
				d, tooOld = nil, clusterversion.Require(c.State().ClusterVersion(), clusterversion.DamagedLogRevival, "the last resort")
			case present && abandoned(p, n, d):
				d = nil
			}
			info.Dropped = append(info.Dropped, c.dddNode(g, n, d))
		}
		if tooOld != nil {
			info.Reason += "; " + tooOld.Error()
		}
		resp.Partitions = append(resp.Partitions, info)
	})
}

// abandoned reports whether a damaged replica keeps decrees that its partition gave up when it was
// revived. They cannot be compared with those of the present history. The appointed primary is a
// member, and may still have its ballot from before.
func abandoned(p *state.Partition, id proto.NodeID, d *proto.LogDamage) bool {
	return !p.IsMember(id) && d.Ballot < p.Rupture && d.Kept > p.Kept
}

// hasPresentHistory reports whether a server could revive a partition with the history that it has
// had since its last revival.
func (c *Controller) hasPresentHistory(g proto.GPID, p *state.Partition, id proto.NodeID) bool {
	r := c.usableReport(g, id)
	if r.Damage != nil {
		return p.IsMember(id) || r.Damage.Ballot >= p.Rupture
	}
	return r.GPID == g && r.Failure == "" && (p.IsMember(id) || r.Ballot >= p.Rupture)
}

// usableReport returns a server's report of a replica; zero if it has none or is not usable.
func (c *Controller) usableReport(g proto.GPID, id proto.NodeID) proto.ReplicaReport {
	if m := c.Member(id); m != nil && m.Usable() {
		if r, ok := m.Reports()[g]; ok {
			return *r
		}
	}
	return proto.ReplicaReport{}
}

// dddNode describes a server's replica. d is the damage to offer for the last resort, or nil.
func (c *Controller) dddNode(g proto.GPID, id proto.NodeID, d *proto.LogDamage) proto.DDDNodeInfo {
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
		if d != nil {
			info.Damage, info.Ballot, info.LastCommittedDecree, info.LastPreparedDecree = d, d.Ballot, -1, d.Kept
		}
	}
	return info
}
