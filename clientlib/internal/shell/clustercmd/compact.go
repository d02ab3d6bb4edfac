package clustercmd

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/proto"
)

// This file has the forms in which a terminal shows nodes, app_stat, server_stat and server_info.

var (
	redisColumns = []column{rateOf("redis_read_qps", "redis_read_requests"), rateOf("redis_write_qps", "redis_write_requests")}
	totalColumns = []column{
		rateOf("reads_qps", "get_requests", "ttl_requests", "multi_get_requests", "batch_get_requests", "sortkey_count_requests",
			"scan_requests", "redis_read_requests", "transaction_read_requests"),
		rateOf("writes_qps", "put_requests", "multi_put_requests", "remove_requests", "multi_remove_requests", "incr_requests",
			"check_and_set_requests", "check_and_mutate_requests", "redis_write_requests", "transaction_requests"),
	}
)

// heading is the column's name. A compact table has the unit of a size in its cells.
func (k column) heading(compact bool) string {
	if !compact {
		return k.name
	}
	return cmp.Or(k.label, strings.NewReplacer("_qps", "/s", "_mb", "").Replace(k.name))
}

// cell returns a figure of the column, in units for people if the table is compact.
func (k column) cell(figure any, compact bool) any {
	switch n, ok := figure.(float64); {
	case !ok || !compact:
		return figure
	case strings.HasSuffix(k.name, "_mb"):
		return report.Bytes(n / mebi)
	default:
		return report.Count(n)
	}
}

// measured leaves out the columns that only servers of Apache Pegasus fill.
func measured(columns []column) []column {
	return slices.DeleteFunc(slices.Clone(columns), func(k column) bool { return k.apacheOnly })
}

// addCompact adds a table with the figures of servers, if there are any.
func (f figures) addCompact(c *cli.Call, d *report.Doc, title string, names *Resolver, servers []string, columns []column) {
	if len(columns) == 0 {
		return
	}
	heads := []string{"node"}
	for _, k := range columns {
		heads = append(heads, k.heading(true))
	}
	t := d.Table(title, heads...)
	for _, address := range servers {
		row := []any{names.Name(c.Ctx, address)}
		for _, k := range columns {
			row = append(row, k.cell(f.of(address, k), true))
		}
		t.Row(row...)
	}
}

// compactNodes adds the table of nodes. held, unless empty, has their numbers of replicas.
func compactNodes(d *report.Doc, o Overview, list []proto.NodeInfo, held map[string]*Holdings, identify func(*proto.NodeInfo) (address string, cells []any)) {
	byAddress, heads := map[string]nodeOverview{}, []string{"node", "state"}
	for _, n := range o.Nodes {
		byAddress[n.Address] = n
	}
	zones := slices.ContainsFunc(o.Nodes, func(n nodeOverview) bool { return n.Zone != "" })
	if zones {
		heads = append(heads, "zone")
	}
	t := d.Table("", slices.Concat(heads, []string{"primaries", "replicas"}, LoadColumns, []string{"disk_free"})...)
	for i := range list {
		address, row := identify(&list[i])
		n, known := byAddress[cli.Advertised(&list[i])]
		if zones {
			row = append(row, cmp.Or(n.Zone, "-"))
		}
		if h := held[address]; h != nil {
			row = append(row, h.Primaries, h.Primaries+h.Secondaries)
		} else if known {
			row = append(row, n.Primaries, n.Replicas)
		} else {
			row = append(row, nil, nil)
		}
		t.Row(append(append(row, n.Cells()...), n.diskFree())...)
	}
}

func (n nodeOverview) diskFree() any {
	if !n.known() {
		return nil
	}
	free := 0.0
	for _, disk := range n.Disks {
		free += disk.AvailableMB
	}
	return report.Bytes(free / mebi)
}

// compactServerInfo returns the table of server_info, from the answers to the remote command.
func compactServerInfo(answers []remoteAnswer) *report.Doc {
	var d report.Doc
	d.Fit()
	t := d.Table("", "server", "role", "version", "commit", "started")
	var others []remoteAnswer
	for _, a := range answers {
		var info struct {
			Version string
			Commit  string `json:"git_SHA"`
			Started string `json:"start_time"`
		}
		if !a.ok || json.Unmarshal([]byte(a.text), &info) != nil {
			others = append(others, a)
			continue
		}
		const shortCommit = 12
		commit, suffix, dirty := strings.Cut(info.Commit, "-")
		commit = commit[:min(len(commit), shortCommit)]
		if dirty {
			commit += "-" + suffix
		}
		t.Row(a.node, strings.TrimSuffix(a.role, "-server"), info.Version, cmp.Or(commit, "-"), info.Started)
	}
	if len(others) > 0 {
		t = d.Table("", "server", "role", "answer")
		for _, a := range others {
			t.Row(a.node, strings.TrimSuffix(a.role, "-server"), report.Mark{Text: a.text, Bad: !a.ok})
		}
	}
	return &d
}
