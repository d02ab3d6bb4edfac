package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/proto"
)

// policyCommands are the commands of Apache Pegasus for scheduled backups, with this project's
// extensions.
func policyCommands(s *cli.Shell) []*cobra.Command {
	remove := s.Command(cli.GroupBackup, "remove_backup_policy <name>", "remove a backup policy; its backups stay", func(c *cli.Call, args []string) error {
		if err := c.Confirm(fmt.Sprintf("Backup policy %s will be removed.", args[0])); err != nil {
			return err
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			if err := a.RemoveBackupPolicy(ctx, args[0]); err != nil {
				return err
			}
			return c.Done("backup policy %s is removed", args[0])
		})
	})
	list := s.Command(cli.GroupBackup, "ls_backup_policy", "list the backup policies with their next and last backups", func(c *cli.Call, _ []string) error {
		return printPolicies(c, 0)
	})
	return []*cobra.Command{
		addPolicyCommand(s), cli.Note(list, cli.NoteWatch), queryPolicyCommand(s), modifyPolicyCommand(s), switchPolicyCommand(s, "disable"),
		switchPolicyCommand(s, "enable"), cli.Note(remove, cli.NoteDanger),
	}
}

// policyExtensionFlags are the options of policies that Apache Pegasus does not have.
type policyExtensionFlags struct {
	all, incremental bool
	keepDays         int64
}

func (m *policyExtensionFlags) define(f *pflag.FlagSet) {
	f.BoolVar(&m.all, "all", false, "back up every table that exists at the time, and the state of the cluster")
	f.BoolVar(&m.incremental, "incremental", false, "share files with earlier backups instead of using the layout of Apache Pegasus")
	f.Int64Var(&m.keepDays, "keep_days", 0, "delete backups that are older; the newest always stays. 0: keep any age")
}

// more returns the extension options that were set.
func (m *policyExtensionFlags) more(f *pflag.FlagSet) *proto.PolicyMore {
	out := &proto.PolicyMore{}
	if f.Changed("all") {
		out.AllTables = &m.all
	}
	if f.Changed("incremental") {
		out.Incremental = &m.incremental
	}
	if f.Changed("keep_days") {
		seconds := m.keepDays * 86400
		out.KeepSeconds = &seconds
	}
	return out
}

// tableIDs finds tables by names and ids.
func tableIDs(ctx context.Context, a admin.Admin, list string) (ids []int32, err error) {
	words := strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
	if len(words) > 1 {
		if id, err := tableID(ctx, a, list); err == nil { // the separators are part of a name
			return []int32{id}, nil
		}
	}
	for _, word := range words {
		id, err := tableID(ctx, a, word)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}

func addPolicyCommand(s *cli.Shell) *cobra.Command {
	var r proto.AddBackupPolicyRequest
	var apps string
	var m policyExtensionFlags
	cmd := s.Command(cli.GroupBackup, "add_backup_policy", "schedule regular backups of tables", func(c *cli.Call, _ []string) (err error) {
		if apps == "" && !m.all {
			return cli.Usagef("want tables (-a orders,users) or --all")
		}
		if err := timeOfDay(r.StartTime); err != nil {
			return err
		}
		r.More = m.more(c.Cmd.Flags())
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			if r.AppIDs, err = tableIDs(ctx, a, apps); err != nil {
				return err
			}
			if err := a.AddBackupPolicy(ctx, &r); err != nil {
				return err
			}
			return c.Out.Object("add backup policy succeed, policy_name = "+r.PolicyName, "policy_name", r.PolicyName)
		})
	})
	f := cmd.Flags()
	f.StringVarP(&r.PolicyName, "policy_name", "p", "", "name of the policy")
	f.StringVarP(&r.BackupProviderType, "backup_provider_type", "b", "", "provider")
	f.StringVarP(&apps, "app_ids", "a", "", "names or IDs of the tables, such as orders,users")
	f.Int64VarP(&r.BackupIntervalSeconds, "backup_interval_seconds", "i", 86400, "time between backups, at least a day")
	f.StringVarP(&r.StartTime, "start_time", "s", "24:0", "time of day in the time zone of the meta servers, HOUR:MINUTE; 24:0 is any time")
	f.Int32VarP(&r.BackupHistoryCountToKeep, "backup_history_cnt", "c", 3, "number of backups that are kept")
	m.define(f)
	cli.Needs(cmd, "policy_name", "backup_provider_type")
	return cmd
}

// timeOfDay validates the start time of a policy. The servers would treat an invalid one as "any
// time".
func timeOfDay(text string) error {
	h, m, colon := strings.Cut(text, ":")
	hour, errHour := strconv.ParseUint(h, 10, 8)
	minute, errMinute := strconv.ParseUint(m, 10, 8)
	if !colon || errHour != nil || errMinute != nil || minute > 59 || hour > 24 || hour == 24 && minute > 0 {
		return cli.Usagef("--start_time=%s: want HOUR:MINUTE such as 02:30, or 24:0 for any time", text)
	}
	return nil
}

func queryPolicyCommand(s *cli.Shell) *cobra.Command {
	var names string
	var count int32
	cmd := s.Command(cli.GroupBackup, "query_backup_policy", "show backup policies with their backups", func(c *cli.Call, _ []string) error {
		if count < 1 {
			return cli.Usagef("--backup_info_cnt=%d: want at least 1", count)
		}
		return printPolicies(c, count, strings.FieldsFunc(names, func(r rune) bool { return r == ',' })...)
	})
	cmd.Flags().StringVarP(&names, "policy_name", "p", "", "names, separated by commas")
	cmd.Flags().Int32VarP(&count, "backup_info_cnt", "b", 3, "number of backups shown for each policy")
	cli.Needs(cmd, "policy_name")
	return cli.Note(cmd, cli.NoteWatch)
}

func printPolicies(c *cli.Call, backups int32, names ...string) error {
	return c.Ask(func(ctx context.Context, a admin.Admin) error {
		resp, err := a.BackupPolicies(ctx, backups, names...)
		if err != nil {
			return err
		}
		var d report.Doc
		if backups == 0 {
			t := d.Table("policies", "name", "status", "tables", "provider", "interval", "start_time", "keep", "next", "last_success", "failures", "waiting")
			for i := range resp.Policys {
				p := &resp.Policys[i]
				st := statusOf(p)
				t.Row(p.PolicyName, enabled(p), tablesOf(p), p.BackupProviderType, p.BackupIntervalSeconds+"s", p.StartTime, int(p.BackupHistoryCountToKeep),
					cli.Milli(st.Next), cli.Milli(st.LastGood), st.Failures, cli.OrNil(st.Waiting))
			}
			return c.Print(&d)
		}
		for i := range resp.Policys {
			p := &resp.Policys[i]
			st := statusOf(p)
			f := d.Fields(p.PolicyName).Set("backup_provider_type", p.BackupProviderType).Set("backup_interval", p.BackupIntervalSeconds+"s").
				Set("app_ids", tablesOf(p)).Set("start_time", p.StartTime).Set("status", enabled(p)).
				Set("backup_history_count", int(p.BackupHistoryCountToKeep)).Set("next", cli.Milli(st.Next)).Set("last_success", cli.Milli(st.LastGood)).
				Set("failures", st.Failures).Set("waiting", cli.OrNil(st.Waiting))
			if p.More != nil {
				f.Set("incremental", *p.More.Incremental).Set("keep_time", time.Duration(*p.More.KeepSeconds)*time.Second)
			}
			t := d.Table(p.PolicyName+"_backup_info", "id", "start_time", "end_time", "app_ids")
			for _, b := range resp.BackupInfos[i] {
				t.Row(strconv.FormatInt(b.BackupID, 10), cli.Milli(b.StartTimeMS), cli.Milli(b.EndTimeMS), idSet(b.AppIDs))
			}
		}
		if resp.HintMsg != nil && *resp.HintMsg != "" {
			c.Say(fmt.Errorf("%s", *resp.HintMsg))
		}
		return c.Print(&d)
	})
}

// statusOf never returns nil, although earlier releases send no status.
func statusOf(p *proto.PolicyEntry) *proto.PolicyStatus {
	if p.Status == nil {
		return &proto.PolicyStatus{}
	}
	return p.Status
}

func enabled(p *proto.PolicyEntry) report.Mark {
	if p.IsDisable {
		return report.Bad("disabled")
	}
	return report.Good("enabled")
}

func tablesOf(p *proto.PolicyEntry) string {
	if p.More != nil && *p.More.AllTables {
		return "all"
	}
	return idSet(p.AppIDs)
}

func idSet(ids map[int32]struct{}) string {
	var list []string
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		list = append(list, strconv.Itoa(int(id)))
	}
	return "{" + strings.Join(list, ", ") + "}"
}

// modify sends a change and prints the result in the wording of Apache Pegasus' shell.
func modify(c *cli.Call, what string, r *proto.ModifyBackupPolicyRequest) error {
	return c.Ask(func(ctx context.Context, a admin.Admin) error {
		hint, err := a.ModifyBackupPolicy(ctx, r)
		if err != nil {
			return err
		}
		text := what + " result: ERR_OK"
		if hint != "" {
			text += "\n" + hint
		}
		return c.Out.Object(text, "policy_name", r.PolicyName, "hint", hint)
	})
}

func modifyPolicyCommand(s *cli.Shell) *cobra.Command {
	var r proto.ModifyBackupPolicyRequest
	var add, remove, at string
	var interval int64
	var keep int32
	var m policyExtensionFlags
	cmd := s.Command(cli.GroupBackup, "modify_backup_policy", "change a backup policy", func(c *cli.Call, _ []string) error {
		if c.Cmd.Flags().Changed("start_time") {
			if err := timeOfDay(at); err != nil {
				return err
			}
		}
		err := c.Ask(func(ctx context.Context, a admin.Admin) (err error) {
			if r.AddAppIDs, err = tableIDs(ctx, a, add); err == nil {
				r.RemovalAppIDs, err = tableIDs(ctx, a, remove)
			}
			return err
		})
		if err != nil {
			return err
		}
		f := c.Cmd.Flags()
		if f.Changed("backup_interval_seconds") {
			r.NewBackupIntervalSec = &interval
		}
		if f.Changed("backup_history_count") {
			r.BackupHistoryCountToKeep = &keep
		}
		if f.Changed("start_time") {
			r.StartTime = &at
		}
		r.More = m.more(f)
		return modify(c, "Modify policy", &r)
	})
	f := cmd.Flags()
	f.StringVarP(&r.PolicyName, "policy_name", "p", "", "name of the policy")
	f.StringVarP(&add, "add_app", "a", "", "names or IDs of tables to add")
	f.StringVarP(&remove, "remove_app", "r", "", "names or IDs of tables to remove")
	f.Int64VarP(&interval, "backup_interval_seconds", "i", 0, "time between backups, at least a day")
	f.Int32VarP(&keep, "backup_history_count", "c", 0, "number of backups that are kept")
	f.StringVarP(&at, "start_time", "s", "", "time of day in the time zone of the meta servers, HOUR:MINUTE; 24:0 is any time")
	m.define(f)
	cli.Needs(cmd, "policy_name")
	return cmd
}

func switchPolicyCommand(s *cli.Shell, action string) *cobra.Command {
	var name string
	var force bool
	short := "enable a backup policy"
	if action == "disable" {
		short = "disable a backup policy"
	}
	cmd := s.Command(cli.GroupBackup, action+"_backup_policy", short, func(c *cli.Call, _ []string) error {
		disable := action == "disable"
		r := &proto.ModifyBackupPolicyRequest{PolicyName: name, IsDisable: &disable}
		if force {
			r.ForceDisable = &force
		}
		err := modify(c, action+" policy", r)
		if disable && !force {
			explainBusyPolicy(err)
		}
		return err
	})
	cmd.Flags().StringVarP(&name, "policy_name", "p", "", "name of the policy")
	if action == "disable" {
		cmd.Flags().BoolVarP(&force, "force", "f", false, "disable it even during a backup, which continues")
	}
	cli.Needs(cmd, "policy_name")
	return cmd
}

// explainBusyPolicy adds the cause to a refusal to disable a policy. Like Apache Pegasus the server
// gives none, and the general advice for ERR_BUSY is about throttling.
func explainBusyPolicy(err error) {
	var refusal *clientlib.ServerError
	if errors.As(err, &refusal) && refusal.Code == proto.ErrBusy && refusal.Hint == "" {
		refusal.Hint = "a policy cannot be disabled during its backup; wait for the backup, which `jobs` shows, or pass --force"
	}
}
