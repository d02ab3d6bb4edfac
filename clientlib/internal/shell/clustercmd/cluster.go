package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/proto"
	"pegasus/netcore/resolver"
)

func ClusterCommands(s *cli.Shell) []*cobra.Command {
	return []*cobra.Command{
		clusterInfoCommand(s), nodesCommand(s), healthCommand(s), levelCommand(s), setLevelCommand(s),
		proposeCommand(s), balanceCommand(s), recoverCommand(s), diagnoseCommand(s),
	}
}

// Resolver turns addresses into host names when asked to; what has no name stays.
type Resolver struct {
	on    bool
	known map[string]string
	// advertised has the names that a compact listing shows, as the console does.
	advertised map[string]string
}

// useAdvertised makes Name return the advertised addresses of nodes, if the listing is compact.
func (r *Resolver) useAdvertised(c *cli.Call, nodes []proto.NodeInfo) {
	if r.advertised = map[string]string{}; c.Compact() {
		for i := range nodes {
			r.advertised[cli.NodeAddress(&nodes[i])] = cli.Advertised(&nodes[i])
		}
	}
}

func ResolveFlag(cmd *cobra.Command, r *Resolver) {
	cmd.Flags().BoolVarP(&r.on, "resolve_ip", "r", false, "show host names")
}

func (r *Resolver) Name(ctx context.Context, address string) string {
	if !r.on || address == "" {
		return cmp.Or(r.advertised[address], address)
	}
	if n, ok := r.known[address]; ok {
		return n
	}
	if r.known == nil {
		r.known = map[string]string{}
	}
	r.known[address] = address
	if host, port, err := net.SplitHostPort(address); err == nil {
		if names, err := net.DefaultResolver.LookupAddr(ctx, host); err == nil && len(names) > 0 {
			r.known[address] = net.JoinHostPort(strings.TrimSuffix(names[0], "."), port)
		}
	}
	return r.known[address]
}

func clusterInfoCommand(s *cli.Shell) *cobra.Command {
	var names Resolver
	cmd := s.Command(cli.GroupCluster, "cluster_info", "meta servers, function level and balance of the cluster",
		func(c *cli.Call, _ []string) error {
			return c.Ask(func(ctx context.Context, a admin.Admin) error {
				pairs, err := a.ClusterInfo(ctx)
				if err != nil {
					return err
				}
				var d report.Doc
				f := d.Fields("cluster_info")
				for _, p := range pairs {
					if !c.Out.JSON { // which keeps the keys that tools of Apache Pegasus know
						switch p.Key {
						case "zookeeper_hosts":
							p.Key = "raft_addresses"
						case "zookeeper_root":
							continue
						}
					}
					if p.Key == "meta_servers" || p.Key == "primary_meta_server" {
						list := strings.Split(p.Value, ",")
						for i := range list {
							list[i] = names.Name(ctx, list[i])
						}
						p.Value = cli.Joined(list)
					}
					f.Set(p.Key, p.Value)
				}
				// The RPC keeps the keys of Apache Pegasus, whose servers refuse this command.
				if v, err := a.ClusterVersion(ctx); err == nil && v.Version > 0 {
					f.Set("cluster_version", fmt.Sprint(v.Version))
				}
				return c.Print(&d)
			})
		})
	ResolveFlag(cmd, &names)
	return cli.Note(cmd, cli.NoteWatch)
}

// metaAddresses returns the addresses of the meta servers, as the leader knows them.
func metaAddresses(c *cli.Call, ctx context.Context, a admin.Admin) ([]string, error) {
	pairs, err := a.ClusterInfo(ctx)
	if err != nil {
		return nil, err
	}
	for _, p := range pairs {
		if p.Key == "meta_servers" {
			return strings.Split(p.Value, ","), nil
		}
	}
	return c.Cluster.Metas, nil
}

// LearnName asks a cluster that was given by its addresses for its name. Without an answer the
// addresses name it.
func LearnName(s *cli.Shell, ctx context.Context) {
	if s.Cluster.Name != "" {
		return
	}
	a, err := s.Admin()
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, cli.Patience)
	defer cancel()
	pairs, _ := a.ClusterInfo(ctx) // the first command says what is wrong
	for _, p := range pairs {
		if p.Key == "cluster_name" {
			s.Called = proto.ReadableText([]byte(p.Value))
		}
	}
}

// levels are the function levels by the names that people type.
var levels = map[string]proto.MetaFunctionLevel{
	"stopped": proto.LevelStopped, "blind": proto.LevelBlind, "freezed": proto.LevelFreezed,
	"steady": proto.LevelSteady, "lively": proto.LevelLively,
}

func levelName(l proto.MetaFunctionLevel) string { return strings.TrimPrefix(l.String(), "fl_") }

func levelCommand(s *cli.Shell) *cobra.Command {
	return cli.Note(s.Command(cli.GroupCluster, "get_meta_level", "show the function level: how much the meta servers do automatically", func(c *cli.Call, _ []string) error {
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			level, err := a.MetaLevel(ctx)
			if err != nil {
				return err
			}
			return c.Out.Object("current meta level is "+levelName(level), "level", levelName(level))
		})
	}), cli.NoteWatch)
}

func setLevelCommand(s *cli.Shell) *cobra.Command {
	all := slices.Sorted(maps.Keys(levels))
	cmd := s.Command(cli.GroupCluster, "set_meta_level <stopped|blind|freezed|steady|lively>", "set the function level: how much the meta servers do automatically",
		func(c *cli.Call, args []string) error {
			level, ok := levels[args[0]]
			if !ok {
				return cli.Usagef("level %q: want one of %s", args[0], strings.Join(all, ", "))
			}
			return c.Ask(func(ctx context.Context, a admin.Admin) error {
				old, err := a.SetMetaLevel(ctx, level)
				if err != nil {
					return err
				}
				// The second line is what scripts around Apache Pegasus' shell look for.
				return c.Out.Object(fmt.Sprintf("meta level was %s and is %s\ncontrol meta level ok, the old level is %v", levelName(old), args[0], old),
					"old", levelName(old), "level", args[0])
			})
		})
	cmd.ValidArgsFunction = cli.Choice(all...)
	return cmd
}

// parseGPID reads "app.partition".
func parseGPID(s string) (proto.GPID, error) {
	app, part, ok := strings.Cut(s, ".")
	a, err1 := strconv.ParseInt(app, 10, 32)
	p, err2 := strconv.ParseInt(part, 10, 32)
	if !ok || err1 != nil || err2 != nil || a < 1 || p < 0 {
		return proto.GPID{}, cli.Usagef("partition %q: want APP_ID.INDEX, such as 2.0", s)
	}
	return proto.GPID{App: int32(a), Part: int32(p)}, nil
}

// proposals are the names that propose takes, without CT_.
var proposals = map[string]proto.ConfigType{
	"ASSIGN_PRIMARY": proto.CTAssignPrimary, "ADD_SECONDARY": proto.CTAddSecondary,
	"UPGRADE_TO_PRIMARY": proto.CTUpgradeToPrimary, "UPGRADE_TO_SECONDARY": proto.CTUpgradeToSecondary,
	"DOWNGRADE_TO_SECONDARY": proto.CTDowngradeToSecondary, "DOWNGRADE_TO_INACTIVE": proto.CTDowngradeToInactive,
	"REMOVE": proto.CTRemove,
}

func action(kind proto.ConfigType, target, node string) (proto.ProposalAction, error) {
	a := proto.ProposalAction{Type: kind}
	for _, x := range []struct {
		text string
		ip   *proto.RPCAddress
		hp   *proto.HostPort
	}{{target, &a.Target, &a.HPTarget}, {node, &a.Node, &a.HPNode}} {
		ip, hp, err := parseNode(x.text)
		if err != nil {
			return a, err
		}
		*x.ip, *x.hp = ip, hp
	}
	return a, nil
}

// parseNode reads "host:port" into the two forms in which addresses travel. An IPv4 address has no
// host form: servers would look for a node that calls itself so.
func parseNode(s string) (proto.RPCAddress, proto.HostPort, error) {
	hp, ok := proto.ParseAddress(s)
	if !ok {
		return 0, proto.HostPort{}, cli.Usagef("node %q: want HOST:PORT", s)
	}
	found, err := resolver.Process.Lookup(context.Background(), hp.Host)
	if err != nil {
		return 0, proto.HostPort{}, cli.Usagef("node %q: %v", s, err)
	}
	ip := proto.FirstIPv4(found, hp.Port)
	if ip.IsValid() && net.ParseIP(hp.Host) != nil {
		hp = proto.HostPort{}
	}
	return ip, hp, nil
}

func proposeCommand(s *cli.Shell) *cobra.Command {
	var force bool
	var gpid, kind, target, node string
	names := slices.Sorted(maps.Keys(proposals))
	cmd := s.Command(cli.GroupCluster, "propose", "propose a membership change of one partition", func(c *cli.Call, _ []string) error {
		g, err := parseGPID(gpid)
		if err != nil {
			return err
		}
		k, ok := proposals[strings.TrimPrefix(kind, "CT_")]
		if !ok {
			return cli.Usagef("type %q: want one of %s", kind, strings.Join(names, ", "))
		}
		act, err := action(k, target, node)
		if err != nil {
			return err
		}
		if err := c.Permit("%s of node %s will be proposed for partition %v.", strings.TrimPrefix(kind, "CT_"), node, g); err != nil {
			return err
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			plan := proto.BalanceCopySecondary
			if k == proto.CTUpgradeToPrimary || k == proto.CTDowngradeToSecondary {
				plan = proto.BalanceMovePrimary
			}
			if err := a.Balance(ctx, g, []proto.ProposalAction{act}, force, &plan); err != nil {
				return err
			}
			return c.Done("proposed")
		})
	})
	f := cmd.Flags()
	f.BoolVarP(&force, "force", "f", false, "send it directly to the target")
	f.StringVarP(&gpid, "gpid", "g", "", "partition, APP_ID.INDEX")
	f.StringVarP(&kind, "type", "p", "", "action: "+strings.Join(names, ", "))
	f.StringVarP(&target, "target", "t", "", "node that carries out the change")
	f.StringVarP(&node, "node", "n", "", "node that is added, removed or promoted")
	cli.Needs(cmd, "gpid", "type", "target", "node")
	cli.FlagWords(cmd, "type", cli.Choice(names...))
	cli.FlagWords(cmd, "target", s.CompleteNodes)
	cli.FlagWords(cmd, "node", s.CompleteNodes)
	return cli.Note(cmd, cli.NoteDanger)
}

func balanceCommand(s *cli.Shell) *cobra.Command {
	var gpid, kind, from, to string
	cmd := s.Command(cli.GroupCluster, "balance", "ask the balancer to move one replica", func(c *cli.Call, _ []string) error {
		g, err := parseGPID(gpid)
		if err != nil {
			return err
		}
		acts, request, err := move(kind, from, to)
		if err != nil {
			return err
		}
		if err := c.Permit("%s of partition %v from %s to %s will begin.", kind, g, from, to); err != nil {
			return err
		}
		return c.Ask(func(ctx context.Context, a admin.Admin) error {
			if err := a.Balance(ctx, g, acts, false, &request); err != nil {
				return err
			}
			return c.Done("registered with the balancer")
		})
	})
	f := cmd.Flags()
	f.StringVarP(&gpid, "gpid", "g", "", "partition, APP_ID.INDEX")
	f.StringVarP(&kind, "type", "p", "", "move_pri, copy_pri or copy_sec")
	f.StringVarP(&from, "from", "f", "", "source node")
	f.StringVarP(&to, "to", "t", "", "destination node")
	cli.Needs(cmd, "gpid", "type", "from", "to")
	cli.FlagWords(cmd, "type", cli.Choice("move_pri", "copy_pri", "copy_sec"))
	cli.FlagWords(cmd, "from", s.CompleteNodes)
	cli.FlagWords(cmd, "to", s.CompleteNodes)
	return cli.Note(cmd, cli.NoteDanger)
}

// move writes a move as the actions of the balancer's plans (spec admin 7).
func move(kind, from, to string) ([]proto.ProposalAction, proto.BalancerRequestType, error) {
	type step struct {
		kind         proto.ConfigType
		target, node string
	}
	var steps []step
	var request proto.BalancerRequestType
	switch kind {
	case "move_pri":
		request = proto.BalanceMovePrimary
		steps = []step{{proto.CTDowngradeToSecondary, from, from}, {proto.CTUpgradeToPrimary, to, to}}
	case "copy_pri":
		request = proto.BalanceCopyPrimary
		steps = []step{{proto.CTAddSecondaryForLB, from, to}, {proto.CTDowngradeToSecondary, from, from}, {proto.CTUpgradeToPrimary, to, to},
			{proto.CTRemove, to, from}}
	case "copy_sec":
		request = proto.BalanceCopySecondary
		steps = []step{{proto.CTAddSecondaryForLB, from, to}, {proto.CTDowngradeToInactive, from, from}}
	default:
		return nil, 0, cli.Usagef("type %q: want move_pri, copy_pri or copy_sec", kind)
	}
	var acts []proto.ProposalAction
	for _, st := range steps {
		a, err := action(st.kind, st.target, st.node)
		if err != nil {
			return nil, 0, err
		}
		acts = append(acts, a)
	}
	return acts, request, nil
}
