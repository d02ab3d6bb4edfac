package core

import (
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
)

// No step may keep clients and servers waiting, so work that visits many partitions or servers is
// cut into pieces, each done in another iteration of the driver's loop. Work that needs no State
// runs outside the loop, see rebalance.PlanMoves.

// visits counts the partitions, servers and proposals that a step has visited, for
// TestNoStepIsLong.
type visits int

// visit counts n visits. Call it before a loop over a whole list.
func (v *visits) visit(n int) { *v += visits(n) }

// Yield is an empty asynchronous task with which the leader yields: its completion arrives in a
// later iteration of the loop.
type Yield struct{}

type incrementalTask = control.IncrementalTask

// incrementalTasks is the queue of incremental tasks, which run one after the other.
type incrementalTasks struct {
	todo    []incrementalTask
	sweeps  []*control.Sweep // see sweep.go
	resting bool             // a Rest is pending
	worked  int              // visits of tasks and sweeps in this step

	answering  map[uint64]awaited  // by token
	describing map[*state.App]bool // see describeLater
}

// begin queues an incremental task. A short one completes at once, unless others are waiting.
func (c *Core) begin(now Now, do incrementalTask, out *Effects) {
	c.todo = append(c.todo, do)
	if !c.resting {
		c.runPiece(now, out)
	}
}

// later queues an incremental task without starting it in this iteration.
func (c *Core) later(do incrementalTask, out *Effects) {
	c.todo = append(c.todo, do)
	if !c.resting {
		c.resting = true
		c.runAsync(&Yield{}, waiter{}, out)
	}
}

// runPiece runs queued tasks and sweeps until this step has done one piece of work.
func (c *Core) runPiece(now Now, out *Effects) {
	c.resting = true // a task may queue another one
	for c.worked < control.PieceSize && len(c.todo)+len(c.sweeps) > 0 {
		if len(c.todo) == 0 {
			c.worked += max(c.sweepOn(now, control.PieceSize-c.worked, out), 1)
			continue
		}
		visited, done := c.todo[0](now, control.PieceSize-c.worked, out)
		c.visit(visited)
		c.worked += max(visited, 1)
		if done {
			c.todo = c.todo[1:]
		}
	}
	if c.resting = len(c.todo)+len(c.sweeps) > 0; c.resting {
		c.runAsync(&Yield{}, waiter{}, out)
	}
}
