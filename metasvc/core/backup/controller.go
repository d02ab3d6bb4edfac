package backup

import (
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Controller runs the backups, backup policies and restores of one leadership.
type Controller struct {
	control.Leader
	control.Sweeper
	opt *Options
	// minReplicas and maxReplicas bound the replica count of a restored table.
	minReplicas, maxReplicas int32
	settle                   time.Duration // see core.Options.DeletionDelay

	runs map[int64]*backupRun // by job
	ids  sequence
	// removing is the task that deletes a backup, or 0. removeAt is when the next may start.
	removing       uint64
	removeAt       int64
	failedRemovals map[int64]retryState  // by backup
	troubles       map[string]retryState // by policy: why its backup could not start
	claims         archiveClaims
	restores       map[proto.GPID]restoring
	archives       map[proto.GPID]proto.ArchiveState // the latest report of each primary
	coverage       map[int32]*coverage               // by archived table
	coveragePace   control.Pace
}

// New returns a controller. It continues the backup IDs of previous, which may be nil.
func New(l control.Leader, opt *Options, minReplicas, maxReplicas int32, settle time.Duration, previous *Controller) *Controller {
	c := &Controller{
		Leader: l, Sweeper: control.NewSweeper(l), opt: opt, minReplicas: minReplicas, maxReplicas: maxReplicas, settle: settle,
		runs: map[int64]*backupRun{}, troubles: map[string]retryState{}, failedRemovals: map[int64]retryState{},
		restores: map[proto.GPID]restoring{}, archives: map[proto.GPID]proto.ArchiveState{},
	}
	if previous != nil {
		c.ids = previous.ids
	}
	return c
}

// Housekeeping starts the backups that are due, deletes expired ones and looks after archives.
func (c *Controller) Housekeeping(now control.Now, out *control.Effects) {
	c.runPolicies(now, out)
	c.removeBackups(now, out)
	c.claims.run(c, now, out)
	c.watchArchives(now, out)
}

// JobChanged has the orders of a paused or resumed backup sent again at once.
func (c *Controller) JobChanged(job int64) {
	if r := c.runs[job]; r != nil {
		r.changes++
	}
}

// CompleteMove adds the outcome of a backup to a command that moves its job.
func (c *Controller) CompleteMove(m *state.MoveJob) {
	if r := c.runs[m.ID]; r != nil {
		m.Bytes, m.LeftOut = r.bytes, r.leftOut
	}
}

// PolicyBlocked returns why the last backup of a policy could not start, or "".
func (c *Controller) PolicyBlocked(name string) string { return c.troubles[name].why }

// List describes all backups.
func (c *Controller) List() (all []proto.BackupView) {
	for _, b := range c.State().Backups() {
		all = append(all, c.ViewBackup(b))
	}
	return all
}

func (c *Controller) taskRuns(id uint64) bool {
	for running := range c.Tasks() {
		if running == id {
			return true
		}
	}
	return false
}

// ForgetPartition drops the archive report of a partition whose table was dropped.
func (c *Controller) ForgetPartition(g proto.GPID) { delete(c.archives, g) }
