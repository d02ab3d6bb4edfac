package httpapi

import (
	"fmt"
	"strconv"
	"strings"

	"pegasus/metasvc/core/inspect"
	"pegasus/metasvc/internal/server"
	"pegasus/metasvc/state"
	"pegasus/netcore/access"
	"pegasus/netcore/httpfront"
	"pegasus/netcore/proto"
)

// The HTTP pages about tables. Their details cover all partitions, so they are built by a survey.

// table is how Apache Pegasus shows tables in JSON: values are strings.
type table map[string]any

// surveyInterrupted is the response for a page whose survey was interrupted.
var surveyInterrupted = httpfront.Response{Status: 503, Body: []byte("the meta group currently has no leader")}

func (s *API) pageApp(c *pageCall, reply func(httpfront.Response)) {
	name := c.query.Get("name")
	if name == "" {
		reply(badRequest("app name shouldn't be empty"))
		return
	}
	a := s.Core.State().AppByName(name)
	if a == nil {
		reply(httpfront.Response{Status: 404, Body: fmt.Appendf(nil, "table not found: %q", name)})
		return
	}
	out := table{"general": table{
		"app_name": name, "app_id": itoa(a.Info.AppID), "partition_count": itoa(a.Info.PartitionCount),
		"max_replica_count": itoa(a.Info.MaxReplicaCount),
	}}
	if _, detail := c.query["detail"]; !detail {
		reply(jsonPage(out))
		return
	}
	id := a.Info.AppID
	s.MakePage(reply, func() httpfront.Response {
		rows := partitionRows{replicas: table{}, perNode: map[string][2]int{}}
		by, counts := &server.Survey{Server: s.Server}, inspect.Counts{}
		if !by.Tables(inspect.IterateFrom(id), func(a *state.App, from, to int) bool {
			for i := from; i < to && a.Info.AppID == id; i++ {
				s.Core.Inspect().Count(&counts, a, i)
				rows.add(s.Core.Routing().Configuration(a, int32(i)))
			}
			return a.Info.AppID == id
		}) {
			return surveyInterrupted
		}
		out["replicas"], out["nodes"] = rows.replicas, rows.nodes()
		out["healthy"] = table{
			"fully_healthy_partition_count":   strconv.Itoa(counts.Healthy),
			"unhealthy_partition_count":       strconv.Itoa(counts.Partitions - counts.Healthy),
			"write_unhealthy_partition_count": strconv.Itoa(counts.Unwritable),
			"read_unhealthy_partition_count":  strconv.Itoa(counts.Unreadable),
		}
		return jsonPage(out)
	})
}

// partitionRows lists partitions, and counts the primaries and secondaries on each node.
type partitionRows struct {
	replicas table
	perNode  map[string][2]int
	all      [2]int
}

func (r *partitionRows) add(p proto.PartitionConfiguration) {
	primary := ""
	if p.HPPrimary.IsValid() {
		primary = p.HPPrimary.String()
		n := r.perNode[primary]
		r.perNode[primary] = [2]int{n[0] + 1, n[1]}
		r.all[0]++
	}
	var secondaries []string
	for _, h := range p.HPSecondaries {
		secondaries = append(secondaries, h.String())
		n := r.perNode[h.String()]
		r.perNode[h.String()] = [2]int{n[0], n[1] + 1}
		r.all[1]++
	}
	members := len(secondaries)
	if primary != "" {
		members++
	}
	r.replicas[itoa(p.PID.Part)] = table{
		"pidx": itoa(p.PID.Part), "ballot": strconv.FormatInt(int64(p.Ballot), 10),
		"replica_count": fmt.Sprintf("%d/%d", members, p.MaxReplicaCount), "primary": primary,
		"secondaries": "[" + strings.Join(secondaries, ",") + "]",
	}
}

func (r *partitionRows) nodes() table {
	nodes := table{"total": nodeRow("total", r.all)}
	for node, n := range r.perNode {
		nodes[node] = nodeRow(node, n)
	}
	return nodes
}

func nodeRow(node string, n [2]int) table {
	return table{"node": node, "primary": strconv.Itoa(n[0]), "secondary": strconv.Itoa(n[1]), "total": strconv.Itoa(n[0] + n[1])}
}

func (s *API) pageApps(c *pageCall, reply func(httpfront.Response)) {
	sees, general, summary := s.VisibleTables(c.by), table{}, table{}
	for _, a := range s.Core.State().Tables() {
		info := a.Info
		if !sees(access.TableOf(&info)) {
			continue
		}
		dropped, expires := "-", "-"
		if info.Status == proto.AppDropped {
			dropped, expires = date(info.DropSecond), date(info.ExpireSecond)
		}
		general[itoa(info.AppID)] = table{
			"app_id": itoa(info.AppID), "status": strings.TrimPrefix(info.Status.String(), "AS_"), "app_name": info.AppName,
			"app_type": info.AppType, "partition_count": itoa(info.PartitionCount), "replica_count": itoa(info.MaxReplicaCount),
			"is_stateful": strconv.FormatBool(info.IsStateful), "create_time": date(info.CreateSecond), "drop_time": dropped,
			"drop_expire": expires, "envs_count": strconv.Itoa(len(info.Envs)),
		}
	}
	summary["total_app_count"] = strconv.Itoa(len(general))
	out := table{"general_info": general, "summary": summary}
	if _, detail := c.query["detail"]; !detail {
		reply(jsonPage(out))
		return
	}
	s.MakePage(reply, func() httpfront.Response {
		infos, counts := map[int32]proto.AppInfo{}, map[int32]*inspect.Counts{}
		if !(&server.Survey{Server: s.Server}).Tables(inspect.PartitionIterator{}, func(a *state.App, from, to int) bool {
			id := a.Info.AppID
			if general[itoa(id)] == nil || a.Info.Status != proto.AppAvailable {
				return true
			}
			if from == 0 {
				infos[id], counts[id] = a.Info, &inspect.Counts{}
			}
			for i := from; i < to; i++ {
				s.Core.Inspect().Count(counts[id], a, i)
			}
			return true
		}) {
			return surveyInterrupted
		}
		out["healthy_info"] = healthOfTables(infos, counts, summary)
		return jsonPage(out)
	})
}

// healthOfTables returns a row for each table, and adds the totals to summary.
func healthOfTables(infos map[int32]proto.AppInfo, counts map[int32]*inspect.Counts, summary table) table {
	healthy := table{}
	well, unwritable, unreadable := 0, 0, 0
	for id, n := range counts {
		info := infos[id]
		healthy[itoa(id)] = table{
			"app_id": itoa(id), "app_name": info.AppName, "partition_count": itoa(info.PartitionCount),
			"fully_healthy": strconv.Itoa(n.Healthy), "unhealthy": strconv.Itoa(n.Partitions - n.Healthy),
			"write_unhealthy": strconv.Itoa(n.Unwritable), "read_unhealthy": strconv.Itoa(n.Unreadable),
		}
		if n.Healthy == n.Partitions {
			well++
		}
		unwritable += min(1, n.Unwritable)
		unreadable += min(1, n.Unreadable)
	}
	summary["fully_healthy_app_count"] = strconv.Itoa(well)
	summary["unhealthy_app_count"] = strconv.Itoa(len(healthy) - well)
	summary["write_unhealthy_app_count"] = strconv.Itoa(unwritable)
	summary["read_unhealthy_app_count"] = strconv.Itoa(unreadable)
	return healthy
}
