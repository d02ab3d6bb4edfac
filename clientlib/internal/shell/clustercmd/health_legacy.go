package clustercmd

import (
	"context"
	"errors"
	"regexp"
	"strconv"
	"time"

	"pegasus/clientlib/admin"
	"pegasus/clientlib/internal/shell/cli"
	"pegasus/netcore/health/problem"
	"pegasus/netcore/health/problem/assess"
	"pegasus/netcore/proto"
)

// assessLegacy computes the problem list for meta servers that do not: those of earlier releases and
// of Apache Pegasus. It applies the same rules to the facts that such a cluster can provide.
func assessLegacy(c *cli.Call, ctx context.Context, a admin.Admin) (*admin.Health, error) {
	nodes, err := a.ListNodes(ctx, proto.NodeInvalid)
	if err != nil {
		return nil, err
	}
	all, err := configs(ctx, a)
	if err != nil {
		return nil, err
	}
	dead, err := deadPartitions(ctx, a)
	if err != nil {
		return nil, err
	}
	var facts assess.Cluster
	if facts.Identity, err = identityProblems(ctx, a); err != nil {
		return nil, err
	}
	if why, _ := a.RangerProblem(ctx); why != "" { // other meta servers do not know the command
		facts.Reported = append(facts.Reported, problem.RangerFailing.New("", why))
	}
	for _, m := range illMetas(ctx, a) {
		facts.Metas = append(facts.Metas, assess.Meta{Address: m.Address, Fault: m.State})
	}
	modes, _ := a.NodeModes(ctx) // meta servers of Apache Pegasus know none
	facts.Servers = legacyServers(nodes, modes, scrape(ctx, NewWeb(c), aliveAddresses(nodes)))
	clearDeadMembers(dead, all)
	facts.Tables = legacyTables(all, dead, facts.Servers)
	h := new(assess.Assessor).Assess(time.Now(), &facts)
	for i := range h.Problems {
		h.Problems[i].Since = 0 // a single look cannot tell
	}
	return h, nil
}

// diskStatus matches the disk metric of a replica server. Apache Pegasus servers do not have it.
var diskStatus = regexp.MustCompile(`(?m)^pegasus_disk_status\{disk="([^"]*)"\} (\d+)`)

func legacyServers(nodes []proto.NodeInfo, modes []admin.NodeMode, pages map[string]pageAnswer) (servers []assess.Server) {
	mode := map[string]string{}
	for _, m := range modes {
		if m.Mode != admin.InService {
			mode[m.Address] = m.Mode
		}
	}
	for i := range nodes {
		s := assess.Server{Address: cli.NodeAddress(&nodes[i]), Alive: nodes[i].Status == proto.NodeAlive}
		s.Mode = mode[cli.Advertised(&nodes[i])]
		s.Removed = !s.Alive && s.Mode == "leaving" // partitions that still need it are listed
		page := pages[s.Address]
		if page.Err != nil && !errors.Is(page.Err, errNoPage) && !errors.Is(page.Err, errPageDenied) {
			s.Fault = cli.ErrorText(page.Err)
		}
		for _, m := range diskStatus.FindAllSubmatch(page.Body, -1) {
			status, _ := strconv.ParseInt(string(m[2]), 10, 32) // digits
			s.Disks = append(s.Disks, proto.DiskStatus{Tag: string(m[1]), Status: int32(status)})
		}
		servers = append(servers, s)
	}
	return servers
}

func legacyTables(all map[string]*proto.QueryCfgResponse, dead []proto.DDDPartitionInfo, servers []assess.Server) (tables []assess.Table) {
	full := map[string]bool{}
	for _, s := range servers {
		for _, d := range s.Disks {
			full[s.Address] = full[s.Address] || d.Status == assess.DiskFull
		}
	}
	deadIn := map[int32]int{}
	for i := range dead {
		deadIn[dead[i].Config.PID.App]++
	}
	for name, cfg := range all {
		h, t := HealthOf(cfg), assess.Table{ID: cfg.AppID, Name: name, Partitions: len(cfg.Partitions)}
		t.Groups[assess.Dead].Count = min(deadIn[cfg.AppID], h.Read)
		t.Groups[assess.Unreadable].Count = h.Read - t.Groups[assess.Dead].Count
		t.Groups[assess.Unwritable].Count = h.Write - h.Read
		t.Groups[assess.UnderReplicated].Count = h.Unhealthy - h.Write
		t.Groups[assess.Blocked].Count = blocked(cfg, full)
		tables = append(tables, t)
	}
	return tables
}

// blocked counts the partitions that could take writes if no member were on a server with a full
// disk: a write needs all members.
func blocked(cfg *proto.QueryCfgResponse, full map[string]bool) (n int) {
	for i := range cfg.Partitions {
		p := &cfg.Partitions[i]
		if !writable(p) {
			continue
		}
		for _, m := range append(SecondariesOf(p), PrimaryOf(p)) {
			if full[m] {
				n++
				break
			}
		}
	}
	return n
}
