package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/proto"
)

func StatCommands(s *cli.Shell) []*cobra.Command {
	return []*cobra.Command{
		remoteCommand(s), cli.Note(fixedRemote(s, "server_info", "show the version and start time of servers", "server-info"), cli.NoteCompact),
		fixedRemote(s, "flush_log", "flush the logs of servers", "flush-log"),
		serverStatCommand(s), appStatCommand(s), appDiskCommand(s),
	}
}

// Targets are the servers that a command is for.
type Targets struct {
	Kind, List string
	Names      Resolver
}

func targetFlags(s *cli.Shell, cmd *cobra.Command, t *Targets) {
	f := cmd.Flags()
	f.StringVarP(&t.Kind, "type", "t", "all", "all, meta-server or replica-server")
	f.StringVarP(&t.List, "node_list", "l", "", "only these servers, HOST:PORT,HOST:PORT")
	ResolveFlag(cmd, &t.Names)
	cli.FlagWords(cmd, "type", cli.Choice("all", "meta-server", "replica-server"))
	cli.FlagWords(cmd, "node_list", s.CompleteNodes)
}

// Find returns the addresses of the servers; of the replica servers only those that live.
func Find(c *cli.Call, t *Targets) (metas, replicas []string, err error) {
	if !slices.Contains([]string{"all", "meta-server", "replica-server"}, t.Kind) {
		return nil, nil, cli.Usagef("type %q: want all, meta-server or replica-server", t.Kind)
	}
	wanted := strings.Split(t.List, ",")
	err = c.Ask(func(ctx context.Context, a admin.Admin) error {
		if t.Kind != "replica-server" {
			if metas, err = metaAddresses(c, ctx, a); err != nil {
				return err
			}
		}
		if t.Kind == "meta-server" {
			return nil
		}
		nodes, err := a.ListNodes(ctx, proto.NodeAlive)
		t.Names.useAdvertised(c, nodes)
		for i := range nodes {
			address := cli.NodeAddress(&nodes[i])
			if name := cli.Advertised(&nodes[i]); slices.Contains(wanted, name) {
				address = name
			}
			replicas = append(replicas, address)
		}
		return err
	})
	if err != nil || t.List == "" {
		return metas, replicas, err
	}
	known := slices.Concat(metas, replicas)
	for _, w := range wanted {
		if !slices.Contains(known, w) {
			replicas = append(replicas, w) // a server that meta does not know, or takes for dead, may answer all the same
		}
	}
	keep := func(address string) bool { return !slices.Contains(wanted, address) }
	return slices.DeleteFunc(metas, keep), slices.DeleteFunc(replicas, keep), nil
}

func remoteCommand(s *cli.Shell) *cobra.Command {
	var t Targets
	cmd := s.Command(cli.GroupCluster, "remote_command <command> [arguments...]", "run a remote command on servers (`remote_command help` lists them)",
		func(c *cli.Call, args []string) error { return RunRemote(c, &t, args[0], args[1:]) })
	targetFlags(s, cmd, &t)
	return cli.Note(cmd, cli.NoteWatch, cli.NoteNoDash)
}

// fixedRemote is a remote command that has a name of its own.
func fixedRemote(s *cli.Shell, name, short, remote string) *cobra.Command {
	var t Targets
	cmd := s.Command(cli.GroupCluster, name, short, func(c *cli.Call, _ []string) error { return RunRemote(c, &t, remote, nil) })
	targetFlags(s, cmd, &t)
	return cmd
}

// remoteAnswer is a server's answer to a remote command, or the error if it is not ok.
type remoteAnswer struct {
	role, node, text string
	ok               bool
}

func RunRemote(c *cli.Call, t *Targets, name string, args []string) error {
	metas, replicas, err := Find(c, t)
	if err != nil {
		return err
	}
	a, err := c.Admin()
	if err != nil {
		return err
	}
	type answer struct {
		text string
		err  error
	}
	list := slices.Concat(metas, replicas)
	ctx, cancel := c.WithTimeout()
	defer cancel()
	answers := each(list, func(address string) answer {
		text, err := a.Command(ctx, address, name, args...)
		return answer{text, err}
	})
	var d report.Doc
	var shown []remoteAnswer
	failed := false
	table := &report.Table{}
	if c.Out.JSON {
		table = d.Table("", "role", "node", "succeeded", "result")
	}
	for i, address := range list {
		role := "meta-server"
		if i >= len(metas) {
			role = "replica-server"
		}
		text := strings.TrimRight(answers[i].text, "\n")
		if answers[i].err != nil {
			text, failed = answers[i].err.Error(), true
		}
		if c.Compact() { // only server_info has a compact form
			shown = append(shown, remoteAnswer{role, t.Names.Name(ctx, address), text, answers[i].err == nil})
		} else if c.Out.JSON {
			table.Row(role, t.Names.Name(ctx, address), answers[i].err == nil, text)
		} else {
			d.Text(role+" "+t.Names.Name(ctx, address), text)
		}
	}
	if c.Compact() {
		d = *compactServerInfo(shown)
	}
	if err := c.Print(&d); err != nil {
		return err
	}
	if failed {
		return cli.ErrNotAll
	}
	return nil
}

// serverColumns are what server_stat shows of replica servers and of metas.
var (
	serverColumns = slices.Concat(trafficColumns, []column{
		{name: "replicas", metrics: []string{"total_replicas"}},
		{name: "primaries", metrics: []string{"primary_replicas"}},
	}, processColumns, queueColumns)
	processColumns = []column{{name: "sessions", metrics: []string{"network_server_sessions"}}, memoryColumn}
	metaColumns    = []column{
		{name: "alive_nodes", metrics: []string{"alive_replica_servers"}},
		{name: "unalive_nodes", metrics: []string{"unalive_replica_servers"}},
		{name: "healthy", metrics: []string{"healthy_partitions"}},
		{name: "unwritable", metrics: []string{"unwritable_partitions"}},
		{name: "unreadable", metrics: []string{"unreadable_partitions"}},
		{name: "config_changes", metrics: []string{"partition_configuration_changes"}},
		memoryColumn,
	}
)

func serverStatCommand(s *cli.Shell) *cobra.Command {
	var t Targets
	var interval int64
	cmd := s.Command(cli.GroupCluster, "server_stat", "show traffic and resource usage of each server", func(c *cli.Call, _ []string) error {
		metas, replicas, err := Find(c, &t)
		if err != nil {
			return err
		}
		var d report.Doc
		for _, part := range []struct {
			name    string
			list    []string
			columns []column
		}{{"meta_servers", metas, metaColumns}, {"replica_servers", replicas, serverColumns}} {
			if len(part.list) == 0 {
				continue
			}
			if c.Compact() && part.name == "replica_servers" {
				part.columns = slices.Concat(totalColumns, processColumns, queueColumns)
			}
			f, err := ReadFigures(c, part.list, part.columns, interval)
			if err != nil && !errors.Is(err, errNoPage) { // of which all that is known is their address
				return err
			}
			if c.Compact() {
				d.Fit()
				f.addCompact(c, &d, part.name, &t.Names, part.list, part.columns)
				continue
			}
			heads := []string{"address"}
			for _, k := range part.columns {
				heads = append(heads, k.name)
			}
			table := d.Table(part.name, heads...)
			for _, address := range part.list {
				row := []any{t.Names.Name(c.Ctx, address)}
				for _, k := range part.columns {
					row = append(row, f.of(address, k))
				}
				table.Row(row...)
			}
		}
		return c.Print(&d)
	})
	targetFlags(s, cmd, &t)
	intervalFlag(cmd, &interval)
	return cli.Note(cmd, cli.NoteWatch, cli.NoteCompact)
}

// storageColumns are of every replica; where a table's size is asked for, only its primaries count.
var storageColumns = []column{
	{name: "file_mb", label: "in_files", metrics: []string{"rdb_total_sst_size_mb"}},
	{name: "file_num", label: "files", metrics: []string{"rdb_total_sst_files"}},
	keysColumn, memtableColumn, indexColumn,
}

var keysColumn = column{name: "keys", label: "records", metrics: []string{"rdb_estimated_keys"}}

var trafficExtra = []column{
	{name: "expired", metrics: []string{"read_expired_values"}, rate: true, apacheOnly: true},
	{name: "filtered", metrics: []string{"read_filtered_values"}, rate: true, apacheOnly: true},
	{name: "abnormal", metrics: []string{"abnormal_read_requests"}, rate: true, apacheOnly: true},
	rateOf("delayed", "throttling_delayed_read_requests", "throttling_delayed_write_requests"),
	rateOf("rejected", "throttling_rejected_read_requests", "throttling_rejected_write_requests"),
}

// queueColumns are measured by table and server, not by partition.
var queueColumns = []column{
	{name: "busy_pct", metrics: []string{"request_time_us"}, rate: true, scale: 1e-4},
	{name: "queue_ms", metrics: []string{"queue_delay_us"}, rate: true, per: "dequeued_requests", scale: 1e-3},
	rateOf("shed", "shed_requests"),
}

func appStatCommand(s *cli.Shell) *cobra.Command {
	var table string
	var only, usage bool
	var interval int64
	cmd := s.Command(cli.GroupTables, "app_stat", "show traffic and size of each table, or of the partitions of one",
		func(c *cli.Call, _ []string) error {
			traffic := slices.Concat(trafficColumns, trafficExtra)
			if only {
				traffic = trafficColumns
			}
			if usage && !only {
				traffic = nil
			}
			storage := storageColumns
			if only {
				storage = nil
			}
			var queues []column
			if table == "" && !only && !usage {
				queues = queueColumns
			}
			switch {
			case !c.Compact():
			case only:
				traffic = slices.Concat(redisColumns, traffic)
			case usage:
				storage = measured(storage)
			default:
				traffic, storage = slices.Concat(totalColumns, measured(trafficExtra)), []column{keysColumn}
			}
			return appStat(c, table, traffic, storage, queues, interval)
		})
	f := cmd.Flags()
	f.StringVarP(&table, "app_name", "a", "", "show the partitions of this table")
	f.BoolVarP(&only, "only_qps", "q", false, "traffic only")
	f.BoolVarP(&usage, "only_usage", "u", false, "size only")
	intervalFlag(cmd, &interval)
	cli.FlagWords(cmd, "app_name", s.CompleteTables)
	return cli.Note(cmd, cli.NoteWatch, cli.NoteCompact)
}

// TableOf reads which partition a replica entity is of.
func TableOf(e *Entity) (app, part string, ok bool) {
	if e.Type != "replica" {
		return "", "", false
	}
	app, part = e.Attributes["table_id"], e.Attributes["partition_id"]
	return app, part, app != "" && part != ""
}

func appStat(c *cli.Call, table string, traffic, storage, queues []column, interval int64) error {
	var all map[string]*proto.QueryCfgResponse
	err := c.Ask(func(ctx context.Context, a admin.Admin) (err error) {
		if table == "" {
			all, err = configs(ctx, a)
			return err
		}
		cfg, err := a.Client().QueryConfig(ctx, table)
		all = map[string]*proto.QueryCfgResponse{table: cfg}
		return err
	})
	if err != nil {
		return err
	}
	primary := map[string]string{} // node by partition
	seen := map[string]*Holdings{}
	for _, cfg := range all {
		Tally(seen, cfg)
		for i := range cfg.Partitions {
			p := &cfg.Partitions[i]
			primary[p.PID.String()] = PrimaryOf(p)
		}
	}
	names, rates := metricsOf(slices.Concat(traffic, storage, queues))
	r, err := ReadTwice(c, cli.SortedKeys(seen), names, rates, interval)
	if err != nil {
		return err
	}
	keyOf := func(onlyPrimary bool) func(string, *Entity) string {
		return func(address string, e *Entity) string {
			app, part, ok := TableOf(e)
			if !ok || onlyPrimary && primary[app+"."+part] != address {
				return ""
			}
			if table != "" {
				return app + "." + part
			}
			return app
		}
	}
	requests, sizes := r.Sum(keyOf(false)), r.Sum(keyOf(true))
	byTable := r.Sum(func(_ string, e *Entity) string { return e.Attributes["table_id"] })
	type source struct {
		columns []column
		sums    sums
	}
	var d report.Doc
	compact, title := c.Compact(), "app_stat"
	sources := []source{{traffic, requests}, {storage, sizes}, {queues, byTable}}
	heads := []string{"app_name", "app_id", "pcount"}
	if table != "" {
		heads = []string{"pidx", "primary"}
	}
	var overview Overview
	var loads map[int]Load
	if compact {
		d.Fit()
		title, sources[0], sources[1] = "", sources[1], sources[0] // the records stand beside the size
		if table == "" {
			heads, overview = []string{"table", "size"}, ReadOverview(c)
		} else {
			heads, loads = []string{"partition", "primary", "size"}, readPartitionLoads(c, table)
		}
	}
	for _, s := range sources {
		for _, k := range s.columns {
			heads = append(heads, k.heading(compact))
		}
	}
	t := d.Table(title, heads...)
	row := func(key string, cells ...any) {
		for _, s := range sources {
			for _, k := range s.columns {
				cells = append(cells, k.cell(s.sums.figure(key, k, r.seconds()), compact))
			}
		}
		t.Row(cells...)
	}
	for _, name := range cli.SortedKeys(all) {
		switch cfg := all[name]; {
		case table == "" && compact:
			row(fmt.Sprint(cfg.AppID), name, overview.Table(cfg.AppID).size())
		case table == "":
			row(fmt.Sprint(cfg.AppID), name, cfg.AppID, len(cfg.Partitions))
		default:
			for i := range cfg.Partitions {
				p := &cfg.Partitions[i]
				cells := []any{i, PrimaryOf(p)}
				if compact {
					cells = []any{i, p.PrimaryAddress(), loads[i].size()}
				}
				row(p.PID.String(), cells...)
			}
		}
	}
	return c.Print(&d)
}

func appDiskCommand(s *cli.Shell) *cobra.Command {
	var names Resolver
	var detailed bool
	cmd := s.Command(cli.GroupTables, "app_disk <table>", "show the disk usage of a table", func(c *cli.Call, args []string) error {
		var cfg *proto.QueryCfgResponse
		err := c.Ask(func(ctx context.Context, a admin.Admin) (err error) {
			cfg, err = a.Client().QueryConfig(ctx, args[0])
			return err
		})
		if err != nil {
			return err
		}
		held := map[string]*Holdings{}
		Tally(held, cfg)
		r, err := ReadTwice(c, cli.SortedKeys(held), []string{"rdb_total_sst_size_mb", "rdb_total_sst_files"}, false, 0)
		if err != nil {
			return err
		}
		return appDisk(c, args[0], cfg, &names, detailed, r)
	})
	cmd.Flags().BoolVarP(&detailed, "detailed", "d", false, "show every replica")
	ResolveFlag(cmd, &names)
	cmd.ValidArgsFunction = s.CompleteTable
	return cli.Note(cmd, cli.NoteWatch)
}

func appDisk(c *cli.Call, table string, cfg *proto.QueryCfgResponse, names *Resolver, detailed bool, r readings) error {
	perReplica := r.Sum(func(address string, e *Entity) string {
		app, part, ok := TableOf(e)
		if !ok || app != fmt.Sprint(cfg.AppID) {
			return ""
		}
		return app + "." + part + " " + address
	})
	size := func(p *proto.PartitionConfiguration, node string) (mb, files any) {
		key := p.PID.String() + " " + node
		return perReplica.figure(key, storageColumns[0], 0), perReplica.figure(key, storageColumns[1], 0)
	}
	var primaries, everything float64
	var d report.Doc
	sum := d.Fields("result")
	var t *report.Table
	if detailed {
		t = d.Table("details", "pidx", "role", "node", "file_mb", "file_num")
	}
	for i := range cfg.Partitions {
		p := &cfg.Partitions[i]
		show := func(role, node string) {
			mb, files := size(p, node)
			if v, ok := mb.(float64); ok {
				everything += v
				if role == "primary" {
					primaries += v
				}
			}
			if t != nil {
				t.Row(i, role, names.Name(c.Ctx, node), mb, files)
			}
		}
		if n := PrimaryOf(p); n != "" {
			show("primary", n)
		}
		for _, n := range SecondariesOf(p) {
			show("secondary", n)
		}
	}
	sum.Set("app_name", table).Set("app_id", cfg.AppID).Set("partition_count", cfg.PartitionCount).
		Set("disk_used_for_primary_replicas_mb", primaries).Set("disk_used_for_all_replicas_mb", everything)
	return c.Print(&d)
}
