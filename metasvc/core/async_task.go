package core

import (
	"pegasus/metasvc/core/backup"
	"pegasus/metasvc/core/bulkload"
	"pegasus/metasvc/core/control"
	"pegasus/metasvc/core/rebalance"
	"pegasus/metasvc/internal/replicacheck"
)

// TaskDone is the result of an asynchronous task.
type TaskDone control.TaskResult

func (TaskDone) event() {}

// pendingTask is a running asynchronous task, and the request that waits for its result.
type pendingTask struct {
	do any
	w  waiter
}

// runAsync starts an asynchronous task and returns its ID.
func (c *Core) runAsync(do any, w waiter, out *Effects) uint64 {
	c.lastErrand++
	c.errands[c.lastErrand] = pendingTask{do, w}
	out.Tasks = append(out.Tasks, AsyncTask{ID: c.lastErrand, Do: do, Awaited: w != (waiter{})})
	return c.lastErrand
}

// taskDone continues the work that waited for an asynchronous task.
func (c *Core) taskDone(now Now, e TaskDone, out *Effects) {
	er, ok := c.errands[e.ID]
	if !ok {
		return // started under an earlier leadership
	}
	delete(c.errands, e.ID)
	switch do := er.do.(type) {
	case *Yield:
		c.runPiece(now, out)
	case *rebalance.PlanMoves:
		c.balancer.MovesFound(now, e.Moves, out)
		c.jobsAt = now.Mono // a job that waits for the plan continues at once
		c.runJobs(now, out)
		c.guard(now, looksPerEvent, out)
	case *replicacheck.KeyStep:
		c.checks.keys.Finish(now.Mono, do)
	case *backup.DescribeTables:
		c.carryOut(c.backups.Described(now, do, control.TaskResult(e), er.w.args), er.w, out)
	case *backup.PublishCut:
		c.backups.CutPublished(now, do, control.TaskResult(e))
	case *backup.CompleteBackup:
		c.backups.Completed(now, do, control.TaskResult(e))
	case *backup.RemoveBackup:
		c.backups.Removed(now, do, control.TaskResult(e), out)
	case *backup.FindTable:
		c.tableFound(now, do, e, er.w, out)
	case *backup.ListRemoteBackups:
		c.remoteBackupsListed(e, er.w, out)
	case *bulkload.FindLoad:
		c.carryOut(c.bulkLoads.FilesFound(now, do, control.TaskResult(e)), er.w, out)
	}
}
