package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/proto"
	"pegasus/netcore/textfile"
)

// Holdings is what the configurations of all tables say of one node.
type Holdings struct{ Primaries, Secondaries int }

// configs asks for the partitions of every available table.
func configs(ctx context.Context, a admin.Admin) (map[string]*proto.QueryCfgResponse, error) {
	tables, err := a.ListTables(ctx, proto.AppAvailable, "", proto.PMTInvalid)
	if err != nil {
		return nil, err
	}
	all := map[string]*proto.QueryCfgResponse{}
	for i := range tables {
		cfg, err := a.Client().QueryConfig(ctx, tables[i].AppName)
		if errors.Is(err, proto.ErrObjectNotFound) { // dropped meanwhile
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("table %s: %w", tables[i].AppName, err)
		}
		all[tables[i].AppName] = cfg
	}
	return all, nil
}

func PrimaryOf(p *proto.PartitionConfiguration) string { return cli.Either(p.Primary, p.HPPrimary) }

func SecondariesOf(p *proto.PartitionConfiguration) []string {
	var out []string
	for a, h := range p.EachSecondary {
		out = append(out, cli.Either(a, h))
	}
	return out
}

// Tally counts the members of partitions by node.
func Tally(into map[string]*Holdings, cfg *proto.QueryCfgResponse) {
	at := func(node string) *Holdings {
		h := into[node]
		if h == nil {
			h = &Holdings{}
			into[node] = h
		}
		return h
	}
	for i := range cfg.Partitions {
		p := &cfg.Partitions[i]
		if n := PrimaryOf(p); n != "" {
			at(n).Primaries++
		}
		for _, n := range SecondariesOf(p) {
			at(n).Secondaries++
		}
	}
}

// nodeStatus reads the argument of -s.
func nodeStatus(s string) (proto.NodeStatus, error) {
	switch s {
	case "", "all":
		return proto.NodeInvalid, nil
	case "alive":
		return proto.NodeAlive, nil
	case "dead", "unalive":
		return proto.NodeUnalive, nil
	}
	return 0, cli.Usagef("status %q: want all, alive or unalive", s)
}

func nodesCommand(s *cli.Shell) *cobra.Command {
	var names Resolver
	var detailed, usage, qps bool
	var status string
	var interval int64
	cmd := s.Command(cli.GroupCluster, "nodes", "list the replica servers and their state", func(c *cli.Call, _ []string) error {
		want, err := nodeStatus(status)
		if err != nil {
			return err
		}
		a, err := c.Admin()
		if err != nil {
			return err
		}
		ctx, cancel := c.WithTimeout()
		defer cancel()
		list, err := a.ListNodes(ctx, want)
		if err != nil {
			return err
		}
		held := map[string]*Holdings{}
		if detailed {
			all, err := configs(ctx, a)
			if err != nil {
				return err
			}
			for _, cfg := range all {
				Tally(held, cfg)
			}
		}
		columns := []column{}
		if usage {
			columns = append(columns, usageColumns...)
		}
		if qps {
			columns = append(columns, trafficColumns...)
		}
		compact := c.Compact()
		if compact && qps {
			columns = append(columns, redisColumns...)
		}
		if compact {
			columns = measured(columns)
		}
		var alive []string
		for i := range list {
			if list[i].Status == proto.NodeAlive {
				alive = append(alive, cli.NodeAddress(&list[i]))
			}
		}
		figures, err := ReadFigures(c, alive, columns, interval)
		if err != nil {
			return err
		}
		faults := readNetworkFaults(ctx, a)
		names.useAdvertised(c, list)
		identify := func(n *proto.NodeInfo) (address string, cells []any) {
			address = cli.NodeAddress(n)
			return address, []any{names.Name(ctx, address), faults.status(cli.Advertised(n), n.Status)}
		}
		var d report.Doc
		if compact {
			d.Fit()
			compactNodes(&d, ReadOverview(c), list, held, identify)
			figures.addCompact(c, &d, "", &names, alive, columns)
		} else {
			heads := []string{"address", "status"}
			if detailed {
				heads = append(heads, "replica_count", "primary_count", "secondary_count")
			}
			for _, k := range columns {
				heads = append(heads, k.name)
			}
			t := d.Table("details", heads...)
			for i := range list {
				address, row := identify(&list[i])
				if detailed {
					h := cmp.Or(held[address], &Holdings{})
					row = append(row, h.Primaries+h.Secondaries, h.Primaries, h.Secondaries)
				}
				for _, k := range columns {
					row = append(row, figures.of(address, k))
				}
				t.Row(row...)
			}
		}
		showOutOfService(ctx, a, &d, slices.DeleteFunc(slices.Clone(list), func(n proto.NodeInfo) bool { return n.Status != proto.NodeAlive }))
		faults.show(&d)
		if !compact {
			d.Fields("summary").Set("total_node_count", len(list)).Set("alive_node_count", len(alive)).
				Set("unalive_node_count", len(list)-len(alive))
		}
		return c.Print(&d)
	})
	f := cmd.Flags()
	f.BoolVarP(&detailed, "detailed", "d", false, "show the number of replicas on each node")
	ResolveFlag(cmd, &names)
	f.BoolVarP(&usage, "resource_usage", "u", false, "show memory and disk usage of each node")
	f.BoolVarP(&qps, "qps", "q", false, "show requests per second of each node")
	f.StringVarP(&status, "status", "s", "all", "all, alive or unalive")
	intervalFlag(cmd, &interval)
	cli.FlagWords(cmd, "status", cli.Choice("all", "alive", "unalive"))
	return cli.Note(cmd, cli.NoteWatch, cli.NoteCompact)
}

func aliveMark(s proto.NodeStatus) report.Mark {
	if s == proto.NodeAlive {
		return report.Good("ALIVE")
	}
	return report.Bad(strings.TrimPrefix(s.String(), "NS_"))
}

// each runs f for many servers at once, at most eight at a time, and returns the results in order.
func each[R any](list []string, f func(address string) R) []R {
	out := make([]R, len(list))
	slots := make(chan struct{}, 8)
	var wg sync.WaitGroup
	for i, address := range list {
		wg.Add(1)
		slots <- struct{}{}
		go func() {
			defer wg.Done()
			out[i] = f(address)
			<-slots
		}()
	}
	wg.Wait()
	return out
}

func recoverCommand(s *cli.Shell) *cobra.Command {
	var file, list string
	var wait int64
	var skipBad, skipLost bool
	cmd := s.Command(cli.GroupCluster, "recover", "recover the tables of an empty meta group from the replica servers",
		func(c *cli.Call, _ []string) error {
			nodes, err := recoveryNodes(file, list)
			if err != nil {
				return err
			}
			if err := c.Confirm(fmt.Sprintf("The tables will be recovered from the replicas on %d nodes.", len(nodes))); err != nil {
				return err
			}
			a, err := c.Admin()
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Ctx, time.Duration(wait)*time.Second)
			defer cancel()
			hint, err := a.RecoverFrom(ctx, nodes, skipBad, skipLost)
			if err != nil {
				return err
			}
			// The second line is what scripts around Apache Pegasus' shell look for.
			return c.Out.Object(strings.TrimSpace("recovered "+hint)+"\nRecover result: ERR_OK", "done", true, "hint", hint)
		})
	f := cmd.Flags()
	f.StringVarP(&file, "node_list_file", "f", "", "file with one node (HOST:PORT) per line")
	f.StringVarP(&list, "node_list_str", "s", "", "comma-separated list of nodes")
	f.Int64VarP(&wait, "wait_seconds", "w", 100, "how long to wait")
	f.BoolVarP(&skipBad, "skip_bad_nodes", "b", false, "continue without nodes that do not respond, which can tear transactions")
	f.BoolVarP(&skipLost, "skip_lost_partitions", "l", false, "recreate lost partitions empty, which can tear transactions")
	cli.FlagWords(cmd, "node_list_str", s.CompleteNodes)
	return cli.Note(cmd, cli.NoteDanger)
}

func recoveryNodes(file, list string) ([]admin.NodeAddress, error) {
	names := strings.Split(list, ",")
	if file != "" {
		b, err := os.ReadFile(file)
		if err != nil {
			return nil, cli.UsageError{Err: err}
		}
		names = append(names, strings.Split(string(textfile.Text(b)), "\n")...)
	}
	var nodes []admin.NodeAddress
	for _, n := range names {
		if n = strings.TrimSpace(n); n == "" || n[0] == '#' {
			continue
		}
		ip, host, err := parseNode(n)
		if err != nil {
			return nil, err
		}
		if node := (admin.NodeAddress{IP: ip, Host: host}); !slices.Contains(nodes, node) {
			nodes = append(nodes, node)
		}
	}
	if len(nodes) == 0 {
		return nil, cli.Usagef("no nodes given: use --node_list_str or --node_list_file")
	}
	return nodes, nil
}

func diagnoseCommand(s *cli.Shell) *cobra.Command {
	var gpid string
	var diagnose, auto, skip bool
	cmd := s.Command(cli.GroupCluster, "ddd_diagnose", "diagnose partitions whose members are all dead, and revive them",
		func(c *cli.Call, _ []string) error {
			g, err := wildcard(gpid)
			if err != nil {
				return err
			}
			return c.Ask(func(ctx context.Context, a admin.Admin) error {
				parts, err := a.Diagnose(ctx, g)
				if err != nil {
					return err
				}
				var d report.Doc
				t := d.Table("dead_partitions", "partition", "reason", "node", "alive", "ballot", "committed", "prepared", "dropped_at")
				for i := range parts {
					p := &parts[i]
					for j := range p.Dropped {
						n := &p.Dropped[j]
						t.Row(p.Config.PID.String(), p.Reason, cli.Either(n.Node, n.HPNode), n.IsAlive, int64(n.Ballot),
							knownDecree(n.LastCommittedDecree), knownDecree(n.LastPreparedDecree), cli.Second(n.DropTimeMS/1000))
					}
					if len(p.Dropped) == 0 {
						t.Row(p.Config.PID.String(), p.Reason, nil, nil, nil, nil, nil, nil)
					}
				}
				showDamagedLogs(&d, parts)
				d.Fields("summary").Set("dead_partition_count", len(parts))
				if err := c.Print(&d); err != nil || !diagnose && !auto {
					return err
				}
				c.Yes = c.Yes || skip || auto
				return revive(c, parts)
			})
		})
	f := cmd.Flags()
	f.StringVarP(&gpid, "gpid", "g", "", "only this table or partition: APP_ID or APP_ID.INDEX")
	f.BoolVarP(&diagnose, "diagnose", "d", false, "offer to revive each partition from its most up-to-date replica, also from one with a damaged log")
	f.BoolVarP(&auto, "auto_diagnose", "a", false, "revive all without asking, which accepts the loss of newer writes")
	f.BoolVarP(&skip, "skip_prompt", "s", false, "do not ask for confirmation")
	return cli.Note(cmd, cli.NoteDanger)
}

// wildcard reads "", "app" or "app.partition".
func wildcard(s string) (proto.GPID, error) {
	switch {
	case s == "":
		return proto.GPID{App: -1, Part: -1}, nil
	case !strings.Contains(s, "."):
		g, err := parseGPID(s + ".0")
		g.Part = -1
		return g, err
	}
	return parseGPID(s)
}

// revive proposes the best surviving replica as the primary of each partition.
func revive(c *cli.Call, parts []proto.DDDPartitionInfo) error {
	failed := false
	for i := range parts {
		p := &parts[i]
		best := chooseSurvivor(p)
		if best == nil {
			failed = true
			fmt.Fprintf(c.Opt.Err, "%v: no live node has a usable replica\n", p.Config.PID)
			continue
		}
		where := cli.Either(best.Node, best.HPNode)
		fmt.Fprint(c.Opt.Err, laggingWarning(p, best))
		fmt.Fprintf(c.Opt.Err, "%v: losing writes can tear transactions, which then stay applied in only some partitions\n", p.Config.PID)
		if best.Damage != nil {
			if err := reviveDamaged(c, p, best); err != nil {
				return err
			}
			continue
		}
		if err := c.Confirm(fmt.Sprintf("%v will be revived with %s as its primary, up to decree %d; newer writes are lost.",
			p.Config.PID, where, best.LastPreparedDecree)); err != nil {
			return err
		}
		act := proto.ProposalAction{Type: proto.CTAssignPrimary, Target: best.Node, Node: best.Node, HPTarget: best.HPNode, HPNode: best.HPNode}
		if err := c.Ask(func(ctx context.Context, a admin.Admin) error { // a person may have taken long to answer
			return a.Balance(ctx, p.Config.PID, []proto.ProposalAction{act}, true, nil)
		}); err != nil {
			return err
		}
		fmt.Fprintf(c.Opt.Err, "%v: proposed %s\n", p.Config.PID, where)
	}
	if failed {
		return cli.ErrNotAll
	}
	return nil
}
