package backup

import (
	"slices"
	"strconv"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/proto"
)

// The recovery point of a table says how much would be lost if it had to be restored now. The
// leader derives it from the list of backups, and from the archive states that primaries report
// every few seconds.

const EnvArchive = state.EnvArchive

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
	if archived.complete() {
		r.Limit = archiveLimit
	}
	newest, base := c.backupsOf(now, a, archived)
	if newest != nil {
		r.At = newest.ID
	}
	if base != nil {
		r.At = max(r.At, archived.until)
	}
	if v := c.coverage[a.Info.AppID]; v != nil && v.reached > 0 && a.Info.Envs[EnvArchive] != "" {
		// It is newer if there is a gap, or if the child of a split has not been archived yet.
		if b := c.State().Backup(v.base); b != nil && b.Status == state.BackupComplete && !now.InFuture(v.reached) {
			r.At, r.Limit = max(r.At, v.reached), archiveLimit
		}
	}
	r.At = min(r.At, now.UnixMilli())
	return r, newest != nil || r.Limit > 0
}

// backupsOf returns the newest complete backup of a table, of its predecessors or of its name, and
// the newest one that its archive continues. Either may be nil.
func (c *Controller) backupsOf(now control.Now, a *state.App, archived Archived) (newest, base *state.Backup) {
	predecessors := proto.PredecessorsOf(a.Info.Envs)
	copiedUntil, _ := strconv.ParseInt(a.Info.Envs[proto.EnvCopiedUntil], 10, 64)
	replacedAt := proto.SuccessorOf(a.Info.Envs).At // of a recalled table
	for _, b := range slices.Backward(c.State().Backups()) {
		if b.Status != state.BackupComplete || now.InFuture(b.ID) {
			continue
		}
		own, inherited := b.Has(a.Info.AppID), slices.ContainsFunc(predecessors, b.Has) && b.ID < copiedUntil/1000
		if newest == nil && (own || inherited || slices.ContainsFunc(b.Tables, func(t state.BackedUpTable) bool { return t.Name == a.Info.AppName })) {
			newest = b
		}
		if !archived.complete() || b.Path != "" || b.Provider != a.Info.Envs[EnvArchive] {
			continue
		}
		// Servers make sure that a first chain that began during the backup continues from its
		// checkpoints. The backup of a predecessor needs chains from the table's creation.
		if own && b.ID > replacedAt/1000 && archived.begun <= b.Ended && archived.resumed <= b.ID || inherited && archived.begun == 0 {
			return newest, b
		}
	}
	return newest, nil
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
	begun, until int64 // begun is 0 if all chains start at the creation of their partitions
	resumed      int64 // like begun, for the chains that follow a gap
	// reported and silent count the partitions whose primary has reported or not, and empty the
	// reported ones whose chain has no segment yet.
	reported, silent, empty int
}

func (all *Archived) complete() bool { return all.reported > 0 && all.silent == 0 }

// AddArchived adds a range of a table's partitions to all.
func (c *Controller) AddArchived(all *Archived, a *state.App, from, to int) {
	if a.Info.Envs[EnvArchive] == "" {
		return
	}
	c.Visit(to - from)
	for i := from; i < to; i++ {
		c.addPartition(all, a, int32(i))
	}
}

func (c *Controller) addPartition(all *Archived, a *state.App, i int32) {
	if a.Partitions[i].Unborn() {
		return // its parent has its keys
	}
	s, told := c.archives[proto.GPID{App: a.Info.AppID, Part: i}]
	if !told {
		all.silent++
		return
	}
	all.begun = max(all.begun, s.Begun/1000)
	if s.AfterGap {
		all.resumed = max(all.resumed, s.Begun/1000)
	}
	if s.Until == 0 {
		all.empty++
	}
	if end := max(s.Begun, s.Until) / 1000; all.reported == 0 || end < all.until {
		all.until = end
	}
	all.reported++
}

// archiveNews records the archive states that a server reports for its primaries.
func (c *Controller) archiveNews(m control.Server, all []proto.ArchiveState) {
	for _, s := range all {
		if p := c.State().Partition(s.GPID); p != nil && p.Primary == m.ID {
			c.archives[s.GPID] = s
		}
	}
}
