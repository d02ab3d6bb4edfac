// Package replicacheck is the part of the meta leader that repairs damaged replicas and compares
// the members of partitions. It is pure, and applies the rules of package integrity. It also
// schedules the checks of Redis keys (keys.go), without knowing how a key is stored.
//
// Nothing here is stored. Servers repeat which replicas are damaged and which checks are due, and a
// new leader runs the checks of a job again.
package replicacheck

import (
	"slices"
	"time"

	"pegasus/netcore/proto"
)

const (
	// repeatEvery is how often an unanswered order is repeated, and the pause after a failed task.
	repeatEvery = int64(time.Second)
	// stepsPerTick bounds the partitions that one Tick checks.
	stepsPerTick = 256
	// checksPerServer bounds the checks of jobs that read on one server at a time. A periodic check
	// starts only on servers that run no other.
	checksPerServer = 2
)

// Member is a member of a partition.
type Member struct {
	ID   proto.NodeID
	Name string
	// Available means that the server is connected and the replica has not failed.
	Available bool
	// TakesOrders is false for a server of an earlier release.
	TakesOrders bool
}

// Partition is the configuration of a partition.
type Partition struct {
	Name                string
	Ballot              proto.Ballot
	Members             []Member // the primary first
	Wanted, MinWritable int
}

// Cluster is the controller's view of the cluster during one step of the leader.
type Cluster interface {
	// Now returns monotonic nanoseconds and unix seconds.
	Now() (mono, unix int64)
	// Partition reports false if the partition does not exist or has no primary yet.
	Partition(proto.GPID) (Partition, bool)
	// Frozen reports whether the function level forbids automatic changes.
	Frozen() bool
	Order(to proto.NodeID, o *proto.IntegrityOrder)
	// HandOver asks the primary to change places with a secondary.
	HandOver(g proto.GPID, to proto.NodeID)
}

// Controller runs the repairs and checks of one leadership. The zero value is ready.
type Controller struct {
	damage map[proto.NodeID][]proto.ReplicaDamage
	runs   map[proto.GPID]*run
	queue  []*run               // in the order of their next steps; may hold ended runs
	busy   map[proto.NodeID]int // checks that read on a server
	round  int64
}

// Report takes the report of a server.
func (c *Controller) Report(cl Cluster, from proto.NodeID, report *proto.IntegrityReport) {
	c.init()
	c.damage[from] = report.Damaged
	if len(report.Damaged) == 0 {
		delete(c.damage, from)
	}
	for _, d := range report.Damaged {
		if c.runs[d.GPID] == nil {
			c.add(d.GPID)
		}
	}
	for i := range report.Results {
		if r := c.runs[report.Results[i].GPID]; r != nil {
			r.take(from, &report.Results[i])
			r.step(cl)
		}
	}
	for _, g := range report.Due {
		if r := c.runs[g]; (r == nil || r.check != nil && r.check.tied > 0) && !cl.Frozen() {
			c.start(cl, g, nil)
		}
	}
}

// Tick advances some of the repairs and checks, and returns how many.
func (c *Controller) Tick(cl Cluster) int {
	n := min(len(c.queue), stepsPerTick)
	for range n {
		r := c.queue[0]
		c.queue = c.queue[1:]
		if c.runs[r.gpid] == r {
			r.step(cl)
			c.queue = append(c.queue, r)
		}
	}
	return n
}

// Check starts or follows the check of a partition for a job. Until it is done, waiting says what
// holds it up, if anything does besides other checks.
func (c *Controller) Check(cl Cluster, g proto.GPID, job *Job) (done bool, waiting string) {
	c.init()
	if job.done[g] {
		return true, ""
	}
	if r := c.runs[g]; r != nil && r.check != nil && r.check.job == job {
		return false, r.waiting
	}
	return false, c.start(cl, g, job)
}

// start begins a check if the members are ready and have capacity. Without a job it is a periodic
// check. It returns why a member is not ready.
func (c *Controller) start(cl Cluster, g proto.GPID, job *Job) (waiting string) {
	p, ok := cl.Partition(g)
	if !ok {
		return "no primary yet"
	}
	limit := 1
	if job != nil {
		limit = checksPerServer
	}
	if waiting = unready(p.Members); waiting != "" || slices.ContainsFunc(p.Members, func(m Member) bool { return c.busy[m.ID] >= limit }) {
		return waiting
	}
	r := c.runs[g]
	if r == nil {
		r = c.add(g)
	}
	r.dropCheck(cl)
	r.check = &check{job: job, scanning: job != nil}
	for _, m := range p.Members {
		c.busy[m.ID]++
		r.reserved = append(r.reserved, m.ID)
	}
	r.step(cl)
	return ""
}

func unready(members []Member) string {
	for _, m := range members {
		switch {
		case !m.Available:
			return "the replica on " + m.Name + " is not available"
		case !m.TakesOrders:
			return m.Name + " runs a release that cannot check replicas"
		}
	}
	return ""
}

func (c *Controller) init() {
	if c.runs == nil {
		c.damage, c.runs, c.busy = map[proto.NodeID][]proto.ReplicaDamage{}, map[proto.GPID]*run{}, map[proto.NodeID]int{}
	}
}

func (c *Controller) add(g proto.GPID) *run {
	r := &run{c: c, gpid: g}
	c.runs[g], c.queue = r, append(c.queue, r)
	return r
}

// damageOf returns the damage that a server has reported of its replica, or nil.
func (c *Controller) damageOf(node proto.NodeID, g proto.GPID) *proto.ReplicaDamage {
	list := c.damage[node]
	if i := slices.IndexFunc(list, func(d proto.ReplicaDamage) bool { return d.GPID == g }); i >= 0 {
		return &list[i]
	}
	return nil
}

// nextRound returns a number that neither this leader nor a recent one has used.
func (c *Controller) nextRound(unix int64) int64 {
	c.round = max(c.round+1, unix<<24)
	return c.round
}

// Lost describes the damage of a partition that has no intact copy, and is empty for any other.
func (c *Controller) Lost(g proto.GPID) string {
	if r := c.runs[g]; r != nil {
		return r.lost
	}
	return ""
}

// EachLost calls f for the partitions that have no intact copy.
func (c *Controller) EachLost(f func(g proto.GPID, detail string)) {
	for _, r := range c.queue {
		if r.lost != "" && c.runs[r.gpid] == r {
			f(r.gpid, r.lost)
		}
	}
}
