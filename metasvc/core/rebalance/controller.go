package rebalance

import (
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/internal/balance"
	"pegasus/netcore/proto"
)

// Leader adds the needs of balancing to a planner.
type Leader interface {
	control.Planner
	// Repairing reports whether partitions wait for repair.
	Repairing() bool
	// ProbationInForce reports whether a server or link is on probation.
	ProbationInForce() bool
	// Proposing reports whether a server has yet to act on a proposal.
	Proposing() bool
	// JobLeft returns the units that were left at the last check of a job.
	JobLeft(id int64) int64
	// Begin queues an incremental task.
	Begin(now control.Now, task control.IncrementalTask, out *control.Effects)
}

// Controller measures the imbalance and runs the balance jobs of one leadership.
type Controller struct {
	Leader
	period time.Duration

	balanceAt int64 // monotonic time of the next survey
	counted   operations
	picture   *balanceInput // that is being taken or evaluated
	runs      map[int64]*balanceRun
}

// balanceRun is the progress of a balance job.
type balanceRun struct {
	planned map[proto.GPID][]control.PlanStep // the moves under way
	busy    int                               // their number at the last check
	tries   map[proto.GPID]int                // how often a partition's move was given up
	found   *found                            // moves that were planned and not begun
}

// found is a plan, and the picture that it was made from.
type found struct {
	picture *balanceInput
	moves   []balance.Move
}

// New returns a controller that surveys the cluster every period. It keeps the last count
// of its predecessor, which may be nil.
func New(l Leader, period time.Duration, predecessor *Controller) *Controller {
	c := &Controller{Leader: l, period: period, runs: map[int64]*balanceRun{}}
	if predecessor != nil {
		c.counted = predecessor.counted
	}
	return c
}

// SurveyAt sets the monotonic time of the next periodic survey.
func (c *Controller) SurveyAt(at int64) { c.balanceAt = at }

// Resurvey forgets the last count, so that the next tick surveys the cluster.
func (c *Controller) Resurvey() { c.balanceAt, c.counted = 0, operations{} }

// Survey starts counting the moves that a balance would make, unless a plan is in progress.
func (c *Controller) Survey(now control.Now, out *control.Effects) {
	c.plan(now, purpose{}, out)
}

// SurveyedAt returns the monotonic time of the snapshot that Operations describes, or 0.
func (c *Controller) SurveyedAt() int64 { return c.counted.at }

func (c *Controller) runOf(job int64) *balanceRun {
	if c.runs[job] == nil {
		c.runs[job] = &balanceRun{tries: map[proto.GPID]int{}}
	}
	return c.runs[job]
}

// JobEnded drops the progress of a job.
func (c *Controller) JobEnded(job int64) { delete(c.runs, job) }
