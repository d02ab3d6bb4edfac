package backupcmd

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/jobcmd"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/proto"
)

// BackupCommands returns the commands that create, list and restore backups.
func BackupCommands(s *cli.Shell) []*cobra.Command {
	list := s.Command(cli.GroupBackup, "ls_backups [provider] [root]", "list the backups of the cluster, or those at a provider", func(c *cli.Call, args []string) error {
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			all, err := a.Backups(ctx)
			if len(args) > 0 {
				all, err = a.BackupsAt(ctx, args[0], strings.Join(args[1:], ""))
			}
			if err != nil {
				return err
			}
			return printBackups(c, all)
		})
	})
	remove := s.Command(cli.GroupBackup, "remove_backup <backup_id>", "delete a backup, except for files that other backups need", func(c *cli.Call, args []string) error {
		id, err := backupID(args[0])
		if err != nil {
			return err
		}
		if err := c.Confirm(fmt.Sprintf("Backup %d will be deleted.", id)); err != nil {
			return err
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			if err := a.RemoveBackup(ctx, id); err != nil {
				return err
			}
			return c.Done("backup %d is being deleted", id)
		})
	})
	return append([]*cobra.Command{
		backupCommand(s), cli.Note(list, cli.NoteWatch), cli.Note(remove, cli.NoteDanger), backupStatusCommand(s), restoreCommand(s), restoreStatusCommand(s),
	}, policyCommands(s)...)
}

func backupCommand(s *cli.Shell) *cobra.Command {
	var all, wait bool
	var incremental string
	cmd := s.Command(cli.GroupBackup, "backup [table|id,...] <provider> [path]", "back up tables, or with --all the whole cluster", func(c *cli.Call, args []string) error {
		var o admin.BackupOptions
		yes := incremental == "yes"
		switch incremental {
		case "":
		case "yes", "no":
			o.Incremental = &yes
		default:
			return cli.Usagef("--incremental=%s: want yes or no", incremental)
		}
		names := ""
		if !all {
			if len(args) < 2 {
				return cli.Usagef("want the tables and the provider, or --all and the provider")
			}
			names, args = args[0], args[1:]
		}
		if len(args) > 2 {
			return cli.Usagef("%q: too many arguments", args[2])
		}
		o.Path = strings.Join(args[1:], "")
		var job admin.Job
		var b proto.BackupView
		err := c.Ask(func(ctx context.Context, a admin.Admin) error {
			tables, err := tableNames(ctx, a, names)
			if err == nil {
				job, b, err = a.Backup(ctx, args[0], tables, o)
			}
			return err
		})
		if err != nil {
			return err
		}
		if wait {
			return followBackup(c, &job, b.ID)
		}
		return c.Out.Object(fmt.Sprintf("backup %d has started; `job %d` shows its progress", b.ID, job.ID), "backup_id", b.ID, "job", job.ID)
	})
	f := cmd.Flags()
	f.BoolVar(&all, "all", false, "all tables, and the state of the cluster")
	f.StringVar(&incremental, "incremental", "", "yes: share files with earlier backups; no: the layout of Apache Pegasus")
	f.BoolVarP(&wait, "wait", "w", false, "wait for the backup to finish")
	cmd.ValidArgsFunction = s.CompleteTable
	return cmd
}

// followBackup waits for the end of a backup and shows it then.
func followBackup(c *cli.Call, job *admin.Job, id int64) error {
	if err := jobcmd.Await(c, job, true); err != nil {
		return err
	}
	var all []proto.BackupView
	if err := c.Ask(func(ctx context.Context, a admin.Admin) (err error) {
		all, err = a.Backups(ctx)
		return err
	}); err != nil {
		return err
	}
	if err := printBackups(c, slices.DeleteFunc(all, func(b proto.BackupView) bool { return b.ID != id })); err != nil {
		return err
	}
	if job.Status != "done" {
		return fmt.Errorf("backup %d: %s %s", id, job.Status, job.Reason)
	}
	return nil
}

// tableNames resolves a comma-separated list of table names and IDs to names. A list that is the
// name of a table means that table.
func tableNames(ctx context.Context, a admin.Admin, list string) (names []string, err error) {
	var tables []proto.AppInfo
	for _, word := range strings.Split(list, ",") {
		id, notNumber := strconv.ParseInt(word, 10, 32)
		if word == "" {
			continue
		}
		if tables == nil {
			if tables, err = a.ListTables(ctx, proto.AppAvailable, "", proto.PMTInvalid); err != nil {
				return nil, err
			}
		}
		if hasTable(tables, list) {
			return []string{list}, nil
		}
		name := word
		for i := range tables {
			if tables[i].AppName == word {
				name = word
				break
			}
			if notNumber == nil && tables[i].AppID == int32(id) {
				name = tables[i].AppName
			}
		}
		names = append(names, name)
	}
	return names, nil
}

func hasTable(tables []proto.AppInfo, name string) bool {
	return slices.ContainsFunc(tables, func(t proto.AppInfo) bool { return t.AppName == name })
}

// tableID finds a table by name or id; an id need not exist any more.
func tableID(ctx context.Context, a admin.Admin, word string) (int32, error) {
	tables, err := a.ListTables(ctx, proto.AppAvailable, "", proto.PMTInvalid)
	if err != nil {
		return 0, err
	}
	for i := range tables {
		if tables[i].AppName == word {
			return tables[i].AppID, nil
		}
	}
	id, err := strconv.ParseInt(word, 10, 32)
	if err != nil || id < 1 {
		return 0, cli.UsageError{Err: cli.MissingTableError(word)}
	}
	return int32(id), nil
}

func backupID(arg string) (int64, error) {
	id, err := strconv.ParseInt(arg, 10, 64)
	if err != nil || id < 1 {
		return 0, cli.Usagef("backup %q: want a backup ID, see `ls_backups`", arg)
	}
	return id, nil
}

func backupMark(status string) report.Mark {
	return report.Mark{Text: status, Bad: status == "failed" || status == "incomplete"}
}

func printBackups(c *cli.Call, all []proto.BackupView) error {
	var d report.Doc
	columns := []string{"backup_id", "status", "tables", "cluster", "policy", "provider", "root", "started", "ended", "bytes", "sent", "reason"}
	foreign := slices.ContainsFunc(all, func(b proto.BackupView) bool { return isForeign(&b) })
	if foreign {
		columns = append(columns, "origin", "cluster_uuid")
	}
	t := d.Table("backups", columns...)
	for i := range all {
		b := &all[i]
		size, sent := any(b.Bytes), any(b.Sent)
		if b.Status == "complete" && b.Bytes == 0 { // a table is never empty on disk, so the size is unknown
			size, sent = nil, nil
		}
		policy := b.Policy
		if b.AfterGap {
			policy = "(archive gap)" // not a valid name
		}
		row := []any{
			strconv.FormatInt(b.ID, 10), backupMark(b.Status), cli.Joined(b.Tables), b.Cluster, cli.OrNil(policy), b.Provider, b.Root, cli.Milli(b.ID), cli.Milli(b.Ended),
			size, sent, cli.OrNil(b.Reason),
		}
		if foreign {
			row = append(row, b.Origin, clusterOfBackup(b))
		}
		t.Row(row...)
	}
	return c.Print(&d)
}

func backupStatusCommand(s *cli.Shell) *cobra.Command {
	cmd := s.Command(cli.GroupBackup, "query_backup_status <table|id> [backup_id]", "show the one-time backups of a table", func(c *cli.Call, args []string) error {
		var id int64
		if len(args) > 1 {
			var err error
			if id, err = backupID(args[1]); err != nil {
				return err
			}
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			table, err := tableID(ctx, a, args[0])
			if err != nil {
				return err
			}
			resp, err := a.BackupStatus(ctx, table, id)
			if err != nil {
				return err
			}
			var d report.Doc
			t := d.Table("backups", "backup_id", "app_name", "status", "started", "ended", "provider", "path")
			for i := range resp.BackupItems {
				b := &resp.BackupItems[i]
				status := "running"
				if b.IsBackupFailed {
					status = "failed"
				} else if b.EndTimeMS > 0 {
					status = "complete"
				}
				t.Row(strconv.FormatInt(b.BackupID, 10), b.AppName, backupMark(status), cli.Milli(b.StartTimeMS), cli.Milli(b.EndTimeMS), b.BackupProviderType, cli.OrNil(b.BackupPath))
			}
			return c.Print(&d)
		})
	})
	cmd.ValidArgsFunction = s.CompleteTable
	return cli.Note(cmd, cli.NoteWatch)
}
