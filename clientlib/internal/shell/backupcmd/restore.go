package backupcmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/jobcmd"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/proto"
)

// source holds the options that select a backup and a table in it. Omitted values are looked up.
type source struct {
	cluster, policy, table, provider, newName, path string
	clusterUUID                                     string
	tableID                                         int32
	backup                                          int64
	skip, envs                                      bool
	all, tablesOnly                                 bool
	exclude                                         []string
	partitions                                      int32
	moment                                          string
	until                                           time.Time // the parsed moment; zero if there is none
	latest                                          bool      // the last moment up to until that all tables share is wanted
}

// layouts are the accepted formats of --time. Without a zone, local time applies.
var layouts = []string{time.RFC3339, "2006-01-02T15:04:05", time.DateTime, "2006-01-02T15:04", "2006-01-02 15:04"}

// latestMoment is the value of --time that has the restore search backwards from now.
const latestMoment = "latest"

func parseMoment(text string, now time.Time) (time.Time, error) {
	if text == latestMoment {
		return now.Truncate(time.Microsecond), nil
	}
	for _, layout := range layouts {
		at, err := time.ParseInLocation(layout, strings.TrimSpace(text), now.Location())
		if err != nil {
			continue
		}
		if at.After(now) {
			return at, cli.Usagef("--time=%s: this is in the future", text)
		}
		return at, nil
	}
	return time.Time{}, cli.Usagef("--time=%s: want a time such as %s", text, now.Format(layouts[1]))
}

func restoreCommand(s *cli.Shell) *cobra.Command {
	var r source
	var dryRun, wait bool
	cmd := s.Command(cli.GroupBackup, "restore", "restore a table from a backup, or all its tables with --all", func(c *cli.Call, _ []string) error {
		if r.all && (r.table != "" || r.tableID != 0 || r.newName != "" || r.partitions != 0) {
			return cli.Usagef("--all restores every table as it was: it cannot be combined with options for a single table")
		}
		if !r.all && (r.tablesOnly || len(r.exclude) > 0) {
			return cli.Usagef("--exclude and --tables_only need --all")
		}
		if r.moment != "" {
			if r.backup != 0 {
				return cli.Usagef("--time finds the backup by itself: leave out --timestamp")
			}
			var err error
			if r.until, err = parseMoment(r.moment, time.Now()); err != nil {
				return err
			}
			r.latest = r.moment == latestMoment
		}
		if r.clusterUUID != "" && r.provider == "" {
			return cli.Usagef("--old_cluster_uuid: name the provider with -b")
		}
		return restore(c, &r, dryRun, wait)
	})
	cmd.Aliases = append(cmd.Aliases, "restore_app", "restore-app")
	f := cmd.Flags()
	f.StringVarP(&r.cluster, "old_cluster_name", "c", "", "directory of the cluster at the provider (its backup.root); by default that of this cluster")
	f.StringVar(&r.clusterUUID, "old_cluster_uuid", "", "cluster to restore from, if several have backups in that directory; ls_backups PROVIDER shows it")
	f.StringVarP(&r.policy, "old_policy_name", "p", "", "backup policy; only needed for backups made by Apache Pegasus before 2.2")
	f.StringVarP(&r.table, "old_app_name", "a", "", "table in the backup; may be left out if it is the only one")
	f.Int32VarP(&r.tableID, "old_app_id", "i", 0, "ID of the table in the backup")
	f.Int64VarP(&r.backup, "timestamp", "t", 0, "backup ID; by default the newest complete backup of the table")
	f.StringVarP(&r.provider, "backup_provider_type", "b", "", "provider; needed for backups that `ls_backups` does not list")
	f.StringVarP(&r.newName, "new_app_name", "n", "", "name of the new table; by default the old one")
	f.BoolVarP(&r.skip, "skip_bad_partition", "s", false, "leave damaged partitions empty instead of failing, which can tear transactions")
	f.StringVarP(&r.path, "restore_path", "r", "", "parent of the cluster's directory at the provider")
	f.Int32Var(&r.partitions, "partition_count", 0, "number of partitions of the new table; by default as before")
	f.StringVar(&r.moment, "time", "", "restore the state of this moment, such as 2026-12-01T10:15:00, or with latest the last one that all tables share; the log must have been archived (backup.archive)")
	f.BoolVar(&r.envs, "keep_envs", false, "restore the table environments too")
	f.BoolVar(&r.all, "all", false, "restore all tables with their environments, and the users, grants, options and backup policies of the cluster")
	f.StringSliceVar(&r.exclude, "exclude", nil, "with --all: tables to leave out, such as stat,temp")
	f.BoolVar(&r.tablesOnly, "tables_only", false, "with --all: leave out users, grants, options and backup policies")
	f.BoolVar(&dryRun, "dry_run", false, "check everything and print the plan, but restore nothing")
	f.BoolVarP(&wait, "wait", "w", false, "wait until everything is restored")
	return cmd
}

func (r *source) name() string {
	if r.newName != "" {
		return r.newName
	}
	return r.table
}

func (r *source) has(b *proto.BackupView) bool {
	for i := range b.Tables {
		if r.matches(b, i) {
			return true
		}
	}
	return r.table == "" && r.tableID == 0
}

// matches reports whether table i of a backup is the one that the user named.
func (r *source) matches(b *proto.BackupView, i int) bool {
	return (r.table == "" || r.table == b.Tables[i]) && (r.tableID == 0 || r.tableID == b.TableIDs[i])
}

// root is the directory that the user has named, or "".
func (r *source) root() string { return strings.Trim(r.path+"/"+r.cluster, "/") }

// find returns the candidate backups, newest first. If the user named a provider, the meta server
// searches there, so the backups need not be in the cluster's list.
func (r *source) find(ctx context.Context, a admin.Admin) (history []proto.BackupView, err error) {
	if r.provider != "" {
		history, err = a.BackupsAt(ctx, r.provider, r.root())
	} else {
		history, err = a.Backups(ctx)
	}
	if err == nil {
		err = r.followRenames(ctx, a, history)
	}
	return history, err
}

// followRenames selects a table by its ID if no backup from before the moment has its present name.
func (r *source) followRenames(ctx context.Context, a admin.Admin, all []proto.BackupView) error {
	usable := func(b proto.BackupView) bool { return b.Status == "complete" && r.precedes(&b) }
	if r.until.IsZero() || r.table == "" || r.tableID != 0 || r.clusterUUID != "" ||
		slices.ContainsFunc(all, func(b proto.BackupView) bool { return usable(b) && r.has(&b) }) {
		return nil
	}
	tables, err := a.ListTables(ctx, proto.AppAvailable, "", proto.PMTInvalid)
	at := slices.IndexFunc(tables, func(t proto.AppInfo) bool { return t.AppName == r.table })
	if err != nil || at < 0 {
		return err
	}
	for _, id := range append([]int32{tables[at].AppID}, proto.PredecessorsOf(tables[at].Envs)...) {
		if slices.ContainsFunc(all, func(b proto.BackupView) bool { return usable(b) && !isForeign(&b) && slices.Contains(b.TableIDs, id) }) {
			r.newName, r.table, r.tableID = r.name(), "", id
			break
		}
	}
	return nil
}

func (r *source) notFound() error {
	where := "in the list of the cluster; name a provider with -b to look there"
	if r.provider != "" {
		where = "at provider " + r.provider
		if r.root() != "" {
			where += " in " + r.root()
		}
	}
	if r.clusterUUID != "" {
		where += " from cluster " + r.clusterUUID
	}
	if r.backup != 0 {
		return fmt.Errorf("there is no backup %d %s", r.backup, where)
	}
	what := "complete backup"
	if r.table != "" {
		what += fmt.Sprintf(" of table %q", r.table)
	} else if r.tableID != 0 {
		what += fmt.Sprintf(" of table %d", r.tableID)
	}
	return fmt.Errorf("there is no %s %s", what, where)
}

// pick returns the newest matching backup, or nil; all is sorted newest first. A point-in-time
// restore prefers a backup from before that time, because the name may belong to another table now.
func (r *source) pick(all []proto.BackupView) (*proto.BackupView, error) {
	var some *proto.BackupView
	for i := range all {
		b := &all[i]
		switch {
		case !r.inScope(b):
		case r.backup == 0 && (b.Status != "complete" || !r.has(b)):
		case !r.has(b):
			return nil, fmt.Errorf("backup %d has no such table; it has %s", b.ID, cli.Joined(b.Tables))
		case r.backup == 0 && !r.fitsBest(b):
			if some == nil || !r.precedes(some) && r.precedes(b) {
				some = b
			}
		default:
			return b, nil
		}
	}
	return some, nil
}

// inScope reports whether a backup has the ID, directory and policy that the user has named.
func (r *source) inScope(b *proto.BackupView) bool {
	return (r.backup == 0 || b.ID == r.backup) && (r.policy == "" || b.Policy == r.policy || b.Policy == "") &&
		(r.provider != "" || r.root() == "" || strings.HasPrefix(b.Root+"/", r.root()+"/"))
}

// whole reports whether the restore builds on a backup of the whole cluster, if there is one.
func (r *source) whole() bool { return r.all && r.policy == "" }

// precedes reports whether a backup began before the moment that is wanted, if there is one.
func (r *source) precedes(b *proto.BackupView) bool {
	return r.until.IsZero() || b.ID < r.until.UnixMilli()
}

func (r *source) fitsBest(b *proto.BackupView) bool {
	return r.precedes(b) && (b.Cluster || !r.whole())
}

// choose fills in the name and ID of the table.
func (r *source) choose(b *proto.BackupView) error {
	if r.table == "" && r.tableID == 0 && len(b.Tables) != 1 {
		return cli.Usagef("backup %d has %d tables: name one with -a, or restore all with --all. They are %s", b.ID, len(b.Tables), cli.Joined(b.Tables))
	}
	for i := range b.Tables {
		if r.matches(b, i) {
			r.table, r.tableID = b.Tables[i], b.TableIDs[i]
			return nil
		}
	}
	return cli.Usagef("backup %d has no table %s with ID %d", b.ID, r.table, r.tableID)
}

// followRestore waits until tables are restored.
func followRestore(c *cli.Call, tables ...string) error {
	var jobs []admin.Job
	if err := c.Ask(func(ctx context.Context, a admin.Admin) (err error) {
		jobs, err = a.Jobs(ctx)
		return err
	}); err != nil {
		return err
	}
	var last []admin.Job
	for _, t := range tables {
		for i := range jobs { // newest first, so the first match is ours
			if jobs[i].Kind != "restore" || jobs[i].Table != t {
				continue
			}
			if err := jobcmd.Await(c, &jobs[i], true); err != nil {
				return err
			}
			last = append(last, jobs[i])
			break
		}
	}
	if err := jobcmd.PrintJobs(c, last); err != nil {
		return err
	}
	for i := range last {
		if last[i].Status != "done" {
			return fmt.Errorf("table %s: %s", last[i].Table, jobcmd.OutcomeOf(&last[i]))
		}
	}
	return nil
}

func restoreStatusCommand(s *cli.Shell) *cobra.Command {
	var detailed bool
	cmd := s.Command(cli.GroupBackup, "query_restore_status <table|id>", "show the progress of a restore", func(c *cli.Call, args []string) error {
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			id, err := tableID(ctx, a, args[0])
			if err != nil {
				return err
			}
			resp, err := a.RestoreStatus(ctx, id)
			if err != nil {
				return err
			}
			sum := int32(0)
			for _, p := range resp.RestoreProgress {
				sum += p
			}
			percent := int(sum) / max(1, 10*len(resp.RestoreProgress))
			if !detailed {
				return c.Out.Object(fmt.Sprintf("the overall progress of restore is %d%%", percent), "progress", percent)
			}
			var d report.Doc
			t := d.Table("partitions", "pid", "progress(%)", "restore_status")
			for i, p := range resp.RestoreProgress {
				t.Row(i, strconv.FormatFloat(float64(p)/10, 'f', 1, 64), restoreWord(resp.RestoreStatus[i], p))
			}
			d.Fields("restore").Set("app_id", int(id)).Set("overall_progress", percent)
			return c.Print(&d)
		})
	})
	cmd.Flags().BoolVarP(&detailed, "detailed", "d", false, "show each partition")
	cmd.ValidArgsFunction = s.CompleteTable
	return cli.Note(cmd, cli.NoteWatch)
}

func restoreWord(err proto.ErrCode, progress int32) report.Mark {
	switch {
	case err == proto.ErrIgnoreBadData:
		return report.Bad("skip")
	case err != proto.ErrOK:
		return report.Bad("unknown")
	case progress < 1000:
		return report.Good("ongoing")
	}
	return report.Good("ok")
}
