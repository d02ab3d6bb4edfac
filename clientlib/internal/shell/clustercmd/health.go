package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"pegasus/clientlib"
	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/clientlib/internal/shell/report"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/proto"
)

// healthCommand shows the problem list, with a line per table and exit code 1 unless healthy.
func healthCommand(s *cli.Shell) *cobra.Command {
	return cli.Note(s.Command(cli.GroupCluster, "health", "check nodes, disks and partitions; exit code 1 if anything is wrong",
		func(c *cli.Call, _ []string) error {
			err := c.Ask(func(ctx context.Context, a admin.Admin) error { return health(c, ctx, a) })
			if p, expired := cli.ExpiredCertificate(err); expired {
				var d report.Doc
				showProblems(&d, []proto.Problem{p}, c.Out.JSON)
				return errors.Join(err, c.Print(&d))
			}
			if errors.Is(err, clientlib.ErrNoLeader) {
				return errors.Join(err, c.Ask(func(ctx context.Context, a admin.Admin) error { return leaderlessHealth(c, ctx, a) }))
			}
			return err
		}), cli.NoteWatch)
}

var errUnhealthy = errors.New("the cluster is not fully healthy")

// detailTime bounds the requests to individual servers, which may hang.
const detailTime = 5 * time.Second

// Problems returns the problem list of the cluster.
func Problems(c *cli.Call, ctx context.Context, a admin.Admin) (*admin.Health, error) {
	h, err := a.Health(ctx)
	if errors.Is(err, clientlib.ErrRefused) || errors.Is(err, proto.ErrHandlerNotFound) {
		return assessLegacy(c, ctx, a)
	}
	return h, err
}

func health(c *cli.Call, ctx context.Context, a admin.Admin) error {
	h, err := Problems(c, ctx, a)
	if err != nil {
		return err
	}
	var d report.Doc
	t := d.Table("tables", "app_name", "partitions", "fully_healthy", "unhealthy", "write_unhealthy", "read_unhealthy", "state")
	healthy, unhealthy := 0, 0
	for _, k := range h.Tables {
		healthy, unhealthy = healthy+k.FullyHealthy, unhealthy+k.Partitions-k.FullyHealthy
		t.Row(k.Name, k.Partitions, k.FullyHealthy, k.Partitions-k.FullyHealthy, k.Unwritable, k.Unreadable, stateMark(k.State))
	}
	showDetails(c, ctx, a, &d, h)
	showProblems(&d, h.Problems, c.Out.JSON)
	d.Fields("summary").Set("node_count", h.Servers).Set("unalive_node_count", h.DeadServers).
		Set("fully_healthy", healthy).Set("unhealthy", unhealthy).Set("state", stateMark(h.State))
	if err := c.Print(&d); err != nil || h.State == proto.StateHealthy {
		return err
	}
	return errUnhealthy
}

// leaderlessHealth prints the problems of the meta group, if one of its members answers.
func leaderlessHealth(c *cli.Call, ctx context.Context, a admin.Admin) error {
	ctx, cancel := context.WithTimeout(ctx, detailTime)
	defer cancel()
	for _, h := range each(a.Client().Metas(), func(address string) *admin.Health {
		h, _ := a.HealthAt(ctx, address) // the caller reports that there is no leader
		return h
	}) {
		if h != nil && h.Counts[problem.NoMetaLeader.Name] > 0 {
			var d report.Doc
			showProblems(&d, h.Problems, c.Out.JSON)
			return c.Print(&d)
		}
	}
	return nil
}

func stateMark(state string) report.Mark {
	return report.Mark{Text: state, Bad: state != proto.StateHealthy}
}

// showProblems adds the list. In text, a remedy is printed once for all entries that share it.
func showProblems(d *report.Doc, list []proto.Problem, asJSON bool) {
	if len(list) == 0 {
		return
	}
	severity := func(p *proto.Problem) any {
		if p.Severity == proto.SeverityInfo {
			return string(p.Severity)
		}
		return report.Bad(string(p.Severity))
	}
	if asJSON {
		t := d.Table("problems", "severity", "name", "server", "table", "subject", "since", "detail", "remedy")
		for i := range list {
			p := &list[i]
			t.Row(severity(p), p.Name, cli.OrNil(p.Server), cli.OrNil(p.Table), cli.OrNil(p.Subject), cli.Second(p.Since), p.Detail, p.Remedy)
		}
		return
	}
	t, remedies := d.Table("problems", "severity", "name", "affects", "since", "detail"), d.Fields("remedies")
	for i := range list {
		p := &list[i]
		t.Row(severity(p), p.Name, Affected(p), cli.Second(p.Since), p.Detail)
		if p.Remedy != "" && (i == 0 || p.Name != list[i-1].Name) {
			remedies.Set(p.Name, p.Remedy)
		}
	}
}

// Affected names the server, table and subject of a problem.
func Affected(p *proto.Problem) string {
	parts := slices.DeleteFunc([]string{p.Server, p.Table, p.Subject}, func(s string) bool { return s == "" })
	return cmp.Or(strings.Join(parts, " "), "cluster")
}

func named(list []proto.Problem, kinds ...*problem.Kind) []proto.Problem {
	return slices.DeleteFunc(slices.Clone(list), func(p proto.Problem) bool { return !slices.Contains(kinds, problem.Named(p.Name)) })
}

// showDetails adds the sections that expand on the list. They do not affect the state, and a server
// that does not answer is left out of them.
func showDetails(c *cli.Call, ctx context.Context, a admin.Admin, d *report.Doc, h *admin.Health) {
	if h.Counts[problem.PartitionDead.Name] > 0 {
		dead, _ := deadPartitions(ctx, a)
		showDead(d, dead)
	}
	showIdentity(d, h.Problems)
	nodes, _ := a.ListNodes(ctx, proto.NodeInvalid)
	stalled := named(h.Problems, problem.DiskStalled)
	nodes = withoutServers(nodes, stalled)
	showOutOfService(ctx, a, d, nodes)
	showDisks(d, h.Problems)

	nodes = withoutServers(nodes, named(h.Problems, problem.ServerUnresponsive))
	short, cancel := context.WithTimeout(ctx, detailTime)
	defer cancel()
	alive := aliveAddresses(nodes)
	pages := scrape(short, NewWeb(c), alive)
	without := insecureSessions(pages)
	if slices.ContainsFunc(alive, func(node string) bool { return without[node].tls > 0 }) {
		t := d.Table("connections without TLS", "node", "connections")
		for _, node := range alive {
			if n := without[node].tls; n > 0 {
				t.Row(node, n)
			}
		}
	}
	showInsecureClients(c, short, a, d, without, h.Problems)
	for _, p := range named(h.Problems, problem.RangerFailing) {
		d.Fields("ranger").Set("policies", report.Bad("not taken over")).Set("reason", p.Detail)
	}
	showPlain(d, pages)
	if h.Counts[problem.MetaUnavailable.Name] > 0 {
		if metas := illMetas(ctx, a); len(metas) > 0 {
			metaTable(d, metas)
		}
	}
}

func withoutServers(nodes []proto.NodeInfo, of []proto.Problem) []proto.NodeInfo {
	return slices.DeleteFunc(nodes, func(n proto.NodeInfo) bool {
		return slices.ContainsFunc(of, func(p proto.Problem) bool { return p.Server == cli.Advertised(&n) || p.Server == cli.NodeAddress(&n) })
	})
}

func aliveAddresses(nodes []proto.NodeInfo) (alive []string) {
	for i := range nodes {
		if nodes[i].Status == proto.NodeAlive {
			alive = append(alive, cli.NodeAddress(&nodes[i]))
		}
	}
	return alive
}

var diskStates = map[*problem.Kind]string{
	problem.DiskFull:    "full: the partitions on this server reject writes",
	problem.DiskFailed:  "failed",
	problem.DiskStalled: "stalled",
}

func showDisks(d *report.Doc, list []proto.Problem) {
	if list = named(list, problem.DiskFull, problem.DiskFailed, problem.DiskStalled); len(list) == 0 {
		return
	}
	t := d.Table("disks", "node", "disk", "state")
	for _, p := range list {
		t.Row(p.Server, p.Subject, report.Bad(diskStates[problem.Named(p.Name)]))
	}
}

// Health counts partitions like Apache Pegasus: healthy with all members, unhealthy otherwise;
// write unhealthy with fewer than two members (if the table has several), read unhealthy without a
// primary.
type Health struct {
	Full, Unhealthy, Write, Read int
}

func HealthOf(cfg *proto.QueryCfgResponse) (h Health) {
	for i := range cfg.Partitions {
		p := &cfg.Partitions[i]
		if p.Ballot < 0 { // not yet split off; its parent serves its keys
			h.Full++
			continue
		}
		members := len(SecondariesOf(p))
		if PrimaryOf(p) != "" {
			members++
		}
		if PrimaryOf(p) != "" && members >= int(p.MaxReplicaCount) {
			h.Full++
			continue
		}
		h.Unhealthy++
		if PrimaryOf(p) == "" {
			h.Read++
		}
		if !writable(p) {
			h.Write++
		}
	}
	return h
}

// writable reports whether a partition has the members that a write needs.
func writable(p *proto.PartitionConfiguration) bool {
	return PrimaryOf(p) != "" && 1+len(SecondariesOf(p)) >= min(2, int(p.MaxReplicaCount))
}

func (h *Health) Add(o Health) {
	h.Full += o.Full
	h.Unhealthy += o.Unhealthy
	h.Write += o.Write
	h.Read += o.Read
}
