package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"pegasus/netcore/proto"
)

// Backups are stored at providers. The state records which ones exist, so that they can be listed,
// pruned and removed. A job makes a backup. The backup's record outlives the job, and is removed
// when its files are gone from the provider.

// BackupStatus is the stage of a backup. The numbers are stored and must not change.
type BackupStatus int32

// The states of a backup.
const (
	BackupRunning  BackupStatus = 1
	BackupComplete BackupStatus = 2
	BackupFailed   BackupStatus = 3 // or canceled; uploaded files may remain
	BackupRemoving BackupStatus = 4 // it is being deleted, and must not be restored from
)

// Backup is a backup of some tables.
type Backup struct {
	ID       int64        `thrift:"1"` // its start in unix milliseconds, never used twice; the name of its folder
	Status   BackupStatus `thrift:"2"`
	Provider string       `thrift:"3"`
	// Root is the folder that contains the backups' folders, below the provider's own root. Path is
	// the part of Root that the request named.
	Root        string          `thrift:"4"`
	Path        string          `thrift:"5,opt"`
	Policy      string          `thrift:"6,opt"` // empty for a one-time backup
	Incremental bool            `thrift:"7,opt"`
	Cluster     bool            `thrift:"8,opt"` // of all tables, with the state of the metas
	Tables      []BackedUpTable `thrift:"9"`
	Ended       int64           `thrift:"10,opt"` // unix milliseconds
	Bytes       int64           `thrift:"11,opt"` // of a complete one
	Reason      string          `thrift:"12,opt"` // why it failed, or what is missing in a complete one
	// Missing are the tables of its policy that it lacks, because they were gone when it began or
	// were dropped before it completed.
	Missing []BackedUpTable `thrift:"13,opt"`
	// Order replaces ID in the order of backups if an earlier one has a higher ID, from a clock
	// that was ahead; otherwise it is 0. It only guides leaders, so earlier releases may skip it.
	Order int64 `thrift:"14,opt"`
	// AfterGap marks a backup that the leader started because of a gap in its table's archive.
	AfterGap bool `thrift:"15,opt" json:",omitempty"`
}

// Rank is higher for a backup that began later.
func (b *Backup) Rank() int64 { return max(b.ID, b.Order) }

// BackedUpTable is a table with the name that it had when the backup began.
type BackedUpTable struct {
	ID   int32  `thrift:"1"`
	Name string `thrift:"2"`
}

// Has reports whether a table is part of the backup.
func (b *Backup) Has(app int32) bool {
	return slices.ContainsFunc(b.Tables, func(t BackedUpTable) bool { return t.ID == app })
}

// NameOf returns the name that a table had when the backup began, or "".
func (b *Backup) NameOf(app int32) string {
	for _, t := range b.Tables {
		if t.ID == app {
			return t.Name
		}
	}
	return ""
}

// maxBackups bounds the records. Beyond it, the oldest backup that is not running loses its record;
// its files stay.
const maxBackups = 1024

// StartBackup begins a backup and the job that makes it. Its tables are described at the provider
// already. Now is unix seconds.
type StartBackup struct {
	Backup Backup `thrift:"1"`
	Now    int64  `thrift:"2"`
	// Partitions has the partition count in the description of each of the backup's tables.
	Partitions []int32 `thrift:"3,opt" json:",omitempty"`
}

// check refuses a backup whose tables were reshaped after they were described. A restore would
// read the wrong partitions.
func (c *StartBackup) check(s *State) (Result, bool) {
	if !s.enforcesConflicts() || len(c.Partitions) != len(c.Backup.Tables) {
		return Result{}, false
	}
	for i, t := range c.Backup.Tables {
		a := s.App(t.ID)
		if a != nil && (a.Info.PartitionCount != c.Partitions[i] || !a.Available() && a.Info.AppName == proto.ReplacedName(t.Name)) {
			return Result{Err: proto.ErrBusy, Hint: fmt.Sprintf("table %s was split or replaced while the backup began; try again", t.Name)}, true
		}
	}
	return Result{}, false
}

// ForgetBackups removes backups from the list in two steps: backups in Removing are no longer
// offered, and backups in Gone have been deleted at their providers.
type ForgetBackups struct {
	Removing []int64 `thrift:"1"`
	Gone     []int64 `thrift:"2"`
}

// Backups returns the known backups, oldest first.
func (s *State) Backups() []*Backup {
	byRank := func(a, b *Backup) int { return cmp.Compare(a.Rank(), b.Rank()) }
	if slices.IsSortedFunc(s.backups, byRank) {
		return s.backups
	}
	return slices.SortedStableFunc(slices.Values(s.backups), byRank)
}

func (s *State) findBackup(id int64) (int, bool) {
	return slices.BinarySearchFunc(s.backups, id, func(b *Backup, id int64) int { return cmp.Compare(b.ID, id) })
}

// Backup returns a backup by id, or nil.
func (s *State) Backup(id int64) *Backup {
	if i, ok := s.findBackup(id); ok {
		return s.backups[i]
	}
	return nil
}

// RunningBackup returns the running backup of a policy or, for an empty policy name, the running
// one-time backup that an operator requested for a table.
func (s *State) RunningBackup(policy string, app int32) *Backup {
	for _, b := range s.backups {
		if b.Status == BackupRunning && b.Policy == policy && !b.AfterGap && (policy != "" || b.Has(app)) {
			return b
		}
	}
	return nil
}

func (c *StartBackup) apply(s *State, d *Delta) Result {
	b := c.Backup
	at, taken := s.findBackup(b.ID)
	switch p := s.policies[b.Policy]; {
	case taken:
		return Result{Err: proto.ErrBusy, Hint: "another backup has begun in this millisecond"}
	case b.Policy != "" && (p == nil || p.Disabled || s.RunningBackup(b.Policy, 0) != nil):
		return Result{Err: proto.ErrInvalidState, Hint: "the backup policy changed in the meantime"}
	case s.activeJobs() >= maxActiveJobs:
		return tooManyJobs()
	case p != nil:
		p.LastStart = b.ID
	}
	s.revision++
	b.Status = BackupRunning
	s.backups = slices.Insert(s.backups, at, &b)
	if len(s.backups) > maxBackups {
		if i := slices.IndexFunc(s.backups, func(b *Backup) bool { return b.Status != BackupRunning }); i >= 0 {
			s.backups = slices.Delete(s.backups, i, i+1)
		}
	}
	job := Job{Kind: JobBackup, Since: b.ID, Auto: b.Policy != "" || b.AfterGap, Started: c.Now, Changed: c.Now}
	if len(b.Tables) == 1 {
		job.App = b.Tables[0].ID
	}
	return Result{Job: s.addJob(job, d).ID, Backup: b.ID}
}

func (*StartBackup) tell(*State, *Delta) (kind, text string) { return "", "" } // its job has a note

// backupEnded updates a backup and its policy when its job ends.
func (s *State) backupEnded(j *Job, c *MoveJob) {
	b := s.Backup(j.Since)
	if b == nil || b.Status != BackupRunning {
		return
	}
	b.Ended, b.Bytes, b.Reason = max(c.Millis, b.ID+1), c.Bytes, j.Reason
	b.Status = BackupFailed
	if j.Status == JobDone {
		b.Status = BackupComplete
		b.leaveOut(c.LeftOut)
	}
	switch p := s.policies[b.Policy]; {
	case p == nil:
	case j.Status == JobDone && len(b.Missing) == 0:
		p.LastGood = b.ID
	default: // its tables can be restored, but the policy asks for more
		p.Failures++
	}
}

// leaveOut records the tables that were dropped before their backup completed, and names them in
// the reason.
func (b *Backup) leaveOut(ids []int32) {
	b.Tables = slices.DeleteFunc(slices.Clone(b.Tables), func(t BackedUpTable) bool {
		gone := slices.Contains(ids, t.ID)
		if gone {
			b.Missing = append(b.Missing, t)
		}
		return gone
	})
	if len(b.Missing) > 0 {
		b.Reason = DescribeMissing(b.Missing)
	}
}

func (c *ForgetBackups) apply(s *State, _ *Delta) Result {
	for _, id := range c.Removing {
		if b := s.Backup(id); b != nil && b.Status != BackupRunning {
			b.Status = BackupRemoving
			s.revision++
		}
	}
	for _, id := range c.Gone {
		if i, ok := s.findBackup(id); ok && s.backups[i].Status == BackupRemoving {
			s.backups = slices.Delete(s.backups, i, i+1)
			s.revision++
		}
	}
	return Result{}
}

func (c *ForgetBackups) tell(*State, *Delta) (kind, text string) {
	if len(c.Gone) == 0 {
		return "", ""
	}
	return "job", "these backups were deleted from their provider: " + strings.Trim(fmt.Sprint(c.Gone), "[]")
}
