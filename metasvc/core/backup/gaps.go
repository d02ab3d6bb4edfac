package backup

import (
	"fmt"
	"slices"
	"time"

	"pegasus/metasvc/core/control"
	"pegasus/metasvc/state"
	"pegasus/netcore/clusterversion"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

// An archived table has a gap if it has backups and its archive continues none of them. The leader
// lists that as a problem, and closes the gap with a backup.

const (
	// gapGrace lets an operator who has just enabled archiving start the backup.
	gapGrace = 5 * time.Second
	// The pause after an automatic backup doubles from minGapPause to maxGapPause. It starts over
	// after maxGapPause without a gap.
	minGapPause = 15 * time.Second
	maxGapPause = time.Hour
)

// coverage is the leader's knowledge of an archived table. Times are monotonic unless noted.
type coverage struct {
	// reached is the newest moment that was seen to be restorable, in unix milliseconds, and base
	// the backup that it needs.
	reached, base int64

	gap      bool
	changed  int64 // when gap last changed
	begun    int64 // of the newest chain, unix milliseconds
	uploaded bool  // the newest chains have segments, so the provider works

	pause   time.Duration
	next    int64  // the earliest start of a backup
	trouble string // why the last one could not start
}

// watchArchives updates the coverage of all archived tables, and closes their gaps.
func (c *Controller) watchArchives(now control.Now, out *control.Effects) {
	if !c.coveragePace.Due(now) || c.Recovering() {
		return
	}
	tables := c.TablesThat(func(a *state.App) bool { return a.Info.Envs[EnvArchive] != "" && !a.IsCopy() })
	if len(tables) == 0 {
		clear(c.coverage)
		return
	}
	var sum Archived
	current := map[int32]*coverage{}
	c.Repeat(now, &c.coveragePace, c.OverTables(tables, func(now control.Now, a *state.App, i int32, out *control.Effects) {
		if i == 0 {
			sum = Archived{}
		}
		c.addPartition(&sum, a, i)
		if int(i) == len(a.Partitions)-1 {
			current[a.Info.AppID] = c.cover(now, a, sum)
			c.closeGap(now, a, current[a.Info.AppID], out)
		}
	}), func(control.Now, *control.Effects) { c.coverage = current }, out)
}

// cover returns the coverage of a table, updated unless some primaries have not reported.
func (c *Controller) cover(now control.Now, a *state.App, sum Archived) *coverage {
	v := c.coverage[a.Info.AppID]
	if v == nil {
		v = &coverage{}
	}
	if !sum.complete() {
		return v
	}
	newest, base := c.backupsOf(now, a, sum)
	if base != nil && sum.empty == 0 {
		v.reached, v.base = sum.until, base.ID
	}
	if gap := newest != nil && base == nil; gap != v.gap {
		if gap && now.Mono-v.changed > int64(maxGapPause) {
			v.pause = 0
		}
		v.gap, v.changed, v.trouble = gap, now.Mono, ""
	}
	v.begun, v.uploaded = sum.begun, sum.empty == 0
	return v
}

// closeGap starts a backup of a table with a gap, unless one is running or could not help yet.
func (c *Controller) closeGap(now control.Now, a *state.App, v *coverage, out *control.Effects) {
	name := a.Info.Envs[EnvArchive]
	provider, known := c.opt.Providers[name]
	switch {
	case !v.gap || !v.uploaded || !known || c.opt.Disabled || c.State().ClusterVersion() < clusterversion.ContinuousArchives:
	case c.backupUnderWay(a):
		v.next = max(v.next, now.Mono+int64(v.pause)) // the pause counts from its end
	case now.Mono < max(v.next, v.changed+int64(gapGrace), c.LeadingSince()+int64(settledAfter)):
	case now.Unconfirmed || v.begun >= now.UnixMilli() || a.Splitting || provider.Incremental && c.mayRemove(now):
	default:
		v.pause = min(max(2*v.pause, minGapPause), maxGapPause)
		v.next, v.trouble = now.Mono+int64(v.pause), ""
		b := state.Backup{Provider: name, Incremental: provider.Incremental, AfterGap: true}
		c.StartTask(c.beginBackup(now, b, []*state.App{a}).Task, out) // it refuses only custom paths
	}
}

// backupUnderWay reports whether any backup of a table is running or starting.
func (c *Controller) backupUnderWay(a *state.App) bool {
	for _, task := range c.Tasks() {
		if d, ok := task.(*DescribeTables); ok && d.Backup.Has(a.Info.AppID) {
			return true
		}
	}
	return slices.ContainsFunc(c.State().Backups(), func(b *state.Backup) bool { return b.Status == state.BackupRunning && b.Has(a.Info.AppID) })
}

// Gaps returns a problem for each table with a gap.
func (c *Controller) Gaps() (list []proto.Problem) {
	for _, a := range c.TablesThat(func(a *state.App) bool { v := c.coverage[a.Info.AppID]; return v != nil && v.gap }) {
		v := c.coverage[a.Info.AppID]
		detail := fmt.Sprintf("the archive of table %s continues none of its backups", a.Info.AppName)
		switch {
		case c.backupUnderWay(a):
			detail += "; a backup is running"
		case a.Splitting:
			detail += "; a backup waits for the split"
		case v.trouble != "":
			detail += "; a backup could not begin: " + v.trouble
		}
		p := problem.ArchiveGap.New("", detail)
		p.AppID = a.Info.AppID
		list = append(list, p)
	}
	return list
}

// expiredGapBackups lists the automatic backups that are no longer needed: failed ones once a newer
// backup of the table has ended, and complete ones once the backups that an operator or a policy
// keeps of the table are all newer.
func (c *Controller) expiredGapBackups() (ids []int64) {
	all := c.State().Backups()
	for i, b := range all {
		if !b.AfterGap || len(b.Tables) == 0 {
			continue
		}
		c.Visit(len(all))
		related := func(o *state.Backup) bool {
			return o.Provider == b.Provider && slices.ContainsFunc(o.Tables, func(t state.BackedUpTable) bool {
				return t.ID == b.Tables[0].ID || t.Name == b.Tables[0].Name
			})
		}
		ended := func(o *state.Backup) bool {
			return (o.Status == state.BackupComplete || o.Status == state.BackupFailed) && related(o)
		}
		kept := func(o *state.Backup) bool {
			return o.Status == state.BackupComplete && !o.AfterGap && o.Path == "" && related(o)
		}
		if b.Status == state.BackupFailed && slices.ContainsFunc(all[i+1:], ended) ||
			b.Status == state.BackupComplete && slices.ContainsFunc(all[i+1:], kept) && !slices.ContainsFunc(all[:i], kept) {
			ids = append(ids, b.ID)
		}
	}
	return ids
}
