package core

import (
	"fmt"
	"time"

	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

// stallExpiry is how long a report of a stalled disk is valid. Servers repeat it every second.
const stallExpiry = 10 * time.Second

// DiskStalled is a replica server's report of stalled disks. It may arrive at any meta server.
type DiskStalled struct{ Msg *proto.DiskStall }

func (DiskStalled) event() {}

func init() { reportsProblems((*Core).stalledDisks) }

func (c *Core) diskStalled(now Now, e DiskStalled) {
	if m := c.byID[e.Msg.Node]; m != nil && c.st.Node(m.id).Incarnation == e.Msg.Incarnation {
		c.setStall(m, *e.Msg, now.Mono)
	}
}

func (c *Core) setStall(m *member, r proto.DiskStall, at int64) {
	changed := r.Withdrawn != m.stall.Withdrawn
	m.stall, m.stallAt = r, at
	if changed {
		c.counts, c.open = census{}, candidateCache{}
		c.abandon(m)
	}
}

// expireStall forgets a report that the server no longer repeats.
func (c *Core) expireStall(now Now, m *member) {
	if m.stallAt != 0 && !c.Stalled(now, m.id) {
		c.setStall(m, proto.DiskStall{}, 0)
	}
}

// Stalled reports whether a server has a stalled disk. Its process is running then, even if it
// sends no beacons.
func (c *Core) Stalled(now Now, id proto.NodeID) bool {
	m := c.byID[id]
	return m != nil && len(m.stall.Disks) > 0 && m.reportedStall(now)
}

// reportedStall reports whether the member has recently reported a stall, or the end of one.
func (m *member) reportedStall(now Now) bool {
	return m.stallAt != 0 && now.Mono-m.stallAt < int64(stallExpiry)
}

func (c *Core) stalledDisks(now Now) (list []proto.Problem) {
	c.visit(len(c.members) / nodesPerLook)
	for _, m := range c.members {
		if m.stallAt == 0 || !c.Stalled(now, m.id) {
			continue
		}
		effect := "the server keeps its partitions, because too few other servers have faster disks"
		if m.stall.Withdrawn {
			effect = "the server has ended its leases, so that other members can take over its partitions"
		}
		for _, d := range m.stall.Disks {
			p := problem.DiskStalled.New(d.Tag, fmt.Sprintf("writes to %s do not complete; %s", d.Dir, effect))
			p.Server, p.Since = c.name(m.id), d.Since
			list = append(list, p)
		}
	}
	return list
}
