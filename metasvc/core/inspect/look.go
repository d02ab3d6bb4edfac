package inspect

import (
	"fmt"
	"slices"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/core/split"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// What people are shown beyond the register: how partitions fare, and what the guardian is about to do for them, or waits for.
// Only the leader knows. Everything here reads and changes nothing.

// Health is how a partition fares, from best to worst; the words are those of Apache Pegasus' metrics of tables.
type Health uint8

// The states of health.
const (
	Healthy     Health = iota // as many members as the table wants, all of them well
	WritableIll               // fewer, but enough to take writes
	Unwritable                // a primary that is well, and not enough members to take writes
	Unreadable                // no primary that is well, but a secondary that is
	Dead                      // nobody
	HealthKinds
)

var healthNames = [HealthKinds]string{"healthy", "ill", "unwritable", "unreadable", "dead"}

func (h Health) String() string { return healthNames[h] }

// Health judges a partition by the members that are alive and have not failed.
func (c *Controller) Health(a *state.App, i int32) Health {
	p, g := &a.Partitions[i], proto.GPID{App: a.Info.AppID, Part: i}
	if p.Unborn() {
		return Healthy // its parent serves its keys
	}
	well := 0
	for _, n := range p.Secondaries {
		if c.Well(n, g) {
			well++
		}
	}
	switch {
	case !c.Well(p.Primary, g) && well == 0:
		return Dead
	case !c.Well(p.Primary, g):
		return Unreadable
	case 1+well < int(c.MinReplicas(a)):
		return Unwritable
	case 1+well < int(a.Info.MaxReplicaCount):
		return WritableIll
	}
	return Healthy
}

// NodeLook is what the leader knows of a node.
type NodeLook struct {
	state.Node
	Alive     bool
	Connected bool // it has said Hello to this leader
	Silent    time.Duration
	Met       bool // this leader has heard of it; else it has been silent for longer, since before there was this leader
	Primaries int
	Replicas  int
	Learning  int // secondaries that were asked for and are not added yet
	Failed    int // replicas that it reported as failed
}

func (c *Controller) lookAt(now control.Now, m control.Member) NodeLook {
	l := NodeLook{
		Node: *c.State().Node(m.ID()), Alive: m.Alive(), Connected: m.Link() != 0, Silent: time.Duration(now.Mono - m.Heard()), Met: m.Welcomed() != 0,
		Primaries: m.Counts().Primaries, Replicas: m.Counts().Replicas, Learning: m.Counts().Learning,
	}
	c.Visit(len(m.Reports()))
	for g, r := range m.Reports() {
		if p := c.State().Partition(g); r.Failure != "" && p != nil && p.IsMember(m.ID()) {
			l.Failed++
		}
	}
	return l
}

// LookAtReplicas lists what a node last reported of its replicas, by partition.
func (c *Controller) LookAtReplicas(id proto.NodeID) []proto.ReplicaReport {
	m := c.Member(id)
	if m == nil {
		return nil
	}
	list := make([]proto.ReplicaReport, 0, len(m.Reports()))
	c.Visit(len(m.Reports()))
	for _, r := range m.Reports() {
		list = append(list, *r)
	}
	slices.SortFunc(list, func(a, b proto.ReplicaReport) int { return a.GPID.Compare(b.GPID) })
	return list
}

// Doing says what is being done for a partition, or why nothing is; "" when there is nothing to do.
func (c *Controller) Doing(now control.Now, a *state.App, i int32) string {
	g := proto.GPID{App: a.Info.AppID, Part: i}
	p := &a.Partitions[i]
	if doing := split.Doing(a, i); doing != "" {
		return doing
	}
	repair := c.RepairOf(g)
	if repair.Storing {
		return "storing the new configuration"
	}
	if !repair.To.IsZero() {
		return c.Explain(repair.To, repair.Type, repair.Node) + tries(repair.Tries)
	}
	var standby []proto.NodeID
	if m := c.Member(p.Primary); m != nil && m.Alive() && len(m.Report(g).Standby) == len(m.Report(g).Learners) {
		standby = m.Report(g).Standby
	}
	switch h := c.Health(a, i); {
	case h == Healthy && p.Members() <= int(a.Info.MaxReplicaCount):
		return ""
	case len(standby) > 0:
		return c.names(standby) + " follows as a standby until the probation of the server or its link ends"
	case c.Level() <= proto.LevelFreezed:
		return "on hold: the function level is freezed or lower"
	case h == Dead && p.Primary.IsZero():
		return "new: choosing a node for the primary"
	case h == Dead:
		return "waiting for one of the last members, the only ones with the data: " + c.names(append([]proto.NodeID{p.Primary}, p.Secondaries...))
	case h == Unreadable:
		return "a secondary takes over when the grace period of " + c.ServerName(p.Primary) + " ends"
	}
	if repair.Lost && p.Members() >= int(c.MinReplicas(a)) && len(p.LastDrops) > 0 {
		if left := time.Duration(repair.ReplaceAt - now.Mono); left > 0 {
			return fmt.Sprintf("waiting another %v for %s to return before copying the replica to another node", left.Round(time.Second),
				c.ServerName(p.LastDrops[len(p.LastDrops)-1]))
		}
	}
	if m := c.Member(p.Primary); m != nil && len(m.Report(g).Learners) > 0 {
		return "learning: " + c.names(m.Report(g).Learners)
	}
	if repair.Queued {
		return "waiting for a node that can take a replica"
	}
	return ""
}

func tries(n int) string {
	if n < 2 {
		return ""
	}
	return fmt.Sprintf(" (attempt %d)", n)
}

// Explain says what a proposal wants of whom.
func (c *Controller) Explain(to proto.NodeID, typ proto.ConfigType, node proto.NodeID) string {
	switch typ {
	case proto.CTAssignPrimary:
		return "asked " + c.ServerName(node) + " to become the first primary"
	case proto.CTAddSecondary, proto.CTAddSecondaryForLB:
		return "asked " + c.ServerName(to) + " to add " + c.ServerName(node)
	case proto.CTRemove, proto.CTDowngradeToInactive:
		return "asked " + c.ServerName(to) + " to remove " + c.ServerName(node)
	case proto.CTUpgradeToPrimary:
		if to == node {
			return "asked " + c.ServerName(node) + " to take over as primary"
		}
		return "asked " + c.ServerName(to) + " to hand over to " + c.ServerName(node)
	case proto.CTRegisterChild:
		return "asked " + c.ServerName(to) + " to split the partition"
	}
	return fmt.Sprintf("asked %s to change the role of %s", c.ServerName(to), c.ServerName(node))
}

func (c *Controller) names(ids []proto.NodeID) string {
	out := ""
	for i, id := range ids {
		if i > 0 {
			out += ", "
		}
		out += c.ServerName(id)
	}
	return out
}

// EachAlive calls f for every node, by id, with whether it counts as alive.
func (c *Controller) EachAlive(f func(id proto.NodeID, alive bool)) {
	for m := range c.Members() {
		f(m.ID(), m.Alive())
	}
}

// LookAtReplica returns what a node last reported of a replica; zero when it did not.
func (c *Controller) LookAtReplica(id proto.NodeID, g proto.GPID) proto.ReplicaReport {
	if m := c.Member(id); m != nil {
		return *m.Report(g)
	}
	return proto.ReplicaReport{}
}

// Loads returns what a node told last of its replicas' loads, in no particular order and for
// reading.
func (c *Controller) Loads(id proto.NodeID) []proto.ReplicaLoad {
	if m := c.Member(id); m != nil {
		return m.Loads().All()
	}
	return nil
}
