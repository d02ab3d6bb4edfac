package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/spf13/cobra"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/proto"
)

// NodeCommands ask single replica servers. Names and options are those of Apache Pegasus' shell and admin-cli.
func NodeCommands(s *cli.Shell) []*cobra.Command {
	return []*cobra.Command{
		diskCapacityCommand(s), diskReplicaCommand(s), diskMigrateCommand(s), diskBalanceCommand(s), addDiskCommand(s),
		replicasCommand(s), hotkeyCommand(s), serverConfigCommand(s), dataVersionCommand(s),
	}
}

// nodeFlag adds -n, the node that a command is for.
func nodeFlag(s *cli.Shell, cmd *cobra.Command, node *string, usage string, needed bool) {
	cmd.Flags().StringVarP(node, "node", "n", "", usage)
	cli.FlagWords(cmd, "node", s.CompleteNodes)
	if needed {
		cli.Needs(cmd, "node")
	}
}

// nodesOrAll is the node given, or all that live.
func nodesOrAll(ctx context.Context, a admin.Admin, node string) ([]string, error) {
	if node != "" {
		return []string{node}, nil
	}
	list, err := a.ListNodes(ctx, proto.NodeAlive)
	out := make([]string, 0, len(list))
	for i := range list {
		out = append(out, cli.NodeAddress(&list[i]))
	}
	return out, err
}

// disks asks the nodes for their disks; a node that does not answer fails the command.
func disks(ctx context.Context, a admin.Admin, nodes []string, table string) ([]*proto.QueryDiskInfoResponse, error) {
	var failed error
	type answer struct {
		info *proto.QueryDiskInfoResponse
		err  error
	}
	out := make([]*proto.QueryDiskInfoResponse, 0, len(nodes))
	for i, r := range each(nodes, func(n string) answer {
		info, err := a.DiskInfo(ctx, n, table)
		return answer{info, err}
	}) {
		if r.err != nil {
			failed = errors.Join(failed, fmt.Errorf("node %s: %w", nodes[i], r.err))
		}
		out = append(out, r.info)
	}
	return out, failed
}

func members(m map[int32]map[proto.GPID]struct{}) []proto.GPID {
	var out []proto.GPID
	for _, set := range m {
		out = slices.AppendSeq(out, maps.Keys(set))
	}
	slices.SortFunc(out, proto.GPID.Compare)
	return out
}

func diskCapacityCommand(s *cli.Shell) *cobra.Command {
	var node string
	cmd := s.Command(cli.GroupNodes, "disk_capacity", "show the space and replica count of each data directory", func(c *cli.Call, _ []string) error {
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			nodes, err := nodesOrAll(ctx, a, node)
			if err != nil {
				return err
			}
			infos, err := disks(ctx, a, nodes, "")
			if err != nil {
				return err
			}
			var d report.Doc
			t := d.Table("disks", "node", "tag", "dir", "capacity_mb", "available_mb", "used_percent", "primaries", "secondaries")
			for i, info := range infos {
				for j := range info.DiskInfos {
					k := &info.DiskInfos[j]
					used := 100 * float64(k.DiskCapacityMB-k.DiskAvailableMB) / math.Max(float64(k.DiskCapacityMB), 1)
					t.Row(nodes[i], k.Tag, k.FullDir, k.DiskCapacityMB, k.DiskAvailableMB, used,
						len(members(k.HoldingPrimaryReplicas)), len(members(k.HoldingSecondaryReplicas)))
				}
			}
			return c.Print(&d)
		})
	})
	nodeFlag(s, cmd, &node, "this node only", false)
	return cli.Note(cmd, cli.NoteWatch)
}

func diskReplicaCommand(s *cli.Shell) *cobra.Command {
	var node, table string
	cmd := s.Command(cli.GroupNodes, "disk_replica", "list the replicas in each data directory", func(c *cli.Call, _ []string) error {
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			nodes, err := nodesOrAll(ctx, a, node)
			if err != nil {
				return err
			}
			infos, err := disks(ctx, a, nodes, table)
			if err != nil {
				return err
			}
			var d report.Doc
			t := d.Table("replicas", "node", "tag", "gpid", "role")
			for i, info := range infos {
				for j := range info.DiskInfos {
					k := &info.DiskInfos[j]
					for _, g := range members(k.HoldingPrimaryReplicas) {
						t.Row(nodes[i], k.Tag, g.String(), "primary")
					}
					for _, g := range members(k.HoldingSecondaryReplicas) {
						t.Row(nodes[i], k.Tag, g.String(), "secondary")
					}
				}
			}
			return c.Print(&d)
		})
	})
	nodeFlag(s, cmd, &node, "this node only", false)
	cmd.Flags().StringVarP(&table, "table", "t", "", "this table only")
	cli.FlagWords(cmd, "table", s.CompleteTables)
	return cli.Note(cmd, cli.NoteWatch)
}

func diskMigrateCommand(s *cli.Shell) *cobra.Command {
	var gpid, node, from, to string
	cmd := s.Command(cli.GroupNodes, "disk_migrate", "move a secondary to another data directory on the same node", func(c *cli.Call, _ []string) error {
		g, err := parseGPID(gpid)
		if err != nil {
			return err
		}
		if err := c.Permit("The replica of partition %v on node %s will move from disk %s to %s.", g, node, from, to); err != nil {
			return err
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			if err := a.MigrateDisk(ctx, node, g, from, to); err != nil {
				return err
			}
			return c.Done("moving %v from %s to %s", g, from, to)
		})
	})
	f := cmd.Flags()
	f.StringVarP(&gpid, "gpid", "g", "", "partition, APP_ID.INDEX")
	f.StringVarP(&from, "from", "f", "", "tag of the source directory")
	f.StringVarP(&to, "to", "t", "", "tag of the destination directory")
	nodeFlag(s, cmd, &node, "node", true)
	cli.Needs(cmd, "gpid", "from", "to")
	return cli.Note(cmd, cli.NoteDanger)
}

// diskMove is one step of disk_balance.
type diskMove struct {
	gpid     proto.GPID
	from, to string
}

// planDisks moves secondaries from the fullest directory to the emptiest until their numbers of replicas differ by one
// at most: replicas of one cluster are of like size, and their sizes are not known here.
func planDisks(info *proto.QueryDiskInfoResponse) []diskMove {
	type load struct {
		tag       string
		count     int
		secondary []proto.GPID
	}
	var loads []load
	for i := range info.DiskInfos {
		k := &info.DiskInfos[i]
		second := members(k.HoldingSecondaryReplicas)
		loads = append(loads, load{k.Tag, len(members(k.HoldingPrimaryReplicas)) + len(second), second})
	}
	var moves []diskMove
	for len(loads) > 1 {
		slices.SortStableFunc(loads, func(a, b load) int { return cmp.Compare(a.count, b.count) })
		low, high := &loads[0], &loads[len(loads)-1]
		if high.count-low.count <= 1 || len(high.secondary) == 0 {
			return moves
		}
		last := len(high.secondary) - 1
		moves = append(moves, diskMove{high.secondary[last], high.tag, low.tag})
		high.secondary = high.secondary[:last]
		high.count--
		low.count++
	}
	return moves
}

func diskBalanceCommand(s *cli.Shell) *cobra.Command {
	var node string
	var plan bool
	cmd := s.Command(cli.GroupNodes, "disk_balance", "balance the replicas of a node across its data directories",
		func(c *cli.Call, _ []string) error {
			if !plan {
				if err := c.Permit("Replicas on node %s will move between its disks; --plan shows which.", node); err != nil {
					return err
				}
			}
			return c.Ask(func(ctx context.Context, a admin.Admin) error {
				info, err := a.DiskInfo(ctx, node, "")
				if err != nil {
					return err
				}
				var d report.Doc
				t := d.Table("moves", "gpid", "from", "to")
				for _, m := range planDisks(info) {
					if !plan {
						if err := a.MigrateDisk(ctx, node, m.gpid, m.from, m.to); err != nil {
							return errors.Join(c.Print(&d), fmt.Errorf("%v from %s to %s: %w", m.gpid, m.from, m.to, err))
						}
					}
					t.Row(m.gpid.String(), m.from, m.to)
				}
				return c.Print(&d)
			})
		})
	nodeFlag(s, cmd, &node, "node", true)
	cmd.Flags().BoolVar(&plan, "plan", false, "only show what would be moved")
	return cli.Note(cmd, cli.NoteDanger)
}

func addDiskCommand(s *cli.Shell) *cobra.Command {
	var node, list string
	cmd := s.Command(cli.GroupNodes, "add_disk", "add data directories to a node", func(c *cli.Call, _ []string) error {
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			if err := a.AddDisks(ctx, node, list); err != nil {
				return err
			}
			return c.Done("node %s now uses %s; add that to node.data_dirs in its configuration too, or its replicas are missing after a restart", node, list)
		})
	})
	nodeFlag(s, cmd, &node, "node", true)
	cmd.Flags().StringVarP(&list, "disks", "d", "", "TAG:DIR,TAG:DIR; directories must be empty")
	cli.Needs(cmd, "disks")
	return cmd
}

func replicasCommand(s *cli.Shell) *cobra.Command {
	cmd := s.Command(cli.GroupNodes, "replicas <node>", "list the replicas on a node with their ballots and decrees", func(c *cli.Call, args []string) error {
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			list, err := a.ReplicaInfo(ctx, args[0])
			if err != nil {
				return err
			}
			slices.SortFunc(list, func(x, y proto.ReplicaInfo) int { return x.PID.Compare(y.PID) })
			var d report.Doc
			t := d.Table("replicas", "gpid", "status", "ballot", "committed", "prepared", "durable", "disk")
			for i := range list {
				r := &list[i]
				t.Row(r.PID.String(), report.StateOf(r.Status), int64(r.Ballot), int64(r.LastCommittedDecree), int64(r.LastPreparedDecree),
					int64(r.LastDurableDecree), r.DiskTag)
			}
			return c.Print(&d)
		})
	})
	cmd.ValidArgsFunction = s.CompleteNode
	return cli.Note(cmd, cli.NoteWatch)
}

var (
	hotkeyTypes   = map[string]proto.HotkeyType{"read": proto.HotkeyRead, "write": proto.HotkeyWrite}
	hotkeyActions = map[string]proto.DetectAction{"start": proto.DetectStart, "stop": proto.DetectStop, "query": proto.DetectQuery}
)

func hotkeyCommand(s *cli.Shell) *cobra.Command {
	var app, part int32
	var kind, act, address string
	cmd := s.Command(cli.GroupNodes, "detect_hotkey", "find the hash key that receives most of a partition's requests",
		func(c *cli.Call, _ []string) error {
			k, ok := hotkeyTypes[kind]
			if !ok {
				return cli.Usagef("hotkey_type %q: want read or write", kind)
			}
			action, ok := hotkeyActions[act]
			if !ok {
				return cli.Usagef("detect_action %q: want start, stop or query", act)
			}
			return c.Ask(func(ctx context.Context, a admin.Admin) error {
				key, hint, err := detectHotkey(ctx, a, address, proto.GPID{App: app, Part: part}, k, action)
				if err != nil {
					return err
				}
				text := cmp.Or(hint, "OK")
				if key != "" {
					text = fmt.Sprintf("the hot key is \"%s\"", key)
				}
				return c.Out.Object(text, "hotkey", cli.OrNil(key), "hint", cli.OrNil(hint))
			})
		})
	f := cmd.Flags()
	f.Int32VarP(&app, "app_id", "a", 0, "id of the table")
	f.Int32VarP(&part, "partition_index", "p", 0, "partition")
	f.StringVarP(&kind, "hotkey_type", "t", "", "read or write")
	f.StringVarP(&act, "detect_action", "c", "", "start, stop or query")
	f.StringVarP(&address, "address", "d", "", "node to ask; without it, all members that answer such requests")
	cli.Needs(cmd, "app_id", "partition_index", "hotkey_type", "detect_action")
	cli.FlagWords(cmd, "hotkey_type", cli.Choice("read", "write"))
	cli.FlagWords(cmd, "detect_action", cli.Choice("start", "stop", "query"))
	cli.FlagWords(cmd, "address", s.CompleteNodes)
	return cmd
}
