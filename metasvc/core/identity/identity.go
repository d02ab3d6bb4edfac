package identity

import (
	"crypto/sha256"
	"fmt"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// The leader assigns the UUIDs of the cluster and its tables: to new ones at once, and to those of
// an earlier release as soon as it leads.

// maxUUIDsPerRound bounds the tables that get their UUID in one round of housekeeping.
const maxUUIDsPerRound = 256

// proposedUUIDs are on their way into the journal. A repeated proposal has the same value,
// so it cannot replace a UUID that is in use.
type proposedUUIDs struct {
	cluster proto.ClusterUUID
	tables  map[int32]proto.TableUUID
}

// randomUUID returns an ID that no other call returns, in this process or another.
func (c *Controller) randomUUID(now control.Now) [16]byte {
	return hashUUID("%x %d %d %d", c.opt.Entropy, c.LastProposal(), now.Mono, now.UnixMilli())
}

func hashUUID(format string, args ...any) [16]byte {
	sum := sha256.Sum256(fmt.Appendf(nil, format, args...))
	return [16]byte(sum[:16])
}

// AssignClusterUUID gives a cluster without a UUID the one that a registered server has stored,
// which happens when the meta state is older than the upgrade. With a zero ID it draws a new one.
func (c *Controller) AssignClusterUUID(now control.Now, stored proto.ClusterUUID, out *control.Effects) {
	if len(c.opt.Entropy) == 0 || !c.State().ClusterUUID().IsZero() {
		return
	}
	if c.uuids.cluster.IsZero() {
		if stored.IsZero() {
			stored = c.randomUUID(now)
		}
		c.uuids.cluster = stored
	}
	c.Propose(state.SetClusterUUID(c.uuids.cluster), out)
}

func (c *Controller) assignTableUUID(app int32, id proto.TableUUID, out *control.Effects) {
	if _, proposed := c.uuids.tables[app]; !proposed {
		if c.uuids.tables == nil {
			c.uuids.tables = make(map[int32]proto.TableUUID)
		}
		c.uuids.tables[app] = id
	}
	c.Propose(state.SetTableUUID(app, c.uuids.tables[app]), out)
}

// AdoptTableUUIDs takes over the UUIDs that an admitted server has stored and the state lacks, as
// after a recovery by an earlier release.
func (c *Controller) AdoptTableUUIDs(held []proto.TableIdentity, out *control.Effects) {
	for _, t := range held {
		ours := c.State().TableIdentity(t.AppID)
		if c.State().App(t.AppID) != nil && ours.UUID.IsZero() && !t.UUID.IsZero() && !t.Conflicts(ours) {
			c.assignTableUUID(t.AppID, t.UUID, out)
		}
	}
}

// Identified reports whether the UUIDs of a table and of the cluster are committed. A partition
// gets its first primary only then, so that every replica is created with both.
func (c *Controller) Identified(app int32) bool {
	return len(c.opt.Entropy) == 0 || !c.State().ClusterUUID().IsZero() && !c.State().TableUUID(app).IsZero()
}

// Committed follows up on a committed command, which has changed some tables: it proposes the UUID
// of a new table. announce reports that the servers must be sent the cluster's UUID and version.
func (c *Controller) Committed(now control.Now, body state.Body, res state.Result, changed []int32, out *control.Effects) (announce bool) {
	switch b := body.(type) {
	case *state.CreateApp, *state.RestoreApp:
		if len(c.opt.Entropy) > 0 && res.Err == proto.ErrOK && c.State().TableUUID(res.AppID).IsZero() {
			c.assignTableUUID(res.AppID, c.randomUUID(now), out)
		}
	case *state.RaiseVersion:
		return true
	case *state.SetOption:
		for _, app := range changed {
			if !c.State().TableUUID(app).IsZero() {
				delete(c.uuids.tables, app)
			}
		}
		return *b == *state.SetClusterUUID(c.State().ClusterUUID())
	}
	return false
}

// AssignMissingUUIDs upgrades the state of an earlier release. It waits for the registered servers,
// because they may have stored UUIDs that this state is too old to know.
func (c *Controller) AssignMissingUUIDs(now control.Now, out *control.Effects) {
	if len(c.opt.Entropy) == 0 || !c.anyWelcomed() || !c.AllReported(now) {
		return
	}
	cluster := c.State().ClusterUUID()
	if cluster.IsZero() {
		c.AssignClusterUUID(now, proto.ClusterUUID{}, out)
		return
	}
	left := maxUUIDsPerRound
	c.Visit(len(c.State().Tables()))
	for _, a := range c.State().Tables() {
		if id := a.Info.AppID; left > 0 && c.State().TableUUID(id).IsZero() {
			// Derived from the random cluster UUID, so that the same table gets the same UUID again
			// after the restore of a meta backup from before the upgrade.
			c.assignTableUUID(id, hashUUID("%v %d %d", cluster, id, a.Info.CreateSecond), out)
			left--
		}
	}
}

func (c *Controller) anyWelcomed() bool {
	for m := range c.Members() {
		if m.Usable() {
			return true
		}
	}
	return false
}

// DescribeRequest asks for a proto.ClusterIdentity.
type DescribeRequest struct{}

// Describe answers a DescribeRequest.
func (c *Controller) Describe() *proto.ClusterIdentity {
	id := &proto.ClusterIdentity{Cluster: c.State().ClusterUUID(), Tables: map[int32]proto.TableUUID{}, Problems: c.Problems()}
	c.Visit(len(c.State().Tables()))
	for _, a := range c.State().Tables() {
		id.Tables[a.Info.AppID] = c.State().TableUUID(a.Info.AppID)
	}
	return id
}
