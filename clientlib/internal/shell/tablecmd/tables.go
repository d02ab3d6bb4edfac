package tablecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/clustercmd"
	"pegasus/clientlib/internal/shell/dupcmd"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/proto"
)

func TableCommands(s *cli.Shell) []*cobra.Command {
	return []*cobra.Command{
		lsCommand(s), appCommand(s), createCommand(s), dropCommand(s), recallCommand(s), renameCommand(s),
		compactCommand(s), compactStatusCommand(s), addCompactionCommand(s),
	}
}

// tableStatus are the states that `ls -s` takes.
var tableStatus = map[string]proto.AppStatus{
	"all": proto.AppInvalid, "available": proto.AppAvailable, "creating": proto.AppCreating,
	"dropping": proto.AppDropping, "dropped": proto.AppDropped,
}

func lsCommand(s *cli.Shell) *cobra.Command {
	var all, detailed bool
	var status, pattern, match string
	cmd := s.Command(cli.GroupTables, "ls", "list the tables", func(c *cli.Call, _ []string) error {
		want, ok := tableStatus[status]
		if !ok {
			return cli.Usagef("status %q: want one of %s", status, strings.Join(cli.SortedKeys(tableStatus), ", "))
		}
		if all {
			want = proto.AppInvalid
		}
		how := proto.PMTInvalid
		if pattern != "" {
			if how, ok = cli.MatchTypes[match]; !ok {
				return cli.Usagef("match type %q: want one of %s", match, strings.Join(cli.SortedKeys(cli.MatchTypes), ", "))
			}
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			tables, err := a.ListTables(ctx, want, pattern, how)
			if err != nil {
				return err
			}
			slices.SortFunc(tables, func(x, y proto.AppInfo) int { return cmp.Compare(x.AppID, y.AppID) })
			if c.Compact() {
				return compactList(ctx, c, a, tables, detailed)
			}
			return list(c, ctx, a, tables, detailed)
		})
	})
	f := cmd.Flags()
	f.BoolVarP(&all, "all", "a", false, "include dropped tables")
	f.BoolVarP(&detailed, "detailed", "d", false, "show the health of each table")
	f.StringVarP(&status, "status", "s", "available", strings.Join(cli.SortedKeys(tableStatus), ", "))
	f.StringVarP(&pattern, "app_name_pattern", "p", "", "only tables whose name matches")
	f.StringVarP(&match, "match_type", "m", "anywhere", "how to match the name: "+strings.Join(cli.SortedKeys(cli.MatchTypes), ", "))
	cli.FlagWords(cmd, "status", cli.Choice(cli.SortedKeys(tableStatus)...))
	cli.FlagWords(cmd, "match_type", cli.Choice(cli.SortedKeys(cli.MatchTypes)...))
	return cli.Note(cmd, cli.NoteWatch, cli.NoteCompact)
}

// statusName is the state of a table: AVAILABLE, as the scripts around Apache Pegasus' shell look
// for it. In JSON, which those do not read, it is the word that --status takes.
func statusName(s proto.AppStatus) report.Term {
	name := strings.TrimPrefix(s.String(), "AS_")
	return report.Term{Text: name, JSON: strings.ToLower(name)}
}

func list(c *cli.Call, ctx context.Context, a admin.Admin, tables []proto.AppInfo, detailed bool) error {
	var d report.Doc
	t := d.Table("general_info", "app_id", "status", "app_name", "app_type", "partition_count", "replica_count", "is_stateful",
		"create_time", "drop_time", "drop_expire", "envs_count")
	available := 0
	for i := range tables {
		k := &tables[i]
		if k.Status == proto.AppAvailable {
			available++
			k.DropSecond, k.ExpireSecond = 0, 0 // servers may keep those of a table that was recalled
		}
		t.Row(k.AppID, report.State{Of: k.Status, Script: statusName(k.Status)}, k.AppName, k.AppType, k.PartitionCount, k.MaxReplicaCount, k.IsStateful,
			cli.Second(k.CreateSecond), cli.Second(k.DropSecond), cli.Second(k.ExpireSecond), len(k.Envs))
	}
	sum := clustercmd.Health{}
	if detailed {
		t := d.Table("healthy_info", "app_id", "app_name", "partition_count", "fully_healthy", "unhealthy", "write_unhealthy", "read_unhealthy",
			"redis_layout")
		for i := range tables {
			k := &tables[i]
			if k.Status != proto.AppAvailable {
				continue
			}
			cfg, err := a.Client().QueryConfig(ctx, k.AppName)
			if err != nil {
				return fmt.Errorf("table %s: %w", k.AppName, err)
			}
			h := clustercmd.HealthOf(cfg)
			sum.Add(h)
			t.Row(k.AppID, k.AppName, k.PartitionCount, h.Full, h.Unhealthy, h.Write, h.Read, cmp.Or(k.RedisLayout(), noLayout))
		}
	}
	f := d.Fields("summary").Set("total_app_count", len(tables)).Set("available_app_count", available)
	if detailed {
		f.Set("fully_healthy_partition_count", sum.Full).Set("unhealthy_partition_count", sum.Unhealthy).
			Set("write_unhealthy_partition_count", sum.Write).Set("read_unhealthy_partition_count", sum.Read)
	}
	return c.Print(&d)
}

func appCommand(s *cli.Shell) *cobra.Command {
	var detailed bool
	var names clustercmd.Resolver
	cmd := s.Command(cli.GroupTables, "app <table>", "show a table and where its partitions are", func(c *cli.Call, args []string) error {
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			cfg, err := a.Client().QueryConfig(ctx, args[0])
			if err != nil {
				return err
			}
			return app(c, ctx, args[0], cfg, detailed, &names)
		})
	})
	// admin-cli's table-partitions is `app -d`.
	cmd.Flags().BoolVarP(&detailed, "detailed", "d", false, "show every partition")
	clustercmd.ResolveFlag(cmd, &names)
	cmd.ValidArgsFunction = s.CompleteTable
	return cli.Note(cmd, cli.NoteWatch)
}

func app(c *cli.Call, ctx context.Context, table string, cfg *proto.QueryCfgResponse, detailed bool, names *clustercmd.Resolver) error {
	replicas := int32(0)
	if len(cfg.Partitions) > 0 {
		replicas = cfg.Partitions[0].MaxReplicaCount
	}
	var d report.Doc
	d.Fields("general").Set("app_name", table).Set("app_id", cfg.AppID).Set("partition_count", cfg.PartitionCount).
		Set("max_replica_count", replicas).Set("redis_layout", cmp.Or(cfg.RedisLayout(), noLayout))
	if detailed {
		t := d.Table("replicas", "pidx", "ballot", "replica_count", "primary", "secondaries")
		for i := range cfg.Partitions {
			p := &cfg.Partitions[i]
			primary, others := clustercmd.PrimaryOf(p), clustercmd.SecondariesOf(p)
			n := len(others)
			if primary != "" {
				n++
			}
			for j := range others {
				others[j] = names.Name(ctx, others[j])
			}
			count := report.Mark{Text: fmt.Sprintf("%d/%d", n, p.MaxReplicaCount), Bad: n < int(p.MaxReplicaCount)}
			t.Row(p.PID.Part, int64(p.Ballot), count, cmp.Or(names.Name(ctx, primary), "-"), "["+cli.Joined(others)+"]")
		}
		held := map[string]*clustercmd.Holdings{}
		clustercmd.Tally(held, cfg)
		nodes := d.Table("nodes", "node", "primary", "secondary", "total")
		for _, n := range cli.SortedKeys(held) {
			h := held[n]
			nodes.Row(names.Name(ctx, n), h.Primaries, h.Secondaries, h.Primaries+h.Secondaries)
		}
	}
	h := clustercmd.HealthOf(cfg)
	d.Fields("healthy").Set("fully_healthy_partition_count", h.Full).Set("unhealthy_partition_count", h.Unhealthy).
		Set("write_unhealthy_partition_count", h.Write).Set("read_unhealthy_partition_count", h.Read)
	return c.Print(&d)
}

func createCommand(s *cli.Shell) *cobra.Command {
	var partitions, replicas int32
	var fail, idempotent bool
	var envs []string
	cmd := s.Command(cli.GroupTables, "create <table>", "create a table and wait until it is ready", func(c *cli.Call, args []string) error {
		if err := newName(c, args[0]); err != nil {
			return err
		}
		spec := clientlib.TableSpec{
			Name: args[0], Partitions: partitions, Replicas: replicas, AtomicIdempotent: idempotent, IfMissing: !fail,
		}
		if partitions == 0 || replicas == 0 { // the client would replace them with its defaults
			return cli.Usagef("%d partitions, %d replicas: want at least 1 of each", partitions, replicas)
		}
		if !c.Cmd.Flags().Changed("replica_count") {
			spec.Replicas = 0
		}
		if list := strings.Join(envs, ","); list != "" {
			spec.Envs = map[string]string{}
			for _, e := range strings.Split(list, ",") {
				k, v, ok := strings.Cut(e, "=")
				if !ok || k == "" {
					return cli.Usagef("envs: %q: want KEY=VALUE", e)
				}
				spec.Envs[k] = v
			}
		}
		if spec.Envs[proto.EnvRedisLayout] == proto.LayoutSingle {
			if c.Cmd.Flags().Changed("partition_count") && partitions != 1 {
				return cli.Usagef("a table with %s=%s has one partition", proto.EnvRedisLayout, proto.LayoutSingle)
			}
			spec.Partitions = 1
		} else if partitions == 1 || partitions > 0 && partitions&(partitions-1) != 0 {
			fmt.Fprintf(c.Opt.Err, "warning: newer Go clients of Apache Pegasus cannot open a table with %d partitions, only with 2, 4, 8 and so on\n", partitions)
		}
		client, err := c.Connect()
		if err != nil {
			return err
		}
		ctx, cancel := c.WithTimeout()
		defer cancel()
		// A new table has no more members than servers live, but one that exists already may have
		// lost some.
		members := int(replicas)
		switch alive, err := client.ListNodes(ctx, proto.NodeAlive); {
		case errors.Is(err, proto.ErrACLDeny):
			members = 1 // who may create tables need not see the servers: it is ready when it serves
		case err != nil:
			return err
		default:
			members = min(members, len(alive))
		}
		id, err := client.CreateTable(ctx, spec)
		if err != nil {
			return err
		}
		if cfg, err := client.QueryConfig(ctx, spec.Name); err == nil {
			have := cfg.Partitions[0].MaxReplicaCount
			if members = min(members, int(have)); have < replicas {
				fmt.Fprintf(c.Opt.Err, "note: the replica count is %d, not the usual %d; `set_replica_count` raises it once there are enough servers\n", have, replicas)
			}
		}
		wait, stop := context.WithTimeout(c.Ctx, max(c.Timeout, time.Minute+time.Duration(partitions)*createPerPartition))
		defer stop()
		if err := client.WaitHealthy(wait, spec.Name, members); err != nil {
			return fmt.Errorf("table %s was created with id %d, but is not ready yet: %w", spec.Name, id, err)
		}
		return c.Out.Object(fmt.Sprintf("create table %q succeeded, app_id %d", spec.Name, id), "app_name", spec.Name, "app_id", id)
	})
	f := cmd.Flags()
	f.Int32VarP(&partitions, "partition_count", "p", 4, "number of partitions, a power of two")
	f.Int32VarP(&replicas, "replica_count", "r", 3, "number of replicas per partition; the default is lower in a onebox cluster with fewer servers")
	f.BoolVarP(&fail, "fail_if_exist", "f", false, "fail if the table exists")
	f.BoolVarP(&idempotent, "atomic_idempotent", "i", false, "make atomic writes idempotent before they are replicated")
	f.StringArrayVarP(&envs, "envs", "e", nil, "environment of the table, KEY=VALUE,KEY=VALUE; may be repeated")
	return cmd
}

// newName refuses names of new tables that people would not find again. A table that exists may
// have one: servers of Apache Pegasus take any.
func newName(c *cli.Call, name string) error {
	if err := proto.CheckTableName(name); err != nil {
		return cli.Usagef("%v", err)
	}
	if strings.Trim(strings.TrimSpace(name), "\ufeff") != name {
		return cli.Usagef("table name %q: it begins or ends with white space", name)
	}
	return nil
}

// createPerPartition is how much longer a new table may take for each of its partitions.
const createPerPartition = 200 * time.Millisecond

func dropCommand(s *cli.Shell) *cobra.Command {
	var reserve int64
	cmd := s.Command(cli.GroupTables, "drop <table>", "drop a table", func(c *cli.Call, args []string) error {
		if err := c.Confirm(fmt.Sprintf("Table %s of cluster %s will be dropped.", args[0], named(c))); err != nil {
			return err
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			if err := a.DropTable(ctx, args[0], reserve); errors.Is(err, proto.ErrSplitting) { // the response has no hint
				return fmt.Errorf("table %s is being split (`query_split %[1]s` shows the progress, `restart_split %[1]s` continues a paused split): %w", args[0], err)
			} else if err != nil {
				return err
			}
			return c.Done("drop table %q succeeded", args[0])
		})
	})
	cmd.Flags().Int64VarP(&reserve, "reserve_seconds", "r", 0, "seconds to keep the data, 0 for the default of the cluster")
	cmd.ValidArgsFunction = s.CompleteTable
	return cli.Note(cmd, cli.NoteDanger)
}

// named is the name of the cluster in use, which a question must show.
func named(c *cli.Call) string {
	if _, err := c.Connect(); err != nil {
		return "?"
	}
	return c.ClusterName()
}

// notRecalled adds what the servers leave unsaid: they answer a recall with a code only.
func notRecalled(err error, id int64) error {
	var server *clientlib.ServerError
	if !errors.As(err, &server) || server.Hint != "" {
		return err
	}
	switch server.Code {
	case proto.ErrAppNotExist:
		return fmt.Errorf("there is no table with ID %d, or it has expired: see `ls -a`", id)
	case proto.ErrAppExist:
		return fmt.Errorf("table %d is not dropped: see `ls -a`", id)
	case proto.ErrInvalidParameters:
		return fmt.Errorf("another table has the name: give table %d a new one, `recall %d NEW_NAME`", id, id)
	}
	return err
}

func recallCommand(s *cli.Shell) *cobra.Command {
	return s.Command(cli.GroupTables, "recall <table_id> [new_name]", "restore a dropped table", func(c *cli.Call, args []string) error {
		id, err := strconv.ParseInt(args[0], 10, 32)
		if err != nil || id < 1 {
			return cli.Usagef("app_id %q: want a number above 0, see `ls -a`", args[0])
		}
		name := ""
		if len(args) > 1 {
			if name = args[1]; name != "" { // as it was
				if err := newName(c, name); err != nil {
					return err
				}
			}
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			info, err := a.RecallTable(ctx, int32(id), name)
			if err != nil {
				return notRecalled(err, id)
			}
			return c.Out.Object(fmt.Sprintf("recall table ok, id(%d), name(%s), partition_count(%d)", info.AppID, info.AppName, info.PartitionCount),
				"app_id", info.AppID, "app_name", info.AppName, "partition_count", info.PartitionCount)
		})
	})
}

func renameCommand(s *cli.Shell) *cobra.Command {
	var force bool
	cmd := s.Command(cli.GroupTables, "rename <table> <new_name>", "rename a table", func(c *cli.Call, args []string) error {
		if err := newName(c, args[1]); err != nil {
			return err
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			if err := dupcmd.CheckRename(c, ctx, a, args[0], args[1], force); err != nil {
				return err
			}
			if err := a.RenameTable(ctx, args[0], args[1]); err != nil {
				return err
			}
			if c.Table == args[0] {
				c.Shell.Table = args[1]
			}
			return c.Done("rename table %q to %q succeeded", args[0], args[1])
		})
	})
	cmd.Flags().BoolVar(&force, "force", false, "let a restored table replace one that another cluster duplicates to")
	cmd.ValidArgsFunction = s.CompleteTable
	return cmd
}

func compactCommand(s *cli.Shell) *cobra.Command {
	var level, most int32
	var bottommost bool
	cmd := s.Command(cli.GroupTables, "start_manual_compact <table>", "start a compaction of every replica of a table",
		func(c *cli.Call, args []string) error {
			spec := admin.CompactSpec{Bottommost: bottommost, MaxRunning: most}
			if c.Cmd.Flags().Changed("target_level") {
				spec.TargetLevel = &level
			}
			return c.Ask(func(ctx context.Context, a admin.Admin) error {
				if err := a.StartManualCompact(ctx, args[0], spec); err != nil {
					return err
				}
				return c.Done("compaction of %q started", args[0])
			})
		})
	f := cmd.Flags()
	f.Int32VarP(&level, "target_level", "l", -1, "target level, -1 for automatic")
	f.BoolVarP(&bottommost, "bottommost", "b", false, "rewrite the last level too")
	f.Int32VarP(&most, "max_running_count", "c", 0, "maximum number of replicas compacting at once on a node, 0 for no limit")
	cmd.ValidArgsFunction = s.CompleteTable
	return cmd
}

func compactStatusCommand(s *cli.Shell) *cobra.Command {
	cmd := s.Command(cli.GroupTables, "query_manual_compact <table>", "show the progress of a compaction",
		func(c *cli.Call, args []string) error {
			return c.Ask(func(ctx context.Context, a admin.Admin) error {
				done, err := a.ManualCompactProgress(ctx, args[0])
				if err != nil {
					return err
				}
				return c.Out.Object(fmt.Sprintf("%d%% of the replicas have finished", done), "progress", done)
			})
		})
	cmd.ValidArgsFunction = s.CompleteTable
	return cli.Note(cmd, cli.NoteWatch)
}
