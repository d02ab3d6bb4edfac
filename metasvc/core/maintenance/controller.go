package maintenance

import (
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/core/rebalance"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Leader adds the placement of replicas to a planner.
type Leader interface {
	control.Planner
	// Behind reports whether the leader's index lags, so that PartitionsOf may be incomplete.
	Behind() bool
	// PartitionsOf lists the partitions that a registered server has or had a replica of. The list
	// is valid until the next step.
	PartitionsOf(id proto.NodeID) []proto.GPID
	// Newcomer returns the best server for another secondary, or nil.
	Newcomer(g proto.GPID, p *state.Partition) control.Member
	// ExpiredThrough returns the Unix time up to which dropped tables count as expired.
	ExpiredThrough(now control.Now) int64
}

// Controller runs the drains, decommissions and upgrades of one leadership.
type Controller struct {
	Leader
	control.Sweeper
	balancer *rebalance.Controller

	evacuationSeq uint64 // the last proposal for an evacuation; 0 once it has ended
	upgrades      map[int64]*upgradeRun
}

// upgradeRun is the progress of the last step of an upgrade.
type upgradeRun struct {
	tries    map[proto.GPID]int // how often a primary was asked to return
	surveyed int64              // when the job asked how uneven the cluster is; 0: it has not
}

// New returns a controller.
func New(l Leader, balancer *rebalance.Controller) *Controller {
	return &Controller{Leader: l, Sweeper: control.NewSweeper(l), balancer: balancer, upgrades: map[int64]*upgradeRun{}}
}

func (c *Controller) upgradeOf(job int64) *upgradeRun {
	if c.upgrades[job] == nil {
		c.upgrades[job] = &upgradeRun{tries: map[proto.GPID]int{}}
	}
	return c.upgrades[job]
}

// JobEnded drops the progress of a job.
func (c *Controller) JobEnded(job int64) { delete(c.upgrades, job) }
