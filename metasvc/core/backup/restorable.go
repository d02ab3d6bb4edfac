package backup

import (
	"slices"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// The recovery point of a table says how much would be lost if it had to be restored now. The
// leader derives it from the list of backups, and from the archive states that primaries report
// every few seconds.

const EnvArchive = "backup.archive"

// Restorable is the newest moment that a table can be restored to.
type Restorable struct {
	// At is that moment in unix milliseconds. If there is no backup yet, it is the earliest time at
	// which one could have been expected.
	At int64
	// Limit is the acceptable age of At, by the table's backup policies and archive; 0 if it has
	// neither.
	Limit time.Duration
}

const (
	// archiveLimit is the acceptable lag of an archive, which is many archiving rounds.
	archiveLimit = 15 * time.Minute
	// backupTakes is the time allowed for a backup, on top of a quarter of its policy's interval.
	backupTakes = 2 * time.Hour
)

// Restorable returns the recovery point of a table with this archive state; ok is false if no
// backup was ever requested for it. Backups from the future do not count: their age is unknown.
func (c *Controller) Restorable(now control.Now, a *state.App, archived Archived) (r Restorable, ok bool) {
	r.At = max(a.Info.CreateSecond, c.restoredSince(a.Info.AppID)) * 1000
	asked := int64(0) // when the first of the policies was added
	for _, p := range c.State().Policies() {
		if p.Disabled || !p.All && !p.Lists(a.Info.AppID) {
			continue
		}
		interval := time.Duration(p.Interval) * time.Second
		if limit := interval + interval/4 + backupTakes; r.Limit == 0 || limit < r.Limit {
			r.Limit = limit
		}
		if asked == 0 || p.Added < asked {
			asked = p.Added
		}
	}
	r.At = max(r.At, asked*1000)
	begun, until := archived.begun, archived.until
	reported := archived.reported == len(a.Partitions) && a.Info.Envs[EnvArchive] != ""
	if reported {
		r.Limit = archiveLimit
	}
	found := false
	for _, b := range slices.Backward(c.State().Backups()) {
		if b.Status != state.BackupComplete || now.InFuture(b.ID) || !slices.ContainsFunc(b.Tables, func(t state.BackedUpTable) bool { return t.ID == a.Info.AppID || t.Name == a.Info.AppName }) {
			continue
		}
		if !found {
			r.At, found = b.ID, true
		}
		if !reported || b.Ended < begun {
			break
		}
		// Servers make sure that an archive that began during the backup continues from its
		// checkpoints.
		if b.Has(a.Info.AppID) && b.Path == "" && b.Provider == a.Info.Envs[EnvArchive] {
			r.At = max(r.At, until)
			break
		}
	}
	r.At = min(r.At, now.UnixMilli())
	return r, found || r.Limit > 0
}

// restoredSince returns when a table was restored from a backup, in unix seconds. Its creation time
// is that of the original table.
func (c *Controller) restoredSince(app int32) int64 {
	for _, j := range slices.Backward(c.State().Jobs()) {
		if j.Kind == state.JobRestore && j.App == app {
			return j.Started
		}
	}
	return 0
}

// Archived is the interval, in unix milliseconds, for which all writes to a set of partitions are
// archived.
type Archived struct {
	begun, until int64
	reported     int // partitions whose primary has reported
}

// AddArchived adds a range of a table's partitions to all.
func (c *Controller) AddArchived(all *Archived, a *state.App, from, to int) {
	if a.Info.Envs[EnvArchive] == "" {
		return
	}
	c.Visit(to - from)
	for i := from; i < to; i++ {
		s, told := c.archives[proto.GPID{App: a.Info.AppID, Part: int32(i)}]
		if !told {
			continue
		}
		all.begun = max(all.begun, s.Begun/1000)
		if end := max(s.Begun, s.Until) / 1000; all.reported == 0 || end < all.until {
			all.until = end
		}
		all.reported++
	}
}

// archiveNews records the archive states that a server reports for its primaries.
func (c *Controller) archiveNews(m control.Server, all []proto.ArchiveState) {
	for _, s := range all {
		if p := c.State().Partition(s.GPID); p != nil && p.Primary == m.ID {
			c.archives[s.GPID] = s
		}
	}
}
