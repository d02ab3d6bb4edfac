package backup

import (
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// Listing and deleting backups.

var backupStatusNames = map[state.BackupStatus]string{
	state.BackupRunning: "running", state.BackupComplete: "complete", state.BackupFailed: "failed", state.BackupRemoving: "removing",
}

// ViewBackup describes a backup for operators.
func (c *Controller) ViewBackup(b *state.Backup) proto.BackupView {
	v := proto.BackupView{
		ID: b.ID, Status: backupStatusNames[b.Status], Provider: b.Provider, Root: b.Root, Policy: b.Policy, Tables: []string{},
		TableIDs: []int32{}, Cluster: b.Cluster, Incremental: b.Incremental, Bytes: b.Bytes, Ended: b.Ended, Reason: b.Reason,
		AfterGap: b.AfterGap,
	}
	for _, t := range b.Tables {
		v.Tables, v.TableIDs = append(v.Tables, t.Name), append(v.TableIDs, t.ID)
	}
	switch b.Status {
	case state.BackupComplete:
		v.Sent = b.Bytes
	case state.BackupRemoving:
		v.Reason = c.failedRemovals[b.ID].why
	}
	if run := c.backupRunOf(b.ID); run != nil && b.Status == state.BackupRunning {
		v.Bytes += run.total
		v.Sent += run.sent
	}
	return v
}

// ListRequest asks for the backups, RemoveBackupRequest deletes one at its provider. The answers
// are *AdminResponse.
type (
	ListRequest   struct{}
	RemoveRequest struct{ ID int64 }
)

func (c *Controller) RemoveBackup(_ control.Now, r *RemoveRequest) (state.Body, state.Result) {
	b := c.State().Backup(r.ID)
	switch {
	case b == nil:
		return control.Refuse(proto.ErrObjectNotFound, "there is no backup %d in the list", r.ID)
	case b.Status == state.BackupRunning:
		return control.Refuse(proto.ErrInvalidState, "the backup is still running; cancel its job first")
	default:
		delete(c.failedRemovals, r.ID) // a repeated request retries at once
		return &state.ForgetBackups{Removing: []int64{r.ID}}, state.Result{}
	}
}

// An incremental backup refers to files that older backups uploaded, and a removal deletes the
// files that no backup refers to. So removals and incremental backups exclude each other. A new
// leader waits before it starts either, until the work of the previous leader has ended.
const (
	removeAgain  = time.Minute
	settledAfter = 10 * time.Second
)

// refusedRemoveAgain is the pause after a provider has refused to delete a backup. Retention
// periods last days.
const refusedRemoveAgain = time.Hour

// mayRemove reports whether backup files may be being deleted, possibly by the previous leader.
func (c *Controller) mayRemove(now control.Now) bool {
	if c.removing != 0 {
		return true
	}
	return now.Mono-c.LeadingSince() < int64(settledAfter) && c.nextToRemove(now) != nil
}

func (c *Controller) nextToRemove(now control.Now) *state.Backup {
	for _, b := range c.State().Backups() {
		if b.Status == state.BackupRemoving && now.Mono >= c.failedRemovals[b.ID].again {
			return b
		}
	}
	return nil
}

func (c *Controller) incrementalRuns() bool {
	for _, b := range c.State().Backups() {
		if b.Incremental && b.Status == state.BackupRunning {
			return true
		}
	}
	for _, task := range c.Tasks() {
		if d, ok := task.(*DescribeTables); ok && d.Backup.Incremental {
			return true
		}
	}
	return false
}

// removeBackups deletes the backups that are marked for removal, one at a time.
func (c *Controller) removeBackups(now control.Now, out *control.Effects) {
	b := c.nextToRemove(now)
	if b == nil || c.removing != 0 || now.Mono < c.removeAt || now.Mono-c.LeadingSince() < int64(settledAfter) || c.incrementalRuns() {
		return
	}
	c.removing = c.StartTask(&RemoveBackup{Backup: *b, KeepArchives: now.Unconfirmed}, out)
}

func (c *Controller) Removed(now control.Now, do *RemoveBackup, e control.TaskResult, out *control.Effects) {
	c.removing = 0
	c.removeAt = now.Mono + int64(time.Second) // by then a deleted backup is off the list
	id := do.Backup.ID
	switch e.Err {
	case proto.ErrOK:
		delete(c.failedRemovals, id)
		c.Propose(&state.ForgetBackups{Gone: []int64{id}}, out)
	case proto.ErrInvalidParameters: // refused; other backups may be deletable
		c.failedRemovals[id] = retryState{e.Hint, now.Mono + int64(refusedRemoveAgain)}
	default:
		c.failedRemovals[id] = retryState{why: e.Hint}
		c.removeAt = now.Mono + int64(removeAgain)
	}
}
